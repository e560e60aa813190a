//! A firewall that rejects the traffic between one daemon and the others, and lets clients pass.

use super::{ProcessId, World};
use std::time::Duration;
use types::node::LogLevel;

impl World {
    /// Refuses new connections for `duration`, and resets open ones. A few are spared, which the daemon may then close itself.
    pub fn raise_firewall(&mut self, id: ProcessId, duration: Duration) {
        self.note(id, LogLevel::Info, &format!("is behind a firewall for {duration:?}"));
        self.host(id).firewall_until = self.now + duration;
        for end in Vec::from_iter(self.ends_of(id)) {
            let (number, side) = self.by_end[&end];
            let other = self.links[&number].ends[1 - side].process;
            if self.is_rejected(id, other) && !self.chance.once_in(4) {
                self.break_link(number, None);
            }
        }
    }

    pub(super) fn is_rejected(&self, from: ProcessId, to: ProcessId) -> bool {
        let hosts = [from, to].map(|id| &self.hosts[id.0 as usize]);
        hosts.iter().all(|host| host.listen.is_some())
            && hosts.iter().any(|host| self.now < host.firewall_until)
    }
}
