//! State transfer: a monitor that has missed a change of the quorum's members copies the whole committed state from
//! another monitor, in parts.

use super::context::Context;
use bytes::Bytes;
use messenger::messages::TypedMessage;
use messenger::messages::quorum::{StatePart, StateRequest};
use std::collections::BTreeMap;
use std::time::Duration;
use types::Instant;
use types::node::{ConnId, LogLevel};

const PART_BYTES: usize = 4 << 20;
/// A transfer without progress is abandoned after this long, so that another monitor can be asked.
const TIMEOUT: Duration = Duration::from_secs(5);

struct Fetch {
    from: ConnId,
    bytes: Vec<u8>,
    heard: Instant,
}

/// The state as it was when another monitor asked for the first part.
struct Snapshot {
    config: u32,
    committed: u64,
    bytes: Bytes,
}

#[derive(Default)]
pub struct StateTransfer {
    fetch: Option<Fetch>,
    snapshots: BTreeMap<ConnId, Snapshot>,
}

impl StateTransfer {
    pub fn is_fetching(&self) -> bool {
        self.fetch.is_some()
    }

    /// Asks a monitor for its state, unless a transfer is in progress.
    pub fn fetch(&mut self, cx: &mut Context, from: ConnId) {
        if self.fetch.is_none() {
            self.fetch = Some(Fetch { from, bytes: Vec::new(), heard: cx.now.mono });
            cx.send(from, StateRequest { offset: 0 }.into_message(0));
        }
    }

    pub fn expire(&mut self, now: Instant) {
        self.fetch.take_if(|fetch| now > fetch.heard + TIMEOUT);
    }

    pub fn on_closed(&mut self, conn: ConnId) {
        self.snapshots.remove(&conn);
        self.fetch.take_if(|fetch| fetch.from == conn);
    }

    pub fn on_request(&mut self, cx: &mut Context, conn: ConnId, request: StateRequest) {
        if request.offset == 0 {
            let (config, committed) = (cx.log.members().config, cx.log.committed());
            self.snapshots.insert(conn, Snapshot { config, committed, bytes: cx.log.snapshot() });
        }
        let Some(snapshot) = self.snapshots.get(&conn) else { return };
        let total = snapshot.bytes.len();
        let from = (request.offset as usize).min(total);
        let to = total.min(from + PART_BYTES);
        let part = StatePart {
            config: snapshot.config,
            committed: snapshot.committed,
            offset: from as u64,
            total: total as u64,
            bytes: snapshot.bytes.slice(from..to),
        };
        if to == total {
            self.snapshots.remove(&conn);
        }
        cx.send(conn, part.into_message(0));
    }

    /// Takes a part. Returns the state when it is complete and newer than this monitor's.
    pub fn on_part(&mut self, cx: &mut Context, conn: ConnId, part: StatePart) -> Option<Vec<u8>> {
        let is_next =
            |fetch: &&mut Fetch| fetch.from == conn && fetch.bytes.len() as u64 == part.offset;
        let fetch = self.fetch.as_mut().filter(is_next)?;
        fetch.heard = cx.now.mono;
        fetch.bytes.extend_from_slice(&part.bytes);
        let offset = fetch.bytes.len() as u64;
        if offset < part.total {
            cx.send(conn, StateRequest { offset }.into_message(0));
            return None;
        }
        let fetch = self.fetch.take().filter(|_| part.config > cx.log.members().config)?;
        let text = format!("synchronises from the quorum, at entry {}", part.committed);
        cx.log_line(LogLevel::Info, text);
        Some(fetch.bytes)
    }
}
