//! Beacons: each daemon reports every few seconds that it is alive and which state it wants. It enters a state only
//! when it sees it in a map, so a takeover costs one commit per state. A daemon that falls silent is replaced.

use super::{FsService, ranks};
use crate::log_service::priority;
use crate::osd_service::OsdService;
use maps::fs::{Daemon, FsId, Gid, MdsState, Rank, fs_flags};
use messenger::messages::mds::{Beacon, ExportTargets, HealthItem};
use std::time::Duration;
use types::time::Now;
use types::{EntityAddrVec, Epoch, Instant};

/// After a longer gap between ticks this monitor has stalled or did not lead, and silence proves nothing.
const TICK_GAP_MAX: Duration = Duration::from_secs(3);
/// Bounds of what one daemon can make the monitors keep.
const HEALTH_ITEMS_MAX: usize = 100;
const METADATA_BYTES_MAX: usize = 16 << 10;
const NAME_BYTES_MAX: usize = 256;

/// What the leader remembers of a daemon's last beacon.
#[derive(Debug, Default)]
pub(super) struct Heard {
    at: Instant,
    /// False if `at` is only the time from which this leader has listened.
    is_beacon: bool,
    /// The last state that the daemon has certainly seen in a map.
    known_state: Option<MdsState>,
    pub health: Vec<HealthItem>,
}

/// What the sender of a beacon gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Response {
    /// A reply to the beacon, without which the daemon stops serving clients after the grace period.
    Reply,
    /// An empty map, which makes it restart.
    Restart,
    Nothing,
}

/// Whether a daemon may go from one state to the other on its own request.
fn may_advance(from: MdsState, to: MdsState) -> bool {
    use MdsState::*;
    matches!(
        (from, to),
        (Creating | Starting | ClientReplay, Active)
            | (Replay, Resolve | Reconnect)
            | (Resolve, Reconnect)
            | (Reconnect, Rejoin)
            | (Rejoin, ClientReplay | Active | Stopped)
            | (Stopping, Stopped)
    )
}

impl FsService {
    /// Takes a beacon that came on a connection from `addrs`.
    ///
    /// Ceph ignores the wanted state if the beacon's epoch is old, which costs the daemon one beacon interval. Here
    /// any legal step is taken: a daemon's states never repeat, so an old request cannot be mistaken for a new one.
    pub fn on_beacon(
        &mut self,
        now: Now,
        beacon: &Beacon,
        addrs: &EntityAddrVec,
        osd: &mut OsdService,
    ) -> Response {
        let gid = beacon.gid;
        let Some((id, daemon)) = self.view().daemon(gid) else {
            return self.on_beacon_of_stranger(now, beacon, addrs, osd);
        };
        if daemon.addrs != *addrs || beacon.seq < daemon.state_seq {
            return Response::Nothing;
        }
        let (state, rank, is_laggy) = (daemon.state, daemon.rank, daemon.laggy_since.is_some());
        let join_fs = self.view().by_name(&beacon.join_fs).map(|(id, _)| id);
        if is_laggy || daemon.join_fs != join_fs {
            let daemon = self.edit_daemon(gid);
            (daemon.laggy_since, daemon.join_fs) = (None, join_fs);
        }
        self.remember(now, beacon);
        match (id, beacon.state) {
            (_, MdsState::Gone) => self.remove_daemon(gid, priority::INFO, "it is exiting"),
            (Some(id), MdsState::Damaged) => self.on_damaged(id, rank),
            (Some(id), MdsState::Stopped) if may_advance(state, beacon.state) => {
                self.remove_daemon(gid, priority::INFO, "it has stopped the rank");
                let fs = self.edit().file_systems.get_mut(&id).expect("the daemon was in it");
                fs.failed.remove(&rank);
                fs.ranks.remove(&rank);
                fs.stopped.insert(rank);
                return Response::Restart;
            }
            (_, wanted) if may_advance(state, wanted) => {
                let daemon = self.edit_daemon(gid);
                (daemon.state, daemon.state_seq) = (wanted, beacon.seq);
                if wanted == MdsState::Active {
                    let text = format!("mds.{} is now active as rank {rank}", daemon.name);
                    self.remarks.push((priority::INFO, text));
                }
            }
            _ => {}
        }
        Response::Reply
    }

    fn edit_daemon(&mut self, gid: Gid) -> &mut Daemon {
        self.edit().daemon_mut(gid).expect("the caller has found it")
    }

    fn on_beacon_of_stranger(
        &mut self,
        now: Now,
        beacon: &Beacon,
        addrs: &EntityAddrVec,
        osd: &mut OsdService,
    ) -> Response {
        let listens = |addr: &types::EntityAddr| addr.sock.is_some_and(|sock| sock.port() != 0);
        if addrs.is_empty() || !addrs.0.iter().all(listens) {
            return Response::Nothing;
        }
        match beacon.state {
            MdsState::Boot if beacon.name.len() > NAME_BYTES_MAX => Response::Nothing,
            MdsState::Boot => {
                self.boot(now, beacon, addrs);
                Response::Reply
            }
            MdsState::Gone => Response::Reply,
            state => {
                // Only a store that was restored or rebuilt forgets a holder without blocklisting it.
                if state.holds_rank() && !osd.view().is_any_blocklisted(addrs) {
                    super::blocklist(osd, &addrs.0, now.wall, self.config.blocklist_for);
                }
                Response::Restart
            }
        }
    }

    /// Adds a standby. An earlier run of the same daemon leaves at once, which makes a restart fast.
    fn boot(&mut self, now: Now, beacon: &Beacon, addrs: &EntityAddrVec) {
        let earlier = self.view().daemons().map(|(_, daemon)| daemon);
        let earlier = earlier.filter(|daemon| daemon.name == beacon.name || daemon.addrs == *addrs);
        for gid in earlier.map(|daemon| daemon.gid).collect::<Vec<_>>() {
            self.remove_daemon(gid, priority::INFO, "it has restarted");
        }
        let standby = Daemon {
            gid: beacon.gid,
            name: beacon.name.clone(),
            rank: -1,
            incarnation: Epoch(0),
            state: MdsState::Standby,
            state_seq: beacon.seq,
            addrs: addrs.clone(),
            laggy_since: None,
            export_targets: Default::default(),
            features: beacon.features,
            join_fs: self.view().by_name(&beacon.join_fs).map(|(id, _)| id),
            frozen: false,
            compat: beacon.compat.clone(),
        };
        self.edit().standbys.insert(beacon.gid, standby);
        let bytes: usize = beacon.metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
        if bytes <= METADATA_BYTES_MAX {
            self.staged_metadata.insert(beacon.gid, beacon.metadata.clone());
        }
        self.remember(now, beacon);
    }

    fn remember(&mut self, now: Now, beacon: &Beacon) {
        let heard = self.heard.entry(beacon.gid).or_default();
        (heard.at, heard.is_beacon) = (now.mono, true);
        if let Some((Some(id), daemon)) = self.map.daemon(beacon.gid)
            && beacon.epoch >= self.map.file_systems[&id].epoch.0.into()
        {
            heard.known_state = Some(daemon.state);
        }
        let health = &beacon.health[..beacon.health.len().min(HEALTH_ITEMS_MAX)];
        if heard.health != health {
            heard.health = health.to_vec();
            self.version += 1;
        }
    }

    pub(super) fn knows_state(&self, daemon: &Daemon) -> bool {
        self.heard.get(&daemon.gid).is_some_and(|heard| heard.known_state == Some(daemon.state))
    }

    /// A rank's metadata cannot be read. No daemon gets it until an operator has repaired it.
    fn on_damaged(&mut self, id: FsId, rank: Rank) {
        let daemons = self.view().file_systems[&id].daemons.values();
        let of_rank: Vec<Gid> =
            daemons.filter(|daemon| daemon.rank == rank).map(|d| d.gid).collect();
        for gid in of_rank {
            self.remove_daemon(gid, priority::ERROR, "the rank is damaged");
        }
        let fs = self.edit().file_systems.get_mut(&id).expect("the daemon was in it");
        fs.failed.remove(&rank);
        fs.damaged.insert(rank);
    }

    pub fn on_export_targets(&mut self, targets: ExportTargets, addrs: &EntityAddrVec) {
        let is_news = self.view().daemon(targets.gid).is_some_and(|(_, daemon)| {
            daemon.addrs == *addrs && daemon.export_targets != targets.ranks
        });
        if is_news && targets.ranks.iter().all(|rank| (0..ranks::RANKS_MAX).contains(rank)) {
            self.edit_daemon(targets.gid).export_targets = targets.ranks;
        }
    }

    /// Records that this monitor leads and so would hear beacons. The leader calls it every second.
    pub fn on_leading(&mut self, now: Instant) {
        if now.since(std::mem::replace(&mut self.last_tick, now)) > TICK_GAP_MAX {
            self.heard.values_mut().for_each(|heard| (heard.at, heard.is_beacon) = (now, false));
        }
    }

    /// Marks silent daemons laggy, and removes those that can be spared.
    pub fn on_tick(&mut self, now: Now) {
        let grace = self.config.beacon_grace;
        let mut silent = Vec::new();
        for (_, daemon) in self.map.daemons() {
            let heard =
                self.heard.entry(daemon.gid).or_insert(Heard { at: now.mono, ..Heard::default() });
            if now.mono.since(heard.at) >= grace {
                silent.push(daemon.gid);
            }
        }
        // If no daemon is heard, the fault is more likely the network's or this monitor's.
        let hears_others = self
            .heard
            .values()
            .any(|heard| heard.is_beacon && now.mono.since(heard.at) < grace / 2);
        // Standbys come first in this list, so a silent one is not counted as a replacement.
        for gid in silent {
            self.on_silence(now, gid, hears_others);
        }
    }

    fn on_silence(&mut self, now: Now, gid: Gid, may_remove: bool) {
        let map = self.view();
        let Some((id, daemon)) = map.daemon(gid) else { return };
        let is_dispensable = id.zip(daemon.held_rank()).is_none_or(|(id, rank)| {
            !map.file_systems[&id].has_flag(fs_flags::NOT_JOINABLE)
                && ranks::replacement(map, id, rank).is_some()
        });
        if may_remove && is_dispensable && !daemon.frozen {
            let reason = format!("no beacon for {} s", self.config.beacon_grace.as_secs());
            self.remove_daemon(gid, priority::WARN, &reason);
        } else if daemon.laggy_since.is_none() {
            self.edit_daemon(gid).laggy_since = Some(now.wall);
        }
    }
}
