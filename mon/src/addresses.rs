//! Where monitors look for each other, and how one gets a new address without a quorum.
//!
//! Monitors normally meet only at the addresses of the MonMap. When those are gone, the operator starts each monitor at its
//! new address and lists all of them in `mon host`. The monitors then also meet there, elect a leader with the votes that
//! they had, and the leader commits the new addresses like any other change. No store is edited offline, so stores cannot
//! diverge, and a wrong address never reaches the MonMap of a quorum unless a second monitor was given it too.

use maps::MonMap;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;
use types::node::ConnId;
use types::{EntityAddr, EntityAddrVec, Instant};

/// A monitor that was heard so recently is running, so another one with its name is a copy.
const ALIVE: Duration = Duration::from_secs(2);

/// The addresses of a monitor that moves from `old` to the msgr2 socket `to`. It keeps its protocols.
pub fn moved(old: &EntityAddrVec, to: SocketAddr) -> EntityAddrVec {
    if old.msgr2().and_then(|addr| addr.sock).is_some_and(|sock| sock.port() == to.port()) {
        let on_new_host = |addr: &EntityAddr| EntityAddr {
            sock: addr.sock.map(|sock| SocketAddr::new(to.ip(), sock.port())),
            ..*addr
        };
        EntityAddrVec(old.0.iter().map(on_new_host).collect())
    } else if old.legacy().is_some() {
        EntityAddrVec::of_monitor(to)
    } else {
        EntityAddrVec::one(EntityAddr::msgr2(to, 0))
    }
}

/// The msgr2 socket of a monitor in the MonMap.
pub fn socket_of(map: &MonMap, name: &str) -> Option<SocketAddr> {
    map.mons.get(name)?.addrs.msgr2()?.sock
}

/// Why a session is not taken for that of the monitor which it names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    NotInMonMap,
    WrongAddress { expected: SocketAddr },
    RunsElsewhere { at: SocketAddr },
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotInMonMap => write!(f, "it is not in the MonMap"),
            Self::WrongAddress { expected } => write!(
                f,
                "the MonMap has it at {expected}; a new address must be in mon host, and this monitor needs --listen"
            ),
            Self::RunsElsewhere { at } => write!(f, "a monitor of that name is running at {at}"),
        }
    }
}

#[derive(Debug, Default)]
pub struct Addresses {
    /// This monitor listens at a new address, which the MonMap does not have yet.
    pub is_moving: bool,
    /// Where monitors may be besides the addresses of the MonMap.
    pub candidates: BTreeSet<SocketAddr>,
    /// The address at which each connected monitor listens, and when it was heard last.
    sessions: BTreeMap<ConnId, (SocketAddr, Instant)>,
}

impl Addresses {
    /// The sockets that the monitor `own` keeps sessions with while it listens at `listen`.
    pub fn targets(&self, map: &MonMap, own: &str, listen: SocketAddr) -> BTreeSet<SocketAddr> {
        let others = map.ranks.iter().filter(|name| *name != own);
        let known = others.filter_map(|name| socket_of(map, name));
        known.chain(self.candidates.iter().copied()).filter(|sock| *sock != listen).collect()
    }

    pub fn on_ready(&mut self, now: Instant, conn: ConnId, sock: SocketAddr) {
        self.sessions.insert(conn, (sock, now));
    }

    pub fn on_message(&mut self, now: Instant, conn: ConnId) {
        self.sessions.entry(conn).and_modify(|(_, heard)| *heard = now);
    }

    pub fn on_closed(&mut self, conn: ConnId) {
        self.sessions.remove(&conn);
    }

    /// How long the monitor of a session has sent nothing.
    pub fn silence(&self, now: Instant, conn: ConnId) -> Duration {
        self.sessions.get(&conn).map_or(Duration::ZERO, |(_, heard)| now.since(*heard))
    }

    /// Where the monitor of a session listens; `None` for other sessions.
    pub fn socket(&self, conn: ConnId) -> Option<SocketAddr> {
        self.sessions.get(&conn).map(|(sock, _)| *sock)
    }

    /// Checks the monitor at `sock` that calls itself `name`. `previous` is the session that has this name so far.
    pub fn admit(
        &self,
        now: Instant,
        map: &MonMap,
        (name, sock): (&str, SocketAddr),
        previous: Option<ConnId>,
    ) -> Result<(), Refusal> {
        let expected = socket_of(map, name).ok_or(Refusal::NotInMonMap)?;
        if sock != expected && !self.candidates.contains(&sock) {
            return Err(Refusal::WrongAddress { expected });
        }
        match previous.and_then(|conn| self.sessions.get(&conn)) {
            Some((at, heard)) if *at != sock && now.since(*heard) < ALIVE => {
                Err(Refusal::RunsElsewhere { at: *at })
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_monitor_keeps_its_protocols_and_its_legacy_port() {
        for (old, to, new) in [
            (
                "[v1:10.0.0.1:7000,v2:10.0.0.1:3300]",
                "10.1.0.1:3300",
                "[v1:10.1.0.1:7000,v2:10.1.0.1:3300]",
            ),
            (
                "[v2:10.0.0.1:4000,v1:10.0.0.1:4000]",
                "10.1.0.1:3300",
                "[v2:10.1.0.1:3300,v1:10.1.0.1:6789]",
            ),
            ("v2:10.0.0.1:3300", "[fd00::1]:4000", "v2:[fd00::1]:4000"),
        ] {
            let [old, new] = [old, new].map(|text| EntityAddrVec::parse(text).unwrap());
            assert_eq!(moved(&old, to.parse().unwrap()), new);
        }
    }
}
