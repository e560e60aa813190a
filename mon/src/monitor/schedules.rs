//! Holds the reply to `rbd mirror snapshot schedule add` until the schedule is
//! [bound to its image](crate::manager::bindings), which may be renamed right afterwards.

use super::callers::Request;
use super::command::{self, args_of};
use super::context::Context;
use super::volumes::Finished;
use crate::commands::mgr::schedule;
use crate::commands::{Failure, Outcome};
use crate::manager::schedules::{self, Level, Task};
use std::time::Duration;
use types::Instant;

const ADD: &str = "rbd mirror snapshot schedule add";
/// The schedule is bound later if its pool does not answer for this long.
const PATIENCE: Duration = Duration::from_secs(10);

struct Held {
    request: Request,
    outcome: Outcome,
    level: Level,
    until: Instant,
}

#[derive(Default)]
pub struct Additions {
    held: Vec<Held>,
}

impl Additions {
    /// Takes a request if it is such a command, and otherwise returns `None`.
    pub fn offer(&mut self, cx: &mut Context, request: &Request) -> Option<Finished> {
        let Request { conn, msg, .. } = request;
        let session = cx.sessions.get(conn)?;
        if !session.manager && !session.may_send(msg.kind) {
            return None;
        }
        let args = args_of(cx, *conn, msg).filter(|args| args.prefix() == ADD)?;

        let (request, outcome) =
            (request.clone(), command::run(cx, *conn, &args, Default::default()));
        match schedule::level(cx.services.osd.view(), &args) {
            Ok(level) if outcome.is_ok() => {
                cx.services.bindings.ask(level.clone());
                self.held.push(Held { request, outcome, level, until: cx.now.mono + PATIENCE });
                Some(Vec::new())
            }
            _ => Some(vec![(request, outcome)]),
        }
    }

    /// Runs at the leader while the log is idle.
    pub fn run(&mut self, cx: &mut Context) -> Finished {
        let s = &mut cx.services;
        s.bindings.review(&mut s.config, &s.stats.images);
        s.rounds.bindings.review(&mut s.config, &s.stats.images);

        let is_over = |held: &mut Held| {
            cx.now.mono >= held.until || !s.bindings.asked().contains(&held.level)
        };
        let end = |Held { request, outcome, level, .. }| {
            if schedules::latest(&s.config, Task::MirrorSnapshot, &level).is_empty() {
                let image = level.spec(s.osd.view()).unwrap_or_default();
                return (request, Err(Failure::not_found(format!("image {image} does not exist"))));
            }
            (request, outcome)
        };
        self.held.extract_if(.., is_over).map(end).collect()
    }
}
