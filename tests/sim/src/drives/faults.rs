//! Injects the faults of a world with failing drives.

use super::Trial;
use super::contents::{Address, stamp_of};
use super::ledger::Ledger;
use super::model::{Load, Task};
use crate::chance::Chance;
use crate::disk::{Defect, Disk, Harm, Kind, Trap};
use crate::plan::DriveFault;
use crate::world::ProcessId;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use types::Instant;
use types::node::LogLevel;

const CHAOS: Duration = Duration::from_secs(15);
const ABSENCE: Duration = Duration::from_secs(2);

impl Trial<'_> {
    /// The drives of the first PG fail first, so that they matter even if it is the only one.
    pub(super) fn choose_failing_drives(&mut self) {
        let map = crate::erasure::map_of(&self.cluster);
        let mapping = map.pg_to_up_acting(types::PgId { pool: self.probe.pool, seed: 0 });
        let mut osds = Vec::from_iter(mapping.acting_osds().map(|osd| osd.0));
        let first = self.cluster.world.chance.within(0..osds.len() as u64);
        osds.rotate_left(first as usize);
        osds.extend((0..self.plan.osds).filter(|osd| mapping.acting_osds().all(|it| it.0 != *osd)));
        self.failing = osds[..self.drives.failing as usize].to_vec();

        for host in self.failing_hosts() {
            self.cluster.world.host(host).disk.keep_overwritten_blocks();
        }
    }

    pub(super) fn inject_faults(&mut self) {
        self.give_ballast(Task::Replace);
        self.set_load(Load::Mixed);
        self.cluster.world.weather = self.plan.weather.clone();
        let end = self.cluster.world.now() + CHAOS;
        let mut out = None;

        while self.cluster.world.now() < end {
            match self.cluster.world.chance.within(0..11) {
                0 | 1 => self.fail_drives(),
                2 => self.fail_mount(),
                3 | 4 => self.fail_recovery(),
                5 | 6 => self.fail_scrub(),
                7 if self.drives.moves_pgs => out = self.move_pgs(out),
                _ => self.plan.misfortune(&mut self.cluster, &self.report),
            }
            self.observe();
            let calm = self.cluster.world.chance.within(1..self.plan.calm_ms_max);
            self.wait(Duration::from_millis(calm), |_| false);
        }
        // The repairs of the last faults meet clients too.
        self.wait(2 * ABSENCE, |_| false);
        self.give_ballast(Task::Restore);
    }

    fn give_ballast(&mut self, task: Task) {
        let first = self.drives.object_blocks.len();
        (first..first + self.drives.ballast)
            .for_each(|object| self.give_task(object, task.clone()));
    }

    fn order_scrub(&mut self) {
        let chance = &mut self.cluster.world.chance;
        let prefix = *chance.pick(&["osd deep-scrub", "osd repair"]);
        let orders =
            (0..self.plan.osds).map(|osd| json!({ "prefix": prefix, "who": osd.to_string() }));
        // An order for an OSD that is down fails, and the operator would repeat it.
        let last = json!({ "prefix": "status" });
        self.report.borrow_mut().orders.push_back(orders.chain([last]).collect());
    }

    /// Marks the OSD that is out in, or else one out. Returns the one that is out then.
    fn move_pgs(&mut self, out: Option<u64>) -> Option<u64> {
        let osd = out.unwrap_or(self.cluster.world.chance.within(0..self.plan.osds.into()));
        let prefix = if out.is_some() { "osd in" } else { "osd out" };
        let order = json!({ "prefix": prefix, "ids": [osd.to_string()] });
        self.report.borrow_mut().orders.push_back(order);
        out.is_none().then_some(osd)
    }

    fn failing_hosts(&self) -> Vec<ProcessId> {
        self.failing.iter().map(|osd| self.host_of(*osd)).collect()
    }

    pub(super) fn some_failing_host(&mut self) -> ProcessId {
        let osd = *self.cluster.world.chance.pick(&self.failing);
        self.host_of(osd)
    }

    /// Drives fail and lose power, so that their traps meet a mount.
    fn fail_mount(&mut self) {
        self.fail_drives();
        self.failing_hosts().into_iter().for_each(|host| self.cluster.crash(host));
        self.cluster.restart_some(1);
    }

    /// Stops these OSDs in order, so that their PGs go on at once.
    pub(super) fn stop(&mut self, hosts: &[ProcessId]) {
        hosts.iter().for_each(|host| self.cluster.world.stop(*host));
        let end = self.cluster.world.now() + ABSENCE;
        while hosts.iter().any(|host| self.cluster.world.is_running(*host))
            && self.cluster.world.now() < end
        {
            self.run_for(super::STEP);
        }
    }

    pub(super) fn restart(&mut self, hosts: &[ProcessId]) {
        self.stop(hosts);
        self.cluster.restart_some(1);
    }

    /// Drives fail when a scrub begins, and the caches are empty.
    fn fail_scrub(&mut self) {
        self.set_load(Load::None);
        self.restart(&self.failing_hosts());
        self.step();
        self.wait(3 * ABSENCE, Self::is_settled);

        self.fail_drives();
        self.order_scrub();
        self.set_load(Load::Mixed);
        self.wait(ABSENCE, |_| false);
    }

    /// An OSD misses some writes, and drives fail when it returns. The client pauses, so that traps meet the recovery.
    fn fail_recovery(&mut self) {
        let away = self.cluster.world.chance.pick(&self.cluster.osds).host;
        if self.drives.aim.contains(&Kind::Data) {
            // In an erasure-coded pool only the newest blocks are replicated.
            self.set_load(Load::SmallWrites);
            self.wait(ABSENCE / 4, |_| false);
        }
        self.stop(&[away]);
        self.cluster.away.insert(away, Instant::NEVER);
        self.wait(ABSENCE / 2, |_| false);
        self.set_load(Load::None);
        self.wait(ABSENCE / 8, |_| false);

        // A primary that has restarted sends whole objects.
        if !self.cluster.world.chance.once_in(3) {
            self.restart(&self.failing_hosts());
            self.wait(ABSENCE / 8, |_| false);
        }
        self.fail_drives();
        self.cluster.away.remove(&away);
        self.step();
        self.wait(ABSENCE, |_| false);
        self.set_load(Load::Mixed);
    }

    /// One of the failing drives gets a fault, or all get the same.
    pub(super) fn fail_drives(&mut self) {
        let chance = &mut Chance::new(self.cluster.world.chance.word());
        let fault = *chance.pick(&self.drives.faults);
        let a_while = Duration::from_millis(*chance.pick(self.drives.whiles_ms));
        let osds = match chance.once_in(2) && fault != DriveFault::Dies {
            true => self.failing.clone(),
            false => vec![*chance.pick(&self.failing)],
        };
        osds.into_iter().for_each(|osd| self.fail_drive(osd, fault, a_while, chance));
        self.observe();
    }

    fn fail_drive(&mut self, id: u32, fault: DriveFault, a_while: Duration, chance: &mut Chance) {
        let now = self.cluster.world.now();
        let host = self.cluster.osds[id as usize].host;
        self.cluster.world.host(host).slowness = self.drives.slowness;
        let disk = &mut self.cluster.world.host(host).disk;

        let defect = match fault {
            DriveFault::BlockUnreadableForAWhile => Defect::UnreadableFor(a_while),
            DriveFault::BlockUnreadable => Defect::Unreadable,
            DriveFault::BlockUnwritable => Defect::Unwritable,
            DriveFault::FlippedBit => Defect::FlippedBit,
            DriveFault::LostWrite => Defect::LostWrite,
            DriveFault::MisdirectedWrite => Defect::MisdirectedWrite,
            DriveFault::AllUnreadableForAWhile => return disk.fail_all_reads(now, a_while),
            DriveFault::WritesFail => return disk.fail_write(chance.within(0..4) as u32),
            DriveFault::Dies => {
                self.oracle.ledger.on_harm(now, id, &Harm::of_whole_drive());
                self.cluster.world.note(host, LogLevel::Info, "its drive dies");
                self.cluster.crash(host);
                self.oracle.on_death(id);
                self.dead_drives.insert(id);
                return;
            }
        };

        if self.drives.aim.contains(&Kind::Data) {
            for offset in blocks_at_stake(disk, &self.oracle.ledger) {
                if chance.once_in(2) {
                    disk.damage(now, offset, defect, chance);
                }
            }
        }
        for _ in 0..chance.within(1..self.drives.blocks_max + 1) {
            let kind = *chance.pick(self.drives.aim);
            let copies = *chance.pick(self.drives.copies);
            if chance.once_in(2) {
                let offsets = Vec::from_iter(disk.blocks_of(kind).map(|(offset, _)| offset));
                if !offsets.is_empty() {
                    disk.damage_copies(now, *chance.pick(&offsets), defect, copies, chance);
                }
            } else {
                let spared_reads = *chance.pick(&[0, 0, 1, 3, 10, 40]);
                disk.set_trap(Trap { kind, defect, copies, spared_reads });
            }
        }
    }
}

/// The newest block of each object that an absent OSD has too, and that its recovery may replace there.
fn blocks_at_stake(disk: &Disk, ledger: &Ledger) -> Vec<u64> {
    let mut blocks = Vec::from_iter(disk.blocks_of(Kind::Data));
    blocks.sort_by_key(|(_, block)| stamp_of(block));

    let mut by_object = BTreeMap::new();
    for (offset, block) in blocks {
        let address = Address::named_by(block).filter(|at| ledger.is_in_outdated_copy(*at));
        by_object.extend(address.map(|at| (at.object, offset)));
    }
    by_object.into_values().collect()
}
