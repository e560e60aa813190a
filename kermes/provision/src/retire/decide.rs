//! The next step that takes an OSD out of service, for its removal or its replacement.
//!
//! The OSD keeps its ID, as `destroyed`, until this host is done with it. So no other OSD can have taken that ID
//! when an interrupted command is run again.

use crate::pg::{Pg, check_all};
use crate::systemd::{Process, Unit};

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
    Live { is_up: bool, is_in: bool, other_host: Option<String>, is_uuid_recorded: bool },
}

#[derive(Debug, Clone)]
pub struct Facts {
    pub goal: Goal,
    pub entry: Entry,
    pub has_directory: bool,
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
    /// Write the OSD's UUID to its directory, because the map forgets it when the OSD is destroyed.
    RecordUuid,
    Disable,
    Destroy,
    /// Remove the directory, after erasing the disk if `erases`.
    CleanUp {
        erases: bool,
    },
    Purge,
    Wait(String),
    Done,
}

/// The error completes a sentence that begins with the OSD's name.
pub fn next(facts: &Facts) -> Result<Step, String> {
    let is_enabled = facts.unit.is_enabled || facts.unit.process != Process::Stopped;
    let is_removal = facts.goal == Goal::Remove;
    Ok(match &facts.entry {
        Entry::Absent if !is_removal => return Err("does not exist".into()),
        Entry::Live { other_host: Some(host), .. } => {
            return Err(format!("is on host {host}; run this command there"));
        }
        Entry::Live { .. } if !facts.has_directory => return Err("is not on this host".into()),
        Entry::Live { is_up, is_in: true, .. } if *is_up || is_removal => Step::MarkOut,
        Entry::Live { is_up, is_uuid_recorded, .. } => match check_dispensable(facts, *is_up) {
            Err(why) => Step::Wait(why),
            Ok(()) if !is_uuid_recorded => Step::RecordUuid,
            Ok(()) if is_enabled => Step::Disable,
            Ok(()) if *is_up => Step::Wait("the OSD is still up".into()),
            Ok(()) => Step::Destroy,
        },
        _ if is_enabled => Step::Disable,
        // Another command has purged the OSD, perhaps with `--force`, so the disk may hold the last copy of some data.
        Entry::Absent if facts.has_directory => Step::CleanUp { erases: false },
        Entry::Absent => Step::Done,
        Entry::Destroyed if facts.has_directory => {
            match (facts.goal, check_dispensable(facts, false)) {
                (Goal::Replace, _) => Step::CleanUp { erases: facts.drained.is_ok() },
                (_, Ok(())) => Step::CleanUp { erases: true },
                (_, Err(why)) => Step::Wait(why),
            }
        }
        Entry::Destroyed if is_removal => Step::Purge,
        Entry::Destroyed => Step::Done,
    })
}

/// An OSD can go once it is drained. One that is down can also be replaced while other OSDs have all of its data,
/// since a cluster with as many hosts as replicas has no other way back to full redundancy.
fn check_dispensable(facts: &Facts, is_up: bool) -> Result<(), String> {
    match &facts.drained {
        Ok(()) => Ok(()),
        Err(why) if facts.goal == Goal::Remove => Err(why.clone()),
        Err(why) if is_up => Err(format!("{why}; if no other OSD can take them, stop this one")),
        Err(_) => check_all(&facts.pgs, has_all_objects).and(facts.spared.clone()),
    }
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
        Facts { goal, entry, has_directory: true, unit, drained, spared: Ok(()), pgs: vec![pg] }
    }

    fn live(is_up: bool) -> Entry {
        Entry::Live { is_up, is_in: false, other_host: None, is_uuid_recorded: true }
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
