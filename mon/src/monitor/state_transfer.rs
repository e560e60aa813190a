//! State transfer: a monitor that has missed the end of a configuration fetches a [snapshot](crate::snapshot) from another.

use super::context::Context;
use crate::kv::KvMap;
use crate::snapshot::Incoming;
use messenger::messages::TypedMessage;
use messenger::messages::quorum::{StatePart, StateRequest};
use std::time::Duration;
use types::node::{ConnId, LogLevel};
use types::{DecodeError, Instant};

/// A transfer without progress is abandoned after this long, so that another monitor can be asked.
const TIMEOUT: Duration = Duration::from_secs(5);

struct Fetch {
    from: ConnId,
    snapshot: Incoming,
    heard: Instant,
}

#[derive(Default)]
pub struct StateTransfer {
    fetch: Option<Fetch>,
}

impl StateTransfer {
    /// Whether a snapshot is being fetched or written.
    pub fn is_running(&self, cx: &Context) -> bool {
        self.fetch.is_some() || cx.log.is_installing()
    }

    /// Asks a monitor for its state, unless a transfer is running.
    pub fn fetch(&mut self, cx: &mut Context, from: ConnId) {
        if !self.is_running(cx) {
            self.request(cx, from, Incoming::default());
        }
    }

    fn request(&mut self, cx: &mut Context, from: ConnId, snapshot: Incoming) {
        cx.send(from, StateRequest { offset: snapshot.offset() }.into_message(0));
        self.fetch = Some(Fetch { from, snapshot, heard: cx.now.mono });
    }

    pub fn expire(&mut self, now: Instant) {
        self.fetch.take_if(|fetch| now > fetch.heard + TIMEOUT);
    }

    pub fn on_closed(&mut self, conn: ConnId) {
        self.fetch.take_if(|fetch| fetch.from == conn);
    }

    /// Takes a part, and returns the snapshot's contents when they are complete.
    pub fn on_part(
        &mut self,
        cx: &mut Context,
        conn: ConnId,
        part: StatePart,
    ) -> Result<Option<KvMap>, DecodeError> {
        let is_next =
            |fetch: &mut Fetch| fetch.from == conn && fetch.snapshot.offset() == part.offset;
        let Some(Fetch { mut snapshot, .. }) = self.fetch.take_if(is_next) else { return Ok(None) };
        // This monitor may have reached that configuration through the log meanwhile.
        if part.config <= cx.log.members().config {
            return Ok(None);
        }
        let store = snapshot.add(&part)?;
        if store.is_some() {
            let text = format!("synchronises from the quorum, at entry {}", part.committed);
            cx.log_line(LogLevel::Info, text);
        } else {
            self.request(cx, conn, snapshot);
        }
        Ok(store)
    }
}
