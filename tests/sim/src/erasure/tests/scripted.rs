//! A calm cluster with an erasure-coded pool, whose client does what a test says.

use super::*;
use crate::probe::Probe;
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{Completion, OpSpec, Request};
use types::PgId;

pub const KIB: u64 = 1024;

pub struct Scripted {
    pub cluster: Cluster,
    pub report: SharedReport,
    pub probe: Probe,
    pub chance: Chance,
}

/// Stripes of 64 KiB that are folded only when the budget demands it.
pub fn patient() -> Tuning {
    Tuning { stripe_bytes: 64 << 10, fold_delay: Duration::from_secs(600), burst_bytes: 16 * KIB }
}

impl Scripted {
    pub fn new(coding: Coding, osds: u32, disk_bytes: u64) -> Self {
        let plan = Plan { disk_bytes, cache_bytes: 64 << 20, ..calm_plan(coding, osds) };
        let mut cluster = Cluster::new(1, LogLevel::Error, &plan, &[]);
        let report = cluster.add_operator(&plan);
        assert!(cluster.run_until(HEAL_PATIENCE, |_| report.borrow().clean));
        let probe = Probe::start(&mut cluster).unwrap();
        Self { cluster, report, probe, chance: Chance::new(1) }
    }

    pub fn data(&mut self, len: u64) -> Bytes {
        self.chance.seed().repeat(len as usize / 32).into()
    }

    pub fn spec(&self, name: &str, op: Op) -> OpSpec {
        OpSpec::new(self.probe.pool, "", name, vec![op])
    }

    /// The result and the output of each operation.
    pub fn run(&mut self, specs: Vec<OpSpec>) -> Vec<(i32, Bytes)> {
        let done = self.probe.run(&mut self.cluster, specs.into_iter().map(Request::Op)).unwrap();
        let outcome = |completion| match completion {
            Completion::Op(reply) if reply.result < 0 => (reply.result, Bytes::new()),
            Completion::Op(reply) => (0, reply.output(0).to_bytes()),
            other => panic!("{other:?}"),
        };
        done.into_iter().map(outcome).collect()
    }

    pub fn run_one(&mut self, name: &str, op: Op) -> (i32, Bytes) {
        self.run(vec![self.spec(name, op)]).remove(0)
    }

    /// Writes the objects "0", "1" and so on, and returns their data.
    pub fn write_objects(&mut self, count: usize, len: u64) -> Vec<Vec<u8>> {
        let all: Vec<Bytes> = (0..count).map(|_| self.data(len)).collect();
        let write = |(number, data): (usize, &Bytes)| {
            self.spec(&number.to_string(), Op::write_full(data.clone()))
        };
        let writes = all.iter().enumerate().map(write).collect();
        assert!(self.run(writes).iter().all(|(result, _)| *result == 0));
        all.into_iter().map(Vec::from).collect()
    }

    pub fn delete_objects(&mut self, count: usize) {
        let deletes =
            (0..count).map(|number| self.spec(&number.to_string(), Op::delete())).collect();
        assert!(
            self.run(deletes).iter().all(|(result, _)| [0, types::errno::ENOENT].contains(result))
        );
    }

    /// Gives a command to the monitor, and returns its output.
    pub fn order(&mut self, order: Value) -> Value {
        let (report, count) = (&self.report, self.report.borrow().done.len());
        report.borrow_mut().orders.push_back(order);
        let is_done = self.cluster.run_until(HEAL_PATIENCE, |_| report.borrow().done.len() > count);
        assert!(is_done, "{}", report.borrow().last);
        serde_json::from_slice(&report.borrow().done[count].1).unwrap_or_default()
    }

    /// Sets the nearfull, the backfillfull and the full ratio.
    pub fn set_ratios(&mut self, ratios: [f64; 3]) {
        for (name, ratio) in ["nearfull", "backfillfull", "full"].into_iter().zip(ratios) {
            self.order(json!({ "prefix": format!("osd set-{name}-ratio"), "ratio": ratio }));
        }
    }

    pub fn wait_until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        for _ in 0..40 {
            self.cluster.world.run_for(Duration::from_secs(2));
            if holds(self) {
                return;
            }
        }
        panic!("{what}: {}", self.report.borrow().last);
    }

    pub fn has_state(&self, state: &str) -> bool {
        self.report.borrow().last.contains(state)
    }

    /// The PG of an object, and the OSD of each position.
    pub fn locate(&self, name: &str) -> (PgId, Vec<i32>) {
        let map = map_of(&self.cluster);
        let pg = map.object_to_pg(&types::ObjectLocator::new(self.probe.pool, ""), name).unwrap();
        (pg, map.pg_to_up_acting(pg).up)
    }

    pub fn positions_on(&self, osd: usize) -> Vec<u8> {
        chunks_on(self.cluster.disks_after_crash(1).swap_remove(osd).1)
    }

    /// The bytes of object data in all stores.
    pub fn data_bytes(&self) -> u64 {
        self.cluster
            .disks_after_crash(1)
            .into_iter()
            .map(|(_, disk)| stores::data_bytes_on(disk))
            .sum()
    }

    pub fn assert_stores_agree(&mut self) {
        self.wait_until("clean", |this| this.report.borrow().clean);
        let mut failures = Vec::new();
        check_stores(&self.cluster, 1, Some(&History::default()), &mut failures);
        assert!(failures.is_empty(), "{failures:#?}");
    }
}
