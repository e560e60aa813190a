//! Runs the commands that [grow with the cluster](crate::commands::is_listing), one at a time, and each over several turns.

use super::callers::Request;
use super::command::{self, Ending, Progress};
use super::context::Context;
use super::volumes::Finished;
use crate::budget::Job;
use crate::commands::{self, Args, Failure, errno};
use crate::services::Conclusion;

struct Running {
    request: Request,
    args: Args,
    ending: Ending,
    job: Job<Conclusion>,
}

#[derive(Default)]
pub struct Listings {
    running: Option<Running>,
    /// The job has had its slice of this turn.
    has_advanced: bool,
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
        let request = request.clone();
        Some(match command::begin(cx, *conn, &args, Default::default()) {
            Progress::Done(outcome) => vec![(request, outcome)],
            Progress::Unfinished(ending, job) => {
                let finished = self.advance(cx, Running { request, args, ending, job });
                self.has_advanced = self.is_busy();
                finished
            }
        })
    }

    /// Works for one slice.
    pub fn run(&mut self, cx: &mut Context) -> Finished {
        let has_advanced = std::mem::take(&mut self.has_advanced);
        if self.is_busy() {
            // If the job ends, the next one may be waiting.
            cx.services.budget.ask_for_turn();
        }
        match self.running.take_if(|_| !has_advanced) {
            Some(running) => self.advance(cx, running),
            None => Vec::new(),
        }
    }

    fn advance(&mut self, cx: &mut Context, mut running: Running) -> Finished {
        let conn = running.request.conn;
        if !cx.sessions.contains_key(&conn) {
            return vec![(
                running.request,
                Err(Failure::new(errno::EAGAIN, "the session has ended")),
            )];
        }
        let Some(conclusion) = running.job.advance() else {
            self.running = Some(running);
            return Vec::new();
        };
        vec![(running.request, running.ending.conclude(cx, conn, &running.args, conclusion))]
    }
}
