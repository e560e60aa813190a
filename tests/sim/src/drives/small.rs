//! The faults of a small world: a short random walk, with batches of requests between its steps.

use super::contents::{Address, SECTOR};
use super::model::{Load, Task};
use super::rescue::rescue;
use super::{Checked, Trial, status};
use crate::chance::Chance;
use crate::disk::{Defect, Kind};
use crate::plan::{Step, Walk};
use crate::world::ProcessId;
use serde_json::json;
use std::time::Duration;
use types::node::{BLOCK_SIZE, LogLevel};
use types::{Instant, PgId};

/// How long a step waits for what usually follows it at once.
const MOMENT: Duration = Duration::from_millis(1500);
/// After this time without writes a store has confirmed its journal.
const IDLE: Duration = Duration::from_millis(2500);
/// The header is these first bytes of a record. Uniform draws would hardly ever hit it.
const HEADER_BYTES: usize = 96;
/// An OSD that is away until then is kept down by the walk, and is not dead.
const END_OF_WALK: Instant = Instant(Instant::NEVER.0 - 1);

impl Trial<'_> {
    pub(super) fn walk(&mut self, walk: &Walk) -> Checked {
        self.give_task(0, Task::Snapshot);
        self.finish_tasks();
        self.run_batches(4);

        self.cluster.world.weather = self.plan.weather.clone();
        for _ in 0..walk.length {
            let step = *self.cluster.world.chance.pick(&walk.steps);
            self.note(&format!("step: {step:?}"));
            self.take_step(step)?;
            self.observe();

            match self.within(4) {
                0 => {}
                1 => self.pause(),
                count => self.run_batches(count as u32),
            }
            if !self.oracle.failures.is_empty() {
                return Ok(());
            }
        }

        self.set_flags("osd unset")?;
        self.set_backfillfull_ratio(None)
    }

    fn take_step(&mut self, step: Step) -> Checked {
        let member = self.some_member();
        let is_drawn = self.cluster.world.chance.once_in(2);
        match step {
            Step::Restart => {
                self.take_down(member);
                self.pause();
                self.bring_up(member);
            }
            Step::Down => self.take_down(member),
            Step::Up => {
                let away = Vec::from_iter(self.cluster.away.keys().copied());
                let one = away.get(self.within(away.len().max(1)));
                one.into_iter().for_each(|host| self.bring_up(*host));
            }
            Step::PowerCut => {
                self.cut_power();
                self.start_in_any_order();
            }
            Step::DriveFails => self.fail_drives(),
            Step::LastWriteRots => self.rot_last_write(member),
            Step::SectorWrite => self.write_sector_of_bad_block(member),
            Step::Move => self.move_pg()?,
            Step::ManyWrites => self.outgrow_log(),
            Step::Snapshot => self.give_task(usize::from(is_drawn), Task::Snapshot),
            Step::Scrub => {
                let prefix = if is_drawn { "pg deep-scrub" } else { "pg repair" };
                // It is refused while the primary is down.
                _ = self.try_command(json!({ "prefix": prefix, "pgid": self.pg().to_string() }))?;
            }
            Step::HoldRecovery => self.set_flags(if is_drawn { "osd set" } else { "osd unset" })?,
            Step::TooFull => self.set_backfillfull_ratio(is_drawn.then_some(0.001))?,
            Step::LinksBreak => self.cluster.world.break_all_links(),
            Step::Rescue => {
                let osd = self.within(self.cluster.osds.len()) as u32;
                let host = self.host_of(osd);
                self.take_down(host);
                self.cluster.crash(host);
                if !self.dead_drives.contains(&osd) {
                    rescue(self, osd)?;
                }
                self.bring_up(host);
            }
        }
        Ok(())
    }

    fn pg(&self) -> PgId {
        PgId { pool: self.probe.pool, seed: 0 }
    }

    fn within(&mut self, count: usize) -> usize {
        self.cluster.world.chance.within(0..count as u64) as usize
    }

    /// Mostly one of the OSDs that the map names for the PG.
    fn some_member(&mut self) -> ProcessId {
        let mapping = status::map(&self.cluster).map(|map| map.pg_to_up_acting(self.pg()));
        let named = mapping.iter().flat_map(|mapping| mapping.named_osds()).map(|osd| osd.0);
        let mut osds = Vec::from_iter(named);
        osds.push(self.within(self.cluster.osds.len()) as u32);
        let index = self.within(osds.len());
        self.host_of(osds[index])
    }

    /// Lets up to half a second pass, and mostly much less.
    fn pause(&mut self) {
        let micros = 1 << self.cluster.world.chance.within(7..20);
        self.run_for(Duration::from_micros(micros));
    }

    /// Has the client send batches, and mostly waits for their replies.
    fn run_batches(&mut self, count: u32) {
        self.set_load(Load::Batches(count));
        if self.cluster.world.chance.once_in(3) {
            return self.pause();
        }
        self.wait_for_client();
    }

    fn wait_for_client(&mut self) {
        self.wait(MOMENT, |trial| {
            let model = trial.oracle.model.borrow();
            matches!(model.load, Load::None | Load::Batches(0)) && model.waiting().is_empty()
        });
    }

    fn take_down(&mut self, host: ProcessId) {
        self.keep_down(host);
        match self.cluster.world.chance.once_in(2) {
            true => self.cluster.crash(host),
            false => self.stop(&[host]),
        }
    }

    fn keep_down(&mut self, host: ProcessId) {
        self.cluster.away.entry(host).or_insert(END_OF_WALK);
    }

    fn bring_up(&mut self, host: ProcessId) {
        self.cluster.away.retain(|away, until| *away != host || *until != END_OF_WALK);
        self.cluster.restart_some(1);
    }

    fn cut_power(&mut self) {
        for osd in 0..self.plan.osds {
            let host = self.host_of(osd);
            self.keep_down(host);
            self.cluster.crash(host);
        }
    }

    /// One OSD starts only after the others have had time to serve.
    fn start_in_any_order(&mut self) {
        let last = self.some_member();
        for osd in 0..self.plan.osds {
            if self.host_of(osd) != last {
                self.bring_up(self.host_of(osd));
            }
        }
        if self.cluster.world.chance.once_in(2) {
            self.set_load(Load::Batches(2));
            self.wait(4 * MOMENT, |trial| trial.oracle.model.borrow().load == Load::Batches(0));
            self.wait_for_client();
        }
        self.bring_up(last);
    }

    fn rot_last_write(&mut self, absent: ProcessId) {
        if self.cluster.world.chance.once_in(2) {
            self.take_down(absent);
        }
        self.set_load(Load::None);
        let object = self.within(2);
        self.give_task(object, Task::Replace);
        self.wait_for_client();
        if !self.oracle.model.borrow().waiting().is_empty() {
            return;
        }

        let has_rested = self.cluster.world.chance.once_in(2);
        if has_rested {
            self.wait(IDLE, |_| false);
        }
        self.cut_power();
        let osd = *self.cluster.world.chance.pick(&self.failing);
        let host = self.host_of(osd);
        let chance = &mut Chance::new(self.cluster.world.chance.word());
        let bytes = 0..*chance.pick(&[HEADER_BYTES, BLOCK_SIZE]);
        self.cluster.world.host(host).disk.rot_last_write(bytes, chance);
        self.observe();
        if !has_rested {
            // It looks like a torn write, so the write is undone unless another replica has it.
            self.oracle.on_writes_given_up(self.cluster.world.now(), osd);
        }
        self.start_in_any_order();
    }

    /// A block goes bad, another OSD goes down, and a sector of that block is written.
    fn write_sector_of_bad_block(&mut self, absent: ProcessId) {
        let host = self.some_failing_host();
        let chance = &mut Chance::new(self.cluster.world.chance.word());
        let object = chance.within(0..2) as usize;
        let block = self.within(self.drives.object_blocks[object]);
        let defect = *chance.pick(&[Defect::FlippedBit, Defect::FlippedBit, Defect::Unreadable]);

        let now = self.cluster.world.now();
        let disk = &mut self.cluster.world.host(host).disk;
        let address = Some(Address { object, block });
        let blocks = disk.blocks_of(Kind::Data);
        let hit = blocks.filter(|(_, data)| Address::named_by(data) == address);
        for offset in Vec::from_iter(hit.map(|(offset, _)| offset)) {
            disk.damage(now, offset, defect, chance);
        }
        self.observe();

        if absent != host {
            self.take_down(absent);
        }
        self.pause();
        let start = block * BLOCK_SIZE + self.within(8) * SECTOR;
        let sector = start..start + SECTOR;
        self.give_task(object, Task::Write(Vec::from([sector])));
        self.wait_for_client();
    }

    /// Gives the PG any OSDs, in any order.
    fn move_pg(&mut self) -> Checked {
        let mut left = Vec::from_iter(0..self.plan.osds);
        let mut ids = Vec::new();
        for _ in 0..self.plan.width() {
            ids.push(left.swap_remove(self.within(left.len())).to_string());
        }
        self.note(&format!("the PG is to move to {ids:?}"));
        self.has_upmap = true;
        self.command(
            json!({ "prefix": "osd pg-upmap", "pgid": self.pg().to_string(), "id": ids }),
        )?;
        Ok(())
    }

    /// Writes more than a shrunk log holds, so that an OSD which is away needs a backfill.
    fn outgrow_log(&mut self) {
        let object = self.within(2);
        if self.oracle.model.borrow().objects[object].is_nearly_known() {
            self.give_task(object, Task::Write(vec![0..BLOCK_SIZE; 10]));
            self.wait_for_client();
        }
    }

    fn set_flags(&mut self, prefix: &str) -> Checked {
        let is_set = prefix == "osd set";
        if std::mem::replace(&mut self.holds_recovery, is_set) != is_set {
            for key in ["nobackfill", "norecover"] {
                self.command(json!({ "prefix": prefix, "key": key }))?;
            }
        }
        Ok(())
    }

    /// `None` is the default.
    fn set_backfillfull_ratio(&mut self, ratio: Option<f64>) -> Checked {
        if std::mem::replace(&mut self.is_too_full, ratio.is_some()) != ratio.is_some() {
            let ratio = ratio.unwrap_or(0.9);
            self.cluster.world.note(self.probe.host, LogLevel::Info, &format!("ratio {ratio}"));
            self.command(json!({ "prefix": "osd set-backfillfull-ratio", "ratio": ratio }))?;
        }
        Ok(())
    }
}
