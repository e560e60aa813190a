//! The log of rejected peers. Most clients retry in silence, so nothing else shows why they hang.

use super::*;
use std::net::IpAddr;
use std::time::Duration;
use types::node::LogLevel;

/// A host is named once for each reason in this time, unless [`NAMED_MAX`] lines end the period early.
const PERIOD: Duration = Duration::from_secs(600);
const NAMED_MAX: usize = 4096;
const LINES_PER_SECOND: u32 = 10;

/// Chooses the rejections that are logged. A host that has been named makes room for the others.
#[derive(Default)]
pub(super) struct Rejections {
    named: BTreeSet<(IpAddr, String)>,
    period_end: Instant,
    /// The lines of the current second.
    lines: u32,
    second_end: Instant,
}

impl Rejections {
    fn admits(&mut self, now: Instant, host: IpAddr, why: &str) -> bool {
        if now >= self.period_end || self.named.len() == NAMED_MAX {
            self.named.clear();
            self.period_end = now + PERIOD;
        }
        if now >= self.second_end {
            self.lines = 0;
            self.second_end = now + Duration::from_secs(1);
        }
        let is_new = self.lines < LINES_PER_SECOND && self.named.insert((host, why.to_owned()));
        self.lines += u32::from(is_new);
        is_new
    }

    /// Logs a rejection, within the bounds. A peer has a name once its session is ready.
    #[cold]
    pub fn log<H>(
        &mut self,
        now: Now,
        socket: SocketAddr,
        peer: Option<&PeerInfo>,
        why: &str,
        fx: &mut Vec<Effect<H>>,
    ) {
        if self.admits(now.mono, socket.ip(), why) {
            let name = match peer {
                Some(peer) if peer.accepted => peer.auth_name.to_string(),
                Some(peer) => peer.name.to_string(),
                None => "the peer".to_owned(),
            };
            let text =
                format!("{:.200} at {socket} is rejected: {why}", name.escape_debug().to_string());
            fx.push(Effect::Log { level: LogLevel::Warn, text });
        }
    }
}

/// Why this node has rejected the peer of a connection that ends with `why`, if it has.
pub(super) fn reason(t: &Transport, why: &CloseCause) -> Option<String> {
    let is_in_handshake = t.link.accepted() && !t.link.is_ready();
    match t.refusal.as_ref().filter(|_| is_in_handshake).unwrap_or(why) {
        CloseCause::Protocol(rule) if rule.ends_with(" crc") => Some(format!(
            "wrong checksum ({rule}): it has ms_crc_data or ms_crc_header off, or the network corrupts data"
        )),
        why @ CloseCause::Protocol(_) => Some(why.to_string()),
        CloseCause::Transport(_) | CloseCause::Replaced => None,
        // A monitor that is not ready sends every client to another one.
        CloseCause::AuthRefused { errno: crate::auth::cephx::EAGAIN } => None,
        CloseCause::WrongPeer if is_in_handshake => {
            Some("it expects another daemon or address here".to_owned())
        }
        why => is_in_handshake.then(|| why.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rejects all hosts in each second, and returns those that are named.
    fn named(hosts: u32, seconds: u64) -> Vec<u32> {
        let (mut rejections, mut all) = (Rejections::default(), Vec::new());
        for second in 0..seconds {
            let (now, before) = (Instant::ZERO + Duration::from_secs(second), all.len());
            all.extend(
                (0..hosts).filter(|host| rejections.admits(now, host.to_be_bytes().into(), "")),
            );
            assert!(all.len() - before <= LINES_PER_SECOND as usize);
        }
        all
    }

    #[test]
    fn each_host_is_named_once_in_a_period() {
        assert_eq!(named(100, 20), Vec::from_iter(0..100));
        assert_eq!(named(1, PERIOD.as_secs() + 1), [0, 0]);
    }

    #[test]
    fn new_hosts_take_bounded_memory() {
        let mut rejections = Rejections::default();
        for host in 0..NAMED_MAX as u32 + 10 {
            let now = Instant::ZERO + Duration::from_millis(100) * host;
            assert!(rejections.admits(now, host.to_be_bytes().into(), ""));
            assert!(rejections.named.len() <= NAMED_MAX);
        }
    }
}
