//! Runs the commands that [list every PG](crate::commands::is_listing), one at a time, and each over several turns.

use super::callers::Request;
use super::command;
use super::context::Context;
use super::volumes::Finished;
use crate::budget::Job;
use crate::commands::{self, Reply};

#[derive(Default)]
pub struct Listings {
    /// The request, its reply without data, and the job that makes the data.
    running: Option<(Request, Reply, Job<String>)>,
}

impl Listings {
    pub fn is_busy(&self) -> bool {
        self.running.is_some()
    }

    /// Takes a request if it is for a listing, and otherwise returns `None`. No other listing is running.
    pub fn offer(&mut self, cx: &mut Context, request: &Request) -> Option<Finished> {
        let Request { conn, msg, .. } = request;
        let session = cx.sessions.get(conn)?;
        if !session.manager && !session.may_send(msg.kind) {
            return None;
        }
        let args = command::args_of(cx, *conn, msg).filter(commands::is_listing)?;
        let outcome = command::run(cx, *conn, &args, Default::default());
        match (outcome, cx.services.listing.take()) {
            (Ok(reply), Some(job)) => {
                self.running = Some((request.clone(), reply, job));
                Some(Vec::new())
            }
            (outcome, _) => Some(vec![(request.clone(), outcome)]),
        }
    }

    /// Works for one slice.
    pub fn run(&mut self, cx: &Context) -> Finished {
        let Some((request, reply, mut job)) = self.running.take() else { return Vec::new() };
        let output = cx.sessions.contains_key(&request.conn).then(|| job.advance());
        if let Some(None) = output {
            self.running = Some((request, reply, job));
            return Vec::new();
        }
        cx.services.budget.ask_for_turn();
        vec![(request, Ok(Reply { data: output.flatten().unwrap_or_default().into(), ..reply }))]
    }
}
