//! The next step that takes an OSD out of service, for its removal or its replacement.
//!
//! The OSD keeps its ID, as `destroyed`, until this host is done with it. So no other OSD can have taken that ID
//! when an interrupted command is run again.
//!
//! A removal also takes the OSD's CRUSH weight, so that the drain puts the data where the purge leaves them. The monitors
//! keep that weight, and `ceph osd in` gives it back.

use crate::host::Directory;
use crate::pg::{Pg, check_all};
use crate::systemd::Unit;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    Remove,
    Replace,
    /// Replace it on its own disk, to encrypt that.
    Rewrite,
}

/// The OSD in the map.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    Absent,
    Destroyed,
    Live { is_up: bool, other_host: Option<String> },
}

#[derive(Debug, Clone)]
pub struct Facts {
    pub goal: Goal,
    pub entry: Entry,
    pub is_in: bool,
    /// This run has seen the OSD out, or has marked it out.
    pub was_out: bool,
    /// The operator vouches that the OSD's host will not return.
    pub is_host_lost: bool,
    /// Its CRUSH weight, of which 65536 is 1.
    pub weight: u32,
    /// Its CRUSH weight before a removal began.
    pub saved_weight: Option<u32>,
    pub directory: Directory,
    /// This host has destroyed the directory's OSD. Otherwise that may be an earlier one, which was purged by force.
    pub is_destroyed_here: bool,
    /// This host has files with options under its ID.
    pub has_local_options: bool,
    pub unit: Unit,
    /// The answer of `osd safe-to-destroy`: all PGs are clean without it.
    pub drained: Result<(), String>,
    /// The answer of `osd ok-to-stop`, which also vouches that `pgs` is current.
    pub spared: Result<(), String>,
    pub pgs: Vec<Pg>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    MarkOut,
    TakeWeight,
    RestoreWeight,
    /// Write the OSD's UUID to its directory, because the map forgets it when the OSD is destroyed.
    RecordUuid,
    Disable,
    Destroy,
    /// Remove the directory and the options, after erasing the disk if `erases`.
    CleanUp {
        erases: bool,
    },
    Purge,
    Wait(String),
    Done,
}

/// Each completes a sentence that begins with the OSD's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    Absent,
    UpElsewhere { host: String },
    DownElsewhere { host: String },
    CalledOff { is_stopped: bool },
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Absent => write!(f, "does not exist; `kermes osd add` creates a new OSD"),
            Self::UpElsewhere { host } => {
                write!(f, "is on {host}, where it is up and stays in service")
            }
            Self::DownElsewhere { host } => {
                write!(
                    f,
                    "is on {host}; run this command there, or add --host-is-lost if that host no longer exists"
                )
            }
            Self::CalledOff { is_stopped: false } => write!(f, "has been marked in, so it stays"),
            Self::CalledOff { is_stopped: true } => {
                write!(
                    f,
                    "has been marked in, so it stays; `kermes osd add DEVICE` starts it again"
                )
            }
        }
    }
}

pub fn next(facts: &Facts) -> Result<Step, Refusal> {
    let is_removal = facts.goal == Goal::Remove;
    let is_called_off = facts.is_in && facts.was_out;
    Ok(match &facts.entry {
        Entry::Absent if !is_removal => return Err(Refusal::Absent),
        // Another command has purged the OSD, perhaps with `--force`, so the disk may hold the last copy of some data.
        Entry::Absent => clear_host(facts, false).unwrap_or(Step::Done),
        Entry::Live { is_up: true, other_host: Some(host) } => {
            let step = clear_host(facts, false).filter(|_| is_removal);
            return step.ok_or(Refusal::UpElsewhere { host: host.clone() });
        }
        Entry::Live { other_host: Some(host), .. } if !facts.is_host_lost => {
            let step = clear_host(facts, false)
                .filter(|_| is_removal && facts.directory == Directory::Stale);
            return step.ok_or(Refusal::DownElsewhere { host: host.clone() });
        }
        _ if !is_removal && facts.saved_weight.is_some() => Step::RestoreWeight,
        Entry::Live { .. } if is_called_off && facts.saved_weight.is_some() => Step::RestoreWeight,
        Entry::Live { .. } if is_called_off => {
            return Err(Refusal::CalledOff { is_stopped: facts.unit.is_off() });
        }
        Entry::Live { is_up: true, .. } if facts.is_in => Step::MarkOut,
        _ if is_removal && facts.is_in => Step::MarkOut,
        _ if is_removal && facts.weight > 0 => Step::TakeWeight,
        Entry::Live { is_up, .. } => match check_dispensable(facts, *is_up) {
            Err(why) => Step::Wait(why),
            Ok(()) if !facts.unit.is_off() => Step::Disable,
            Ok(()) if *is_up => Step::Wait("the OSD is still up".into()),
            Ok(()) if facts.directory != Directory::Own => Step::RecordUuid,
            Ok(()) => Step::Destroy,
        },
        Entry::Destroyed if facts.goal == Goal::Replace => {
            clear_host(facts, facts.drained.is_ok()).unwrap_or(Step::Done)
        }
        Entry::Destroyed => match (clear_host(facts, true), check_dispensable(facts, false)) {
            (Some(Step::Disable), _) => Step::Disable,
            (None, _) if !is_removal => Step::Done,
            // The purge deletes the keys of disks that were kept.
            (_, Err(why)) => Step::Wait(why),
            (step, Ok(())) => step.unwrap_or(Step::Purge),
        },
    })
}

/// The next step that removes what this host has under the OSD's ID.
fn clear_host(facts: &Facts, erases: bool) -> Option<Step> {
    if !facts.unit.is_off() {
        return Some(Step::Disable);
    }
    (facts.directory != Directory::Absent || facts.has_local_options)
        .then_some(Step::CleanUp { erases: erases && facts.is_destroyed_here })
}

/// An OSD can go once it is drained. One that is down can also be replaced while other OSDs have all of its data,
/// since a cluster with as many hosts as replicas has no other way back to full redundancy.
fn check_dispensable(facts: &Facts, is_up: bool) -> Result<(), String> {
    match &facts.drained {
        Ok(()) => Ok(()),
        Err(why) if facts.goal == Goal::Remove => {
            Err(format!("{why}; if no other OSD can take its PGs, add one"))
        }
        Err(why) if is_up => Err(format!("{why}; if no other OSD can take them, stop this one")),
        Err(_) => check_all(&facts.pgs, has_all_objects)
            .map_err(|why| advise_repair(why, &facts.pgs))
            .and(facts.spared.clone()),
    }
}

/// Adds the way out to a reason to wait, if a PG is inconsistent. Only a clean PG can be repaired,
/// and it may need the new disk to become clean.
fn advise_repair(why: String, pgs: &[Pg]) -> String {
    let Some(Pg { pgid, .. }) = pgs.iter().find(|pg| pg.is("inconsistent")) else { return why };
    format!(
        "{why}; run `ceph pg repair {pgid}` when that PG is clean; if no other OSD can take it, \
         add a disk with `kermes osd add` instead, and remove this OSD with `kermes osd remove`"
    )
}

/// Whether the PG's state shows that its acting set has every object.
fn has_all_objects(pg: &Pg) -> bool {
    const HARMLESS: &str =
        "active clean undersized degraded remapped scrubbing deep snaptrim snaptrim_wait";
    // An erasure-coded PG learns only during backfill that a chunk is missing.
    const BACKFILL: &str = "backfilling backfill_wait backfill_toofull forced_backfill";
    let is_among = |states: &str, state: &str| states.split(' ').any(|known| known == state);
    let is_fine =
        |state| is_among(HARMLESS, state) || !pg.is_erasure_coded && is_among(BACKFILL, state);
    pg.is("active") && pg.state.split('+').all(is_fine)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(goal: Goal, entry: Entry, state: &str) -> Facts {
        let (pgid, state) = ("1.0".into(), state.into());
        let pg = Pg { pgid, state, acting: vec![0, 1], acting_primary: 0, is_erasure_coded: false };
        let (drained, unit) = (Err("it has PGs".into()), Unit::default());
        Facts {
            goal,
            entry,
            is_in: false,
            was_out: true,
            is_host_lost: false,
            weight: 0,
            saved_weight: None,
            directory: Directory::Own,
            has_local_options: false,
            is_destroyed_here: true,
            unit,
            drained,
            spared: Ok(()),
            pgs: vec![pg],
        }
    }

    fn live(is_up: bool) -> Entry {
        Entry::Live { is_up, other_host: None }
    }

    fn waits(facts: &Facts) -> bool {
        matches!(next(facts), Ok(Step::Wait(_)))
    }

    #[test]
    fn an_osd_that_is_not_drained_is_only_replaced_and_only_while_others_have_its_data() {
        const DEGRADED: &str = "active+undersized+degraded";
        assert_eq!(next(&facts(Goal::Replace, live(false), DEGRADED)), Ok(Step::Destroy));
        assert!(waits(&facts(Goal::Replace, live(true), DEGRADED)));
        assert!(waits(&facts(Goal::Remove, live(false), DEGRADED)));
        for state in [
            "down",
            "stale+active+clean",
            "undersized+degraded+peered",
            "active+recovering+degraded",
            "active+recovery_unfound+degraded",
            "active+backfill_unfound",
            "active+undersized+inconsistent",
        ] {
            assert!(waits(&facts(Goal::Replace, live(false), state)), "{state}");
            assert!(waits(&facts(Goal::Rewrite, Entry::Destroyed, state)), "{state}");
        }
        let stale = Facts {
            spared: Err("old reports".into()),
            ..facts(Goal::Replace, live(false), DEGRADED)
        };
        assert!(waits(&stale));
        let mut backfill = facts(Goal::Replace, live(false), "active+remapped+backfill_toofull");
        assert_eq!(next(&backfill), Ok(Step::Destroy));
        backfill.pgs[0].is_erasure_coded = true;
        assert!(waits(&backfill));
    }

    #[test]
    fn the_wait_for_an_inconsistent_pg_names_the_way_out() {
        let reason = |facts: &Facts| match next(facts) {
            Ok(Step::Wait(why)) => why,
            other => panic!("{other:?}"),
        };
        let mut facts = facts(Goal::Replace, live(false), "peering");
        assert_eq!(reason(&facts), "PG 1.0 is peering");

        let state = "active+undersized+degraded+inconsistent".into();
        facts.pgs.push(Pg { pgid: "1.1".into(), state, ..facts.pgs[0].clone() });
        let why = reason(&facts);
        for part in ["PG 1.0 is peering", "`ceph pg repair 1.1`", "osd add`", "osd remove`"] {
            assert!(why.contains(part), "{why}");
        }
    }

    #[test]
    fn the_disk_of_an_osd_that_was_destroyed_or_purged_by_force_is_kept() {
        let kept = Ok(Step::CleanUp { erases: false });
        assert_eq!(next(&facts(Goal::Replace, Entry::Destroyed, "down")), kept);
        assert!(waits(&facts(Goal::Remove, Entry::Destroyed, "down")));
        assert_eq!(
            next(&Facts { drained: Ok(()), ..facts(Goal::Remove, Entry::Absent, "down") }),
            kept
        );
    }
}
