//! Finds metadata servers whose process has ended, without waiting for their beacons to be overdue.
//!
//! The leader opens a TCP connection to each daemon that has no session with a monitor. If the daemon's host refuses
//! it, nothing listens there any more. Any other outcome proves nothing, and is left to the beacons' grace period.

use super::context::Effects;
use maps::fs::Gid;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use types::node::{CloseReason, ConnId, Effect, Input};
use types::{Instant, errno};

/// In the IDs of probes. Neither the driver nor the messenger makes such IDs.
const PROBE: u64 = 1 << 61;
/// A process that is exiting may close its session before its listening socket, so the first retry comes soon.
const RETRY_MIN: Duration = Duration::from_millis(20);
const RETRY_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
enum Phase {
    Due(Instant),
    Connecting(ConnId),
    Refused,
}

#[derive(Debug)]
struct Suspect {
    addr: SocketAddr,
    phase: Phase,
    retry: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Probes {
    suspects: BTreeMap<Gid, Suspect>,
    last_conn: u64,
}

impl Probes {
    /// Sets the daemons that have no session, with the addresses at which they listen.
    pub fn set_suspects(
        &mut self,
        now: Instant,
        absent: BTreeMap<Gid, SocketAddr>,
        fx: &mut Effects,
    ) {
        for (_, cleared) in self.suspects.extract_if(.., |gid, _| !absent.contains_key(gid)) {
            if let Phase::Connecting(conn) = cleared.phase {
                fx.push(Effect::Close { conn });
            }
        }
        for (gid, addr) in absent {
            let new = Suspect { addr, phase: Phase::Due(now), retry: RETRY_MIN };
            self.suspects.entry(gid).or_insert(new);
        }
    }

    /// Starts the probes that are due.
    pub fn connect(&mut self, now: Instant, fx: &mut Effects) {
        for suspect in self.suspects.values_mut() {
            if matches!(suspect.phase, Phase::Due(at) if at <= now) {
                self.last_conn += 1;
                let conn = ConnId(PROBE | self.last_conn);
                suspect.phase = Phase::Connecting(conn);
                fx.push(Effect::Connect { conn, addr: suspect.addr });
            }
        }
    }

    /// Takes the outcome of a probe. Other inputs are ignored.
    pub fn on_input(&mut self, now: Instant, input: &Input<()>, fx: &mut Effects) {
        let (Input::Connected { conn, .. } | Input::Closed { conn, .. }) = *input else { return };
        let is_probed =
            |suspect: &&mut Suspect| matches!(suspect.phase, Phase::Connecting(id) if id == conn);
        let Some(suspect) = self.suspects.values_mut().find(is_probed) else { return };
        suspect.phase = Phase::Due(now + suspect.retry);
        suspect.retry = RETRY_MAX.min(suspect.retry * 2);
        match *input {
            Input::Closed { reason, .. } if reason == CloseReason::Os(-errno::ECONNREFUSED) => {
                suspect.phase = Phase::Refused;
            }
            Input::Connected { .. } => fx.push(Effect::Close { conn }),
            _ => {}
        }
    }

    /// The daemons whose process has ended.
    pub fn take_refused(&mut self) -> Vec<Gid> {
        let refused =
            self.suspects.extract_if(.., |_, suspect| matches!(suspect.phase, Phase::Refused));
        refused.map(|(gid, _)| gid).collect()
    }

    pub fn next_deadline(&self) -> Instant {
        let due = self.suspects.values().filter_map(|suspect| match suspect.phase {
            Phase::Due(at) => Some(at),
            _ => None,
        });
        due.min().unwrap_or(Instant::NEVER)
    }
}
