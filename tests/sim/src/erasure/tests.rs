//! Worlds with an erasure-coded pool in which one chosen thing happens.

mod bad_blocks;
mod degraded;
mod losses;
mod moves;
mod pressure;
mod reads;
mod receipts;
mod scripted;
mod sessions;
mod space;

use super::*;
use crate::check::stores::{chunks_on, spoil_chunk};
use crate::cluster::POOL;
use crate::editor::{self, Editor, SharedEdits};
use crate::plan::plan_of;
use crate::scenario::check_stores;
use crate::workload::History;
use osd::backend::erasure::Tuning;
use serde_json::Value;
use types::Instant;
use types::node::LogLevel;

fn calm_plan(coding: Coding, osds: u32) -> Plan {
    let mut plan = Plan { osds, size: coding.m + 1, erasure: Some(coding), mons: 1, ..plan_of(1) };
    (plan.shards, plan.zoned_one_in, plan.miss_one_in) = (1, u64::MAX, 0);
    (plan.scrubs, plan.trims, plan.habits.read_errors) = (false, false, false);
    plan
}

/// A calm cluster in which the editor has worked for a while.
struct Edited {
    cluster: Cluster,
    report: SharedReport,
    edits: SharedEdits,
}

impl Edited {
    fn new(k: u32, m: u32, osds: u32) -> Self {
        Self::with(k, m, osds, |_| {})
    }

    /// `meanwhile` is called four times for each second that the editor works.
    fn with(k: u32, m: u32, osds: u32, mut meanwhile: impl FnMut(&mut Cluster)) -> Self {
        let tuning = Tuning {
            stripe_bytes: 16 << 10,
            fold_delay: Duration::from_millis(20),
            burst_bytes: 0,
        };
        let coding = Coding { k, m, tuning };
        let plan = calm_plan(coding, osds);
        let mut cluster = Cluster::new(1, LogLevel::Error, &plan, &[]);
        let report = cluster.add_operator(&plan);
        cluster.world.run_for(Duration::from_secs(3));
        let until = cluster.world.now() + Duration::from_secs(8);
        let edits = Editor::start(&mut cluster, &plan, until);
        while cluster.world.now() < until {
            meanwhile(&mut cluster);
            cluster.world.run_for(Duration::from_millis(250));
        }
        cluster.world.hosts.iter_mut().for_each(|host| host.slowness = 1);
        cluster.world.run_for(Duration::from_secs(2));
        let mut edited = Self { cluster, report, edits };
        edited.assert_intact();
        edited
    }

    fn order(&self, order: Value) {
        self.report.borrow_mut().orders.push_back(order);
    }

    fn wait_until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        let patience = self.cluster.world.now() + Duration::from_secs(60);
        self.cluster.world.run_for(Duration::from_secs(2));
        while !holds(self) {
            assert!(self.cluster.world.now() < patience, "{what}: {}", self.report.borrow().last);
            self.cluster.world.run_for(Duration::from_secs(1));
        }
    }

    fn wait_for_state(&mut self, state: &str) {
        self.wait_until(state, |edited| edited.report.borrow().last.contains(state));
    }

    /// Waits until all PGs are clean, and checks every byte and every chunk.
    fn assert_intact(&mut self) {
        self.wait_until("clean", |edited| edited.report.borrow().clean);
        let mut failures = Vec::new();
        editor::review(&self.edits, &mut self.cluster, "in a clean cluster", &mut failures);
        self.cluster.world.run_for(Duration::from_secs(2));
        check_stores(&self.cluster, 1, Some(&History::default()), &mut failures);
        assert!(failures.is_empty(), "{failures:#?}");
    }

    /// The positions of all chunks that an OSD has.
    fn positions_on(&self, osd: usize) -> Vec<u8> {
        let (_, disk) = self.cluster.disks_after_crash(1).swap_remove(osd);
        chunks_on(disk)
    }

    fn to_all_osds(prefix: &str) -> impl Iterator<Item = Value> {
        (0..4).map(move |osd| json!({ "prefix": prefix, "who": osd.to_string() }))
    }
}

/// The slow disk keeps chunks and log entries in flight while clients write and garbage is collected.
#[test]
fn at_every_moment_each_stripe_of_a_clean_pool_has_all_its_chunks() {
    Edited::with(2, 1, 3, |cluster| {
        cluster.world.weather.disk_delay = Duration::from_millis(10);
        cluster.world.host(cluster.osds[2].host).slowness = 30;
        let findings = stores::check_redundancy(cluster.disks_after_crash(1), 3);
        assert!(findings.is_empty(), "{findings:#?}");
    });
}

#[test]
fn with_fewer_than_k_chunks_objects_are_unfound_until_their_osds_return_as_strays() {
    // A stripe has four blocks, so the last of three data chunks would be empty.
    let mut edited = Edited::new(4, 1, 7);
    let map = map_of(&edited.cluster);
    let locator = types::ObjectLocator::new(map.pool_id(POOL).unwrap(), "");
    // These two positions have chunks and no log.
    let lost =
        map.pg_to_up_acting(map.object_to_pg(&locator, "edited0").unwrap()).up[2..4].to_vec();
    for osd in &lost {
        edited.cluster.crash(edited.cluster.osds[*osd as usize].host);
        edited.order(json!({ "prefix": "osd out", "ids": [osd.to_string()] }));
    }
    edited.wait_for_state("recovery_unfound");
    edited.edits.borrow_mut().is_review_wanted = true;
    edited.cluster.world.run_for(Duration::from_secs(5));
    let edits = edited.edits.clone();
    assert!(edits.borrow().is_review_wanted, "reads of unfound objects wait");
    assert_eq!(edits.borrow().anomalies, Vec::<String>::new());
    edited.cluster.restart_some(1);
    edited.wait_until("strays are empty", |e| {
        lost.iter().all(|osd| e.positions_on(*osd as usize).is_empty())
    });
    edited.cluster.world.run_for(Duration::from_secs(6));
    edited.assert_intact();
}

#[test]
fn a_deep_scrub_finds_a_chunk_with_wrong_bytes_and_a_repair_replaces_it() {
    let mut edited = Edited::new(2, 2, 4);
    let host = edited.cluster.osds[0].host;
    edited.cluster.crash(host);
    let disk = &mut edited.cluster.world.host(host).disk;
    *disk = spoil_chunk(disk.clone());
    edited.cluster.restart_some(1);
    edited.wait_until("clean", |edited| edited.report.borrow().clean);
    Edited::to_all_osds("osd deep-scrub").for_each(|order| edited.order(order));
    edited.wait_for_state("inconsistent");
    Edited::to_all_osds("osd repair").for_each(|order| edited.order(order));
    edited.assert_intact();

    edited.order(json!({ "prefix": "config set", "who": "mon", "name": "mon_allow_pool_delete", "value": "true" }));
    edited.order(json!({ "prefix": "osd pool rm", "pool": POOL, "pool2": POOL, "yes_i_really_really_mean_it": true }));
    edited.wait_until("no chunk is left", |e| (0..4).all(|osd| e.positions_on(osd).is_empty()));
}
