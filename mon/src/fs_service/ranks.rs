//! Who gets a rank. [`next_step`] compares a file system with what its settings ask for, and names one change that
//! brings it closer. The service applies steps until there is none.

use super::FsService;
use crate::log_service::priority;
use maps::fs::{Daemon, FsId, FsMap, Gid, MdsMap, MdsState, Rank, fs_flags};

/// Daemons and clients have tables of this size.
pub const RANKS_MAX: Rank = 256;

/// One change of one file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// A standby, or the rank's standby-replay daemon, gets the rank.
    Promote(Gid, Rank),
    /// A standby becomes the rank's standby-replay daemon.
    Follow(Gid, Rank),
    /// The daemon is told to empty its rank.
    Stop(Gid),
    /// The daemon leaves the map, for the reason given.
    Remove(Gid, &'static str),
    /// From now on the absence of a standby is worth a warning.
    WantStandby,
}

/// Takes a daemon out of the map. A rank that it held is failed.
pub fn remove(map: &mut FsMap, gid: Gid) {
    map.standbys.remove(&gid);
    for fs in map.file_systems.values_mut() {
        let Some(daemon) = fs.daemons.remove(&gid) else { continue };
        match daemon.state {
            MdsState::StandbyReplay => {}
            // The rank has no complete journal yet, so it is created again instead of replayed.
            MdsState::Creating => drop(fs.ranks.remove(&daemon.rank)),
            _ => drop(fs.failed.insert(daemon.rank)),
        }
    }
}

/// The daemon that would take over a rank: its standby-replay daemon, or else the best standby.
pub fn replacement(map: &FsMap, id: FsId, rank: Rank) -> Option<&Daemon> {
    let fs = &map.file_systems[&id];
    let follower = fs.followers().find(|daemon| daemon.rank == rank);
    // The rank's holder is fenced before its successor starts, so it never reads what that one writes.
    let is_alone = fs.daemons.values().all(|daemon| daemon.held_rank() == Some(rank));
    follower.filter(|daemon| is_available(daemon)).or_else(|| best_standby(map, id, is_alone))
}

fn is_available(daemon: &Daemon) -> bool {
    daemon.laggy_since.is_none() && !daemon.frozen
}

/// A standby that prefers this file system, or else one without a preference, or else any.
///
/// A daemon with newer features writes what older ones cannot read, so it is chosen only if it will be alone.
fn best_standby(map: &FsMap, id: FsId, is_alone: bool) -> Option<&Daemon> {
    let fs = &map.file_systems[&id];
    let takes_any = !fs.has_flag(fs_flags::REFUSE_STANDBY_FOR_ANOTHER_FS);
    let fits = |standby: &&Daemon| {
        is_available(standby)
            && (takes_any || standby.join_fs.is_none_or(|wanted| wanted == id))
            && standby.compat.can_write(&fs.compat)
            && (is_alone || fs.compat.can_write(&standby.compat))
    };
    map.standbys.values().filter(fits).min_by_key(|standby| match standby.join_fs {
        Some(wanted) if wanted == id => 0,
        None => 1,
        Some(_) => 2,
    })
}

/// `knows_state` tells whether a daemon has seen its present state in a map.
fn next_step(map: &FsMap, id: FsId, knows_state: impl Fn(&Daemon) -> bool) -> Option<Step> {
    let fs = &map.file_systems[&id];
    let allows_followers = fs.has_flag(fs_flags::ALLOW_STANDBY_REPLAY);
    let is_idle = |follower: &&Daemon| !allows_followers || !fs.ranks.contains(&follower.rank);
    if let Some(follower) = fs.followers().find(is_idle) {
        return Some(Step::Remove(follower.gid, "its rank needs no standby-replay daemon"));
    }
    let is_active = |daemon: &Daemon| daemon.state == MdsState::Active;
    if fs.standby_count_wanted < 0 && !map.standbys.is_empty() && fs.daemons.values().any(is_active)
    {
        return Some(Step::WantStandby);
    }
    if fs.has_flag(fs_flags::NOT_JOINABLE) {
        return None;
    }
    if !fs.is_settled() {
        let takeover = |rank: &Rank| Some(Step::Promote(replacement(map, id, *rank)?.gid, *rank));
        return fs.failed.iter().find_map(takeover);
    }
    let holders = fs.holders();
    if fs.ranks.len() as i64 > fs.max_mds.into() {
        // A daemon gets only the newest map, and restarts if it finds itself stopping before it was active.
        let (_, last) = holders.last_key_value()?;
        return (knows_state(last) && !last.frozen).then_some(Step::Stop(last.gid));
    }
    let standby = best_standby(map, id, fs.daemons.is_empty())?;
    if (fs.ranks.len() as i64) < fs.max_mds.into() {
        return (0..)
            .find(|rank| !fs.ranks.contains(rank))
            .map(|rank| Step::Promote(standby.gid, rank));
    }
    let is_unfollowed = |rank: &&Rank| fs.followers().all(|follower| follower.rank != **rank);
    if let Some(rank) = holders.keys().find(is_unfollowed).filter(|_| allows_followers) {
        return Some(Step::Follow(standby.gid, *rank));
    }
    let mut members = fs.followers().chain(holders.into_values());
    let stranger = members.find(|daemon| daemon.join_fs != Some(id) && !daemon.frozen)?;
    let reason = "a standby has mds_join_fs set to this file system";
    (standby.join_fs == Some(id)).then_some(Step::Remove(stranger.gid, reason))
}

/// Makes a standby or a standby-replay daemon a member of the file system, in the state that `state_in` chooses.
fn assign(
    map: &mut FsMap,
    id: FsId,
    (gid, rank): (Gid, Rank),
    state_in: impl FnOnce(&mut MdsMap) -> MdsState,
) -> String {
    let fs = map.file_systems.get_mut(&id).expect("steps are for file systems of the map");
    let daemon = map.standbys.remove(&gid).or_else(|| fs.daemons.remove(&gid));
    let mut daemon = daemon.expect("steps name daemons of the map");
    fs.compat.merge(&daemon.compat);
    (daemon.rank, daemon.state) = (rank, state_in(fs));
    if daemon.state.holds_rank() {
        daemon.incarnation = map.epoch;
    }
    let text =
        format!("mds.{} is {} for rank {rank} of {}", daemon.name, daemon.state.name(), fs.name);
    fs.daemons.insert(gid, daemon);
    text
}

/// Records that a rank has a daemon again, and returns the state in which that daemon begins.
fn occupy(fs: &mut MdsMap, rank: Rank) -> MdsState {
    fs.failed.remove(&rank);
    match (fs.ranks.insert(rank), fs.stopped.remove(&rank)) {
        (false, _) => MdsState::Replay,
        (true, true) => MdsState::Starting,
        (true, false) => MdsState::Creating,
    }
}

impl FsService {
    /// Gives ranks to standbys and stops surplus ranks. Failed ranks of all file systems are served first, so that a
    /// standby is not spent on an additional rank of another one.
    pub fn assign_ranks(&mut self) {
        loop {
            let map = self.view();
            let steps = map.file_systems.iter().filter_map(|(id, fs)| {
                let step = next_step(map, *id, |daemon| self.knows_state(daemon))?;
                let is_for_stranger =
                    |gid| map.daemon(gid).is_some_and(|(_, d)| d.join_fs != Some(*id));
                let urgency = match step {
                    Step::Promote(gid, _) => {
                        (fs.failed.is_empty(), !fs.ranks.is_empty(), is_for_stranger(gid))
                    }
                    _ => (true, true, true),
                };
                Some((urgency, *id, step))
            });
            let Some((_, id, step)) = steps.min_by_key(|(urgency, ..)| *urgency) else { return };
            self.take_step(id, step);
        }
    }

    fn take_step(&mut self, id: FsId, step: Step) {
        let map = self.edit();
        let text = match step {
            Step::Promote(gid, rank) => assign(map, id, (gid, rank), |fs| occupy(fs, rank)),
            Step::Follow(gid, rank) => assign(map, id, (gid, rank), |_| MdsState::StandbyReplay),
            Step::Stop(gid) => {
                let daemon = map.daemon_mut(gid).expect("steps name daemons of the map");
                daemon.state = MdsState::Stopping;
                format!(
                    "mds.{} is stopping rank {}, which is beyond max_mds",
                    daemon.name, daemon.rank
                )
            }
            Step::Remove(gid, reason) => return self.remove_daemon(gid, priority::INFO, reason),
            Step::WantStandby => {
                map.file_systems.entry(id).and_modify(|fs| fs.standby_count_wanted = 1);
                return;
            }
        };
        self.remarks.push((priority::INFO, text));
    }
}
