//! An operator who does what docs/troubleshooting.md and docs/operating.md say about failing drives. It acts on what
//! commands show, and the oracle judges each loss that they name.

use super::model::{Loss, Task, name};
use super::rescue::rescue;
use super::status::{self, PgRow};
use super::{Checked, PATIENCE, REPORT_DELAY, STEP, Trial};
use crate::check::monitors::have_snapshots_to_trim;
use crate::rare::Rare;
use crate::tell::tell;
use messenger::messages::{Op, OpCode};
use mon::pg_stats::pg_state;
use objecter::{Completion, OpSpec, Request};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt;
use types::enc::{Encode, versioned};
use types::{OsdId, PgId};

/// How often the operator goes through all PGs, with the same drives, before they have to be clean.
/// An erasure-coded PG that is down takes two verdicts: one for its log, and one for its stripes.
/// The third round repeats a restore that has met errors, and the last finds nothing to do.
const ROUNDS_MAX: u32 = 4;
/// One repair may complete only the primary's copy. A sector that no write cures may undo two:
/// one before the store has seen it fail, and one that tries the cure.
const REPAIRS: u32 = 3;

/// The output of `ceph health detail`.
pub struct Health(Value);

impl Health {
    pub fn has(&self, check: &str) -> bool {
        !self.0["checks"][check].is_null()
    }

    fn mentions(&self, check: &str, words: &str) -> bool {
        let details = self.0["checks"][check]["detail"].as_array().into_iter().flatten();
        let mut lines = details.filter_map(|detail| detail["message"].as_str());
        lines.any(|line| line.split([' ', ':', ',']).any(|word| word == words))
    }

    /// The OSDs that have lost a page of metadata, or cannot clean their stores.
    pub fn damaged_osds(&self) -> Vec<u32> {
        let checks = ["OSD_METADATA_DAMAGED", "OSD_UNCLEANABLE"];
        let is_named =
            |osd: &u32| checks.iter().any(|check| self.mentions(check, &format!("osd.{osd}")));
        (0..u32::BITS).filter(is_named).collect()
    }

    /// Whether it gives a reason why a request for this PG on these OSDs waits.
    pub fn names(&self, pg: PgId, mut osds: impl Iterator<Item = OsdId>) -> bool {
        self.mentions("PG_AVAILABILITY", &pg.to_string())
            || osds.any(|osd| self.damaged_osds().contains(&osd.0))
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (code, check) in self.0["checks"].as_object().into_iter().flatten() {
            write!(f, "{code} {}; ", check["detail"][0]["message"])?;
        }
        Ok(())
    }
}

impl Trial<'_> {
    /// Applies remedies until all PGs are clean and all objects can be read.
    pub(super) fn follow_manual(&mut self) -> Checked {
        let mut replaced = Vec::new();
        let mut rounds = 0;
        while rounds < ROUNDS_MAX && replaced.len() <= 2 * self.cluster.osds.len() {
            self.settle();
            self.undo_moves()?;
            let not_starting = self.oracle.not_starting();
            if !not_starting.is_empty() {
                not_starting.iter().try_for_each(|osd| self.rescue_or_replace(*osd))?;
                replaced.extend(not_starting);
                rounds = 0;
            } else if let Some(&osd) = self.damaged_osds()?.first() {
                self.drain_and_replace(osd)?;
                replaced.push(osd);
                rounds = 0;
            } else if let Some(osd) = self.awaited_osd() {
                self.replace_undrained(osd)?;
                replaced.push(osd);
                rounds = 0;
            } else if self.remedy_objects()? && self.is_all_well()? {
                replaced.into_iter().for_each(|osd| self.oracle.ledger.forget_replaced(osd));
                return Ok(());
            } else if let Some(osd) = self.shrunken_osd()?.filter(|_| rounds > 0) {
                self.drain_and_replace(osd)?;
                replaced.push(osd);
                rounds = 0;
            } else {
                rounds += 1;
            }
        }

        let health = self.health()?;
        let model = self.oracle.model.borrow();
        let waiting = model.waiting();
        let unreadable =
            (0..model.objects.len()).filter(|index| model.objects[*index].is_unreadable);
        Err(format!(
            "the manual does not help: {health}{}; objects {waiting:?} wait, and {:?} are unreadable",
            status::summary(&self.cluster),
            Vec::from_iter(unreadable),
        ))
    }

    fn is_all_well(&mut self) -> Checked<bool> {
        let is_readable = self.read_all()
            && !self.oracle.model.borrow().objects.iter().any(|object| object.is_unreadable);
        Ok(is_readable && self.settle() && self.is_clean() && self.damaged_osds()?.is_empty())
    }

    /// The OSDs that health names as damaged.
    pub(super) fn damaged_osds(&mut self) -> Checked<Vec<u32>> {
        Ok(self.health()?.damaged_osds())
    }

    /// An OSD that takes no backfill, because segments that it cannot clean have used up its space.
    fn shrunken_osd(&mut self) -> Checked<Option<u32>> {
        let health = self.health()?;
        let is_shrunken = |osd: &u32| {
            let name = format!("osd.{osd}");
            ["OSD_NEARFULL", "OSD_BACKFILLFULL"].iter().any(|check| health.mentions(check, &name))
                && self.oracle.ledger.has_lasting_harm(*osd)
        };
        Ok((0..self.plan.osds).filter(|_| health.has("PG_BACKFILL_FULL")).find(is_shrunken))
    }

    /// Lets CRUSH place the PG again, so that OSDs can be drained.
    fn undo_moves(&mut self) -> Checked {
        if self.has_upmap && self.oracle.ledger.has_harmed_store() {
            self.has_upmap = false;
            let pgid = PgId { pool: self.probe.pool, seed: 0 }.to_string();
            self.command(json!({ "prefix": "osd rm-pg-upmap", "pgid": pgid }))?;
            self.settle();
        }
        Ok(())
    }

    /// Gives up the unfound objects, repairs all PGs, and restores what is lost. Returns whether nothing was.
    fn remedy_objects(&mut self) -> Checked<bool> {
        self.recreate_lost_pgs()?;
        self.give_up_unfound()?;
        let mut damaged = BTreeSet::new();
        for _ in 0..REPAIRS {
            damaged = self.repair_all()?;
            if damaged.is_empty() {
                break;
            }
        }
        // An OSD that health has named meanwhile is the cause, and is replaced first.
        if !damaged.is_empty() && self.damaged_osds()?.is_empty() {
            damaged.into_iter().for_each(|object| self.give_up(object, "is damaged after repairs"));
        }
        Ok(!self.restore_objects())
    }

    fn give_up(&mut self, object: usize, why: &str) {
        let text = format!("{} {why}", name(object));
        self.note(&text);
        if !self.oracle.ledger.allows_loss(object) {
            self.oracle.failures.push(format!("{text}, within the tolerance"));
        }
        self.oracle.model.borrow_mut().objects[object].give_up(Loss::Object);
    }

    /// Restores the objects that were given up, and returns whether there were any.
    fn restore_objects(&mut self) -> bool {
        let given_up = |trial: &Self| {
            let objects = &trial.oracle.model.borrow().objects;
            Vec::from_iter((0..objects.len()).filter(|it| objects[*it].loss != Loss::None))
        };
        if given_up(self).is_empty() {
            return false;
        }

        // What is left of them must be of their writes.
        self.read_all();
        let errors = self.oracle.errors;
        given_up(self).into_iter().for_each(|object| self.give_task(object, Task::Restore));
        self.finish_tasks();
        self.wait(PATIENCE / 2, |trial| !have_snapshots_to_trim(&trial.cluster));

        for index in given_up(self).into_iter().filter(|_| self.oracle.errors == errors) {
            let object = &mut self.oracle.model.borrow_mut().objects[index];
            if !object.is_busy() && object.task.is_none() {
                object.loss = Loss::None;
                self.oracle.lost += 1;
            }
        }
        true
    }

    fn objects_of(&self, pg: PgId) -> Vec<usize> {
        let map = crate::erasure::map_of(&self.cluster);
        let locator = types::ObjectLocator::new(self.probe.pool, "");
        let is_in_pg = |object: &usize| map.object_to_pg(&locator, &name(*object)).ok() == Some(pg);
        (0..self.oracle.model.borrow().objects.len()).filter(is_in_pg).collect()
    }

    /// Gives up the PGs that have lost all copies.
    fn recreate_lost_pgs(&mut self) -> Checked {
        for pg in status::pgs(&self.cluster).into_iter().filter(|pg| pg.is(pg_state::INCOMPLETE)) {
            self.objects_of(pg.id).into_iter().for_each(|it| self.give_up(it, "is in a lost PG"));
            let pgid = pg.id.to_string();
            self.command(
                json!({ "prefix": "osd force-create-pg", "pgid": pgid, "yes_i_really_mean_it": true }),
            )?;
            self.settle();
        }
        Ok(())
    }

    fn give_up_unfound(&mut self) -> Checked {
        let unfound = pg_state::RECOVERY_UNFOUND | pg_state::BACKFILL_UNFOUND | pg_state::DOWN;
        for pg in status::pgs(&self.cluster).into_iter().filter(|pg| pg.is(unfound)) {
            let Some(primary) = pg.stat.as_ref().and_then(|stat| stat.acting_primary) else {
                continue;
            };
            let pgid = pg.id.to_string();
            for object in self.list_unfound(pg.id, primary) {
                self.give_up(object, "is unfound");
                self.cluster.world.coverage.note(Rare::UnfoundGivenUp);
            }

            // The best copy of a PG that is down may not know which objects it lacks.
            if pg.is(pg_state::DOWN) {
                let mut objects = self.objects_of(pg.id);
                objects.retain(|object| self.oracle.ledger.allows_loss(*object));
                objects.into_iter().for_each(|object| self.give_up(object, "may be missing"));
            }

            let verdict = *self.cluster.world.chance.pick(&["delete", "revert"]);
            // A stripe that is unfound has no older version.
            let is_of_stripes = self.plan.erasure.is_some() && !pg.is(pg_state::DOWN);
            let verdict = if is_of_stripes { "delete" } else { verdict };
            let mark = json!({ "prefix": "mark_unfound_lost", "pgid": pgid, "mulcmd": verdict });
            let status = tell(&mut self.cluster, primary, mark).map(|reply| reply.status);
            self.note(&format!("pg {pgid} mark_unfound_lost {verdict}: {status:?}"));
            self.settle();
        }
        Ok(())
    }

    pub(super) fn list_unfound(&mut self, pg: PgId, primary: OsdId) -> Vec<usize> {
        let list = json!({ "prefix": "list_unfound", "pgid": pg.to_string() });
        let listed = tell(&mut self.cluster, primary, list);
        self.step();
        listed.map_or(Vec::new(), |listed| self.objects_named_in(&listed.output.to_bytes()))
    }

    /// Runs `pg repair` for all PGs, and returns the objects that `rados list-inconsistent-obj` names afterwards.
    pub(super) fn repair_all(&mut self) -> Checked<BTreeSet<usize>> {
        let mut before = status::pgs(&self.cluster);
        before.retain(|pg| pg.is(pg_state::CLEAN));
        for pg in &before {
            // It is refused if the primary has just gone down, and the next round repeats it.
            _ = self.try_command(json!({ "prefix": "pg repair", "pgid": pg.id.to_string() }))?;
        }

        let scrubbed = |pg: &PgRow| (pg.id, pg.stat.as_ref().map(|stat| stat.scrubbed.deep));
        let is_repaired = |pg: &PgRow| {
            !pg.is(pg_state::SCRUBBING) && before.iter().all(|old| scrubbed(old) != scrubbed(pg))
        };
        self.wait(PATIENCE, |trial| status::pgs(&trial.cluster).iter().all(is_repaired));
        // The scrub that checks a repair follows by itself.
        let has_errors = |pg: &PgRow| pg.is(pg_state::INCONSISTENT | pg_state::SCRUBBING);
        self.wait(REPORT_DELAY, |trial| !status::pgs(&trial.cluster).iter().any(has_errors));

        let mut damaged = BTreeSet::new();
        for pg in status::pgs(&self.cluster) {
            if pg.is(pg_state::CLEAN) && pg.is(pg_state::INCONSISTENT) {
                damaged.extend(self.list_inconsistent(pg.id)?);
            }
        }
        Ok(damaged)
    }

    fn list_inconsistent(&mut self, pg: PgId) -> Checked<Vec<usize>> {
        let mut input = Vec::new();
        versioned(&mut input, 1, 1, |out| {
            // No interval, no snapshots, and from the object with an empty name and namespace on.
            out.extend([0; 24]);
            u64::MAX.encode(out);
        });
        let op = Op { input: input.into(), ..Op::new(OpCode::SCRUBLS) };
        let mut spec = OpSpec { timeout: Some(PATIENCE), ..OpSpec::new(pg.pool, "", "", vec![op]) };
        spec.locator.hash = pg.seed.into();

        Ok(match self.request([Request::Op(spec)])?.pop() {
            Some(Completion::Op(reply)) if reply.result >= 0 => {
                self.objects_named_in(&reply.output(0).to_bytes())
            }
            _ => Vec::new(),
        })
    }

    fn objects_named_in(&self, output: &[u8]) -> Vec<usize> {
        let output = String::from_utf8_lossy(output);
        let count = self.oracle.model.borrow().objects.len();
        (0..count).filter(|object| output.contains(&name(*object))).collect()
    }

    fn drain_and_replace(&mut self, osd: u32) -> Checked {
        self.note(&format!("osd.{osd} is drained"));
        self.cluster.world.coverage.note(Rare::DamagedOsdDrained);
        self.command(json!({ "prefix": "osd out", "ids": [osd.to_string()] }))?;

        for _ in 0..2 {
            if self.becomes_safe_to_destroy(osd)? {
                self.check_is_harmed(osd);
                return self.replace(osd);
            }
            if !self.oracle.not_starting().is_empty() {
                self.mark_all_in();
                return Ok(());
            }
            self.remedy_objects()?;
        }

        // A PG that waits for this OSD's recovery does not move while the OSD runs.
        self.note(&format!("osd.{osd} is stopped"));
        self.cluster.crash(self.cluster.osds[osd as usize].host);
        self.oracle.on_death(osd);
        self.step();
        if self.becomes_safe_to_destroy(osd)? {
            self.check_is_harmed(osd);
            return self.replace(osd);
        }

        if !self.oracle.ledger.allows_any_loss() {
            let health = self.health()?;
            let failure = format!("osd.{osd} cannot be drained, within the tolerance: {health}");
            self.oracle.failures.push(failure);
        }
        self.rescue_or_replace(osd)
    }

    /// An OSD that a PG waits for although all are up, because its copy may lack something.
    fn awaited_osd(&self) -> Option<u32> {
        let down = status::pgs(&self.cluster).into_iter().filter(|pg| pg.is(pg_state::DOWN));
        down.filter_map(|pg| Some(pg.stat?.blocked_by.first()?.0)).next()
    }

    fn rescue_or_replace(&mut self, osd: u32) -> Checked {
        self.check_is_harmed(osd);
        let host = self.host_of(osd);
        self.cluster.crash(host);
        let tries = !self.dead_drives.contains(&osd) && self.cluster.world.chance.once_in(2);
        if !(tries && rescue(self, osd)?) {
            return self.replace_undrained(osd);
        }

        self.oracle.on_new_drive(osd);
        self.cluster.away.remove(&host);
        self.command(json!({ "prefix": "osd in", "ids": [osd.to_string()] })).map(drop)
    }

    fn becomes_safe_to_destroy(&mut self, osd: u32) -> Checked<bool> {
        self.settle();
        // A stray is emptied some seconds later, and its OSD reports that later still.
        self.wait(PATIENCE / 5, |_| false);
        let question = json!({ "prefix": "osd safe-to-destroy", "ids": [osd.to_string()] });
        Ok(self.command(question)?["safe_to_destroy"] == json!([osd]))
    }

    fn check_is_harmed(&mut self, osd: u32) {
        if !self.oracle.ledger.has_lasting_harm(osd) {
            self.oracle
                .failures
                .push(format!("osd.{osd} has to be replaced, and its drive is sound"));
        }
    }

    /// Declares an OSD lost, which gives up the writes that only it has.
    fn replace_undrained(&mut self, osd: u32) -> Checked {
        self.note(&format!("osd.{osd} is given up"));
        self.check_is_harmed(osd);
        let host = self.cluster.osds[osd as usize].host;
        self.cluster.crash(host);
        self.oracle.on_death(osd);
        self.step();

        self.oracle.on_writes_given_up(self.cluster.world.now(), osd);
        self.command(json!({ "prefix": "osd down", "ids": [osd.to_string()] }))?;
        self.command(json!({ "prefix": "osd lost", "id": osd, "yes_i_really_mean_it": true }))?;
        self.replace(osd)
    }

    fn replace(&mut self, osd: u32) -> Checked {
        let host = self.cluster.osds[osd as usize].host;
        self.cluster.lose_disk_of(host);
        self.dead_drives.remove(&osd);
        self.oracle.on_new_drive(osd);
        self.cluster.away.remove(&host);

        let end = self.cluster.world.now() + PATIENCE;
        while !self.cluster.losses.are_replaced() {
            if self.cluster.world.now() > end {
                return Err(format!("osd.{osd} is not replaced: {}", self.report.borrow().last));
            }
            self.cluster.replace(&self.report, 1);
            self.step();
        }
        self.command(json!({ "prefix": "osd in", "ids": [osd.to_string()] })).map(drop)
    }

    pub(super) fn mark_all_in(&mut self) {
        self.cluster.restart_some(1);
        let is_of_pool = |order: &Value| order["prefix"] == "osd pool set";
        self.report.borrow_mut().orders.retain(is_of_pool);

        let is_in = |map: &maps::OsdMap| (0..self.plan.osds).all(|osd| map.is_in(OsdId(osd)));
        if self.drives.moves_pgs || !status::map(&self.cluster).is_some_and(is_in) {
            let ids = Vec::from_iter((0..self.plan.osds).map(|osd| osd.to_string()));
            // It follows an order that is still in flight.
            self.report.borrow_mut().orders.push_back(json!({ "prefix": "osd in", "ids": ids }));
        }
    }

    pub(super) fn health(&mut self) -> Checked<Health> {
        self.command(json!({ "prefix": "health", "detail": "detail" })).map(Health)
    }

    /// Runs a command that has to succeed, and returns its output.
    pub(super) fn command(&mut self, command: Value) -> Checked<Value> {
        self.try_command(command.clone())?.map_err(|refusal| format!("{command}: {refusal}"))
    }

    /// Returns the output of a command, or the monitor's refusal.
    pub(super) fn try_command(&mut self, mut command: Value) -> Checked<Result<Value, String>> {
        command["format"] = "json".into();
        let request = Request::Command { cmd: command.to_string(), input: Default::default() };
        Ok(match self.request([request])?.pop() {
            Some(Completion::Command { result: 0, output, .. }) => {
                Ok(serde_json::from_slice(&output.to_bytes()).unwrap_or_default())
            }
            other => Err(format!("{other:?}")),
        })
    }

    /// Has the operator's client send requests together, and waits for their completions.
    pub(super) fn request(
        &mut self,
        requests: impl IntoIterator<Item = Request>,
    ) -> Checked<Vec<Completion>> {
        self.probe.submit(requests);
        self.cluster.world.wake(self.probe.host);
        self.run_for(STEP / 10);
        self.wait(crate::cluster::HEAL_PATIENCE, |trial| trial.probe.left() == 0);
        self.probe.wait(&mut self.cluster)
    }
}
