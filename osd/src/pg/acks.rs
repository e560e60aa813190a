//! The acknowledgement that a replica owes its primary, and the session that it takes.
//!
//! An *answer* returns on the session that brought the last write, where it also carries TCP's
//! acknowledgement. If that session is lost, the primary sends the write again. So a write that
//! arrives out of sequence is acknowledged on the replica's own session, whichever of its copies
//! was late. docs/design/0006-a-port-for-each-core.md#answers

use types::OsdId;
use types::node::ConnId;

/// An acknowledgement of the log up to `version`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ack {
    pub to: OsdId,
    pub version: u64,
    /// The primary's session, if the acknowledgement may be an answer.
    pub session: Option<ConnId>,
}

/// Why an acknowledgement is due. A later reason includes the earlier ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    #[default]
    No,
    /// More of the log is durable.
    Progress,
    /// The primary may have missed an acknowledgement, or needs a report of free space.
    Repeat,
}

/// The state of one interval.
#[derive(Debug, Clone, Default)]
pub(super) struct Acks {
    due: Due,
    /// The session of the last write, if that came from the primary and in sequence.
    asked_on: Option<ConnId>,
}

impl Acks {
    pub fn on_write(&mut self, asked_on: Option<ConnId>) {
        self.asked_on = asked_on;
    }

    pub fn on_durable(&mut self) {
        self.due = self.due.max(Due::Progress);
    }

    pub fn repeat_if(&mut self, is_needed: bool) {
        if is_needed {
            self.due = Due::Repeat;
        }
    }

    pub fn is_due(&self) -> bool {
        self.due != Due::No
    }

    /// Takes the acknowledgement that is due, if any.
    pub fn take(&mut self, primary: Option<OsdId>, version: u64) -> Option<Ack> {
        let session = match std::mem::take(&mut self.due) {
            Due::No => return None,
            Due::Progress => self.asked_on,
            Due::Repeat => None,
        };
        Some(Ack { to: primary?, version, session })
    }
}
