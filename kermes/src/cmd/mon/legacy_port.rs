//! A monitor's socket for the legacy protocol, msgr v1, where its v1 address is not that of msgr2.
//!
//! The socket follows the MonMap, so `ceph mon set-addrs` needs no restart. A port that is taken does not stop
//! the monitor, because the quorum and most clients use msgr2; it is tried again every second.

use crate::daemon;
use messenger::auth::Mode;
use messenger::auth::required::Required;
use mon::Monitor;
use runtime::tokio_driver::{Handle, Listening};
use std::net::SocketAddr;
use std::time::Duration;
use types::Instant;
use types::node::{Effect, LogLevel};
use types::time::Now;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub struct LegacyPort {
    monitor: Handle<Monitor>,
    /// The legacy protocol cannot encrypt.
    allows_clear_text: bool,
    /// What the MonMap asked for last.
    addr: Option<SocketAddr>,
    listening: Option<Listening>,
    retry_at: Instant,
}

impl LegacyPort {
    pub fn new(monitor: Handle<Monitor>, required: &Required) -> Self {
        let allows_clear_text = required.modes.mon_service.contains(&Mode::Crc);
        Self { monitor, allows_clear_text, addr: None, listening: None, retry_at: Instant::NEVER }
    }

    /// Opens or closes the socket as the monitor's addresses require.
    pub fn follow(&mut self, monitor: &Monitor, now: Now, fx: &mut Vec<Effect<()>>) {
        let Some(addrs) = monitor.services().mon.own_addrs() else { return };
        let msgr2 = addrs.msgr2().and_then(|addr| addr.sock);
        let addr = addrs.legacy().and_then(|addr| addr.sock).filter(|sock| Some(*sock) != msgr2);
        let has_changed = addr != self.addr;
        if !has_changed && now.mono < self.retry_at {
            return;
        }
        (self.addr, self.listening, self.retry_at) = (addr, None, Instant::NEVER);
        let Some(addr) = addr else { return };
        let mut log = |level, text| fx.push(Effect::Log { level, text });
        if !self.allows_clear_text {
            let text =
                format!("not listening on v1:{addr}: ms_mon_service_mode requires secure mode");
            return log(LogLevel::Info, text);
        }
        match daemon::bind(addr) {
            Ok(listener) => {
                self.listening = Some(self.monitor.listen(listener));
                log(LogLevel::Info, format!("listening on v1:{addr}"));
            }
            Err(e) => {
                self.retry_at = now.mono + RETRY_INTERVAL;
                if has_changed {
                    log(LogLevel::Warn, format!("cannot listen on v1:{addr}, retrying: {e}"));
                }
            }
        }
    }
}
