//! [`Agenda`]: whether a turn has to review the parts of a core that requests do not concern.
//!
//! Those are the maps, the monitor, heartbeats, sickness and statistics. They get work from other
//! inputs and from their deadlines, so a turn that has only served requests does not ask them.

use super::OsdHop;
use crate::context::Out;
use messenger::messages::internal::kind::{REP_ACK, REP_OP};
use messenger::messages::kind::OSD_OP;
use messenger::table::Event;
use std::time::Duration;
use types::Instant;
use types::node::Input;

/// Some work has no deadline of its own, and waits for whatever wakes the core next. Requests
/// count as that once in this time.
const REVIEW_INTERVAL: Duration = Duration::from_millis(10);

/// What a turn has brought so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Inputs {
    #[default]
    None,
    /// Sends have completed, which only shortens send queues.
    Sent,
    /// Requests, replicated writes, their acknowledgements, and completions of the device.
    Requests,
    Other,
}

/// Whatever these functions do not name brings a review.
impl Inputs {
    #[inline]
    pub fn of_input(input: &Input<OsdHop>) -> Self {
        match input {
            Input::Sent { .. } => Self::Sent,
            // The events that follow from received bytes are judged by themselves.
            Input::Received { .. }
            | Input::ReadDone { .. }
            | Input::WriteDone { .. }
            | Input::FlushDone { .. }
            | Input::Hop { msg: OsdHop::ClientOp(_) | OsdHop::Reply(_), .. } => Self::Requests,
            Input::Hop { msg: OsdHop::Peer { message, .. }, .. } => Self::of_kind(message.kind),
            _ => Self::Other,
        }
    }

    #[inline]
    pub fn of_event(event: &Event) -> Self {
        match event {
            Event::Message { msg, .. } => Self::of_kind(msg.kind),
            _ => Self::Other,
        }
    }

    /// What a shard asks for counts too, because a request can change the state of its PG.
    #[inline]
    pub fn of_out(out: &Out) -> Self {
        match out {
            Out::Store(_)
            | Out::Reply(_)
            | Out::TailReply { .. }
            | Out::Peer { .. }
            | Out::Answer { .. } => Self::Requests,
            _ => Self::Other,
        }
    }

    #[inline]
    fn of_kind(kind: u16) -> Self {
        if matches!(kind, OSD_OP | REP_OP | REP_ACK) { Self::Requests } else { Self::Other }
    }
}

#[derive(Debug, Default)]
pub struct Agenda {
    inputs: Inputs,
    review_at: Instant,
    /// The first deadline of the reviewed parts.
    deadline: Instant,
}

impl Agenda {
    #[inline]
    pub fn note(&mut self, inputs: Inputs) {
        self.inputs = self.inputs.max(inputs);
    }

    pub fn inputs(&self) -> Inputs {
        self.inputs
    }

    #[inline]
    pub fn is_review_due(&self, now: Instant) -> bool {
        self.inputs == Inputs::Other || now >= self.review_at
    }

    /// The first deadline of the reviewed parts, unless this turn may have changed it.
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        (self.inputs != Inputs::Other).then_some(self.deadline)
    }

    /// A review has found this to be the first deadline.
    pub fn on_reviewed(&mut self, now: Instant, deadline: Instant) {
        self.deadline = deadline;
        self.review_at = deadline.min(now + REVIEW_INTERVAL);
    }

    /// Has the next turn review the parts too, because one of them measures the device.
    pub fn review_next_turn(&mut self) {
        self.review_at = Instant::ZERO;
    }

    pub fn end_turn(&mut self) {
        self.inputs = Inputs::None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_bring_a_review_only_at_a_deadline_or_after_the_interval() {
        let (mut agenda, now) = (Agenda::default(), Instant::ZERO);
        agenda.on_reviewed(now, Instant::NEVER);
        agenda.note(Inputs::Requests);
        assert!(!agenda.is_review_due(now + REVIEW_INTERVAL / 2));
        assert!(agenda.is_review_due(now + REVIEW_INTERVAL));

        let soon = now + REVIEW_INTERVAL / 2;
        agenda.on_reviewed(now, soon);
        assert!(agenda.is_review_due(soon) && agenda.deadline() == Some(soon));

        agenda.note(Inputs::Other);
        agenda.note(Inputs::Sent);
        assert!(agenda.is_review_due(now) && agenda.deadline().is_none());
    }
}
