//! Fullness flags, quotas and MAX AVAIL, from what OSDs report.

use crate::world::World;
use maps::{osd_state, pool_flags};
use messenger::auth::Mode;
use messenger::messages::internal::{OsdStats, PgStat, Space, pg_state};
use messenger::messages::{ObjectStatSum, TypedMessage};
use serde_json::Value;
use std::time::Duration;
use types::{Epoch, OsdId, PgId, PoolId};

const GIB: u64 = 1 << 30;

struct Cluster {
    w: World,
    admin: usize,
    osd: usize,
    sequence: u64,
    uncopied_bytes: u64,
}

impl Cluster {
    /// One OSD of 100 GiB with the pool "p", and the pool "elsewhere", whose rule does not reach that OSD.
    fn new() -> Self {
        let mut w = World::new(1);
        let (admin, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
        crate::snaps::boot(&mut w, osd);
        let mut cluster = Self { w, admin, osd, sequence: 0, uncopied_bytes: 0 };
        for command in [
            r#"{"prefix":"osd crush create-or-move","id":0,"weight":1,"args":["root=default","host=h"]}"#,
            r#"{"prefix":"osd in","ids":["0"]}"#,
            r#"{"prefix":"osd pool create","pool":"p","pg_num":1}"#,
            r#"{"prefix":"osd crush add-bucket","name":"other","type":"root"}"#,
            r#"{"prefix":"osd crush rule create-replicated","name":"r","root":"other","type":"osd"}"#,
            r#"{"prefix":"osd pool create","pool":"elsewhere","pg_num":1,"pool_type":"replicated","rule":"r"}"#,
        ] {
            cluster.run(command);
        }
        cluster
    }

    fn run(&mut self, command: &str) -> String {
        let (result, output) = self.w.command(self.admin, command);
        assert_eq!(result, 0, "{command}: {output}");
        output
    }

    fn report(&mut self, used_gib: u64, state: u64, sum: ObjectStatSum) {
        self.sequence += 1;
        let pg = PgStat {
            pgid: PgId { pool: PoolId(1), seed: 0 },
            state,
            state_since_sec: 0,
            version: Default::default(),
            reported_epoch: self.w.epoch(),
            reported_sequence: self.sequence,
            last_clean_epoch: Epoch(1),
            interval_first: Epoch(1),
            log_entries: 0,
            up: vec![OsdId(0)],
            acting: vec![OsdId(0)],
            up_primary: Some(OsdId(0)),
            acting_primary: Some(OsdId(0)),
            sum,
            stored_bytes: 0,
            blocked_by: Vec::new(),
            uncounted: false,
            namespaces: Default::default(),
            scrubbed: Default::default(),
            purged: Default::default(),
        };
        let stats = OsdStats {
            osd: OsdId(0),
            epoch: self.w.epoch(),
            up_from: Epoch(2),
            sequence: self.sequence,
            space: Space {
                total: 100 * GIB,
                used: used_gib * GIB,
                available: (100 - used_gib) * GIB,
            },
            commit_latency_us: 0,
            apply_latency_us: 0,
            images: None,
            pgs: vec![pg],
            slow: Default::default(),
            fallbacks: Default::default(),
            lost_metadata: 0,
            uncopied_bytes: self.uncopied_bytes,
            compressed: Default::default(),
            done: Default::default(),
        };
        self.w.send(self.osd, stats.into_message(0));
        self.w.run();
        self.w.after(Duration::from_secs(2));
    }

    /// The fullness flags of both pools.
    fn flags(&self) -> [u64; 2] {
        let all = pool_flags::FULL | pool_flags::BACKFILLFULL | pool_flags::NEARFULL;
        let map = self.w.monitor().services().osd.map();
        [1, 2].map(|id| map.pools[&PoolId(id)].flags & all)
    }

    fn health(&mut self) -> String {
        self.run(r#"{"prefix":"health","detail":"detail"}"#)
    }
}

#[test]
fn an_osd_flags_only_its_own_pools_and_only_while_it_is_up() {
    let mut c = Cluster::new();
    for (used, flag) in [
        (84, 0),
        (86, pool_flags::NEARFULL),
        (91, pool_flags::BACKFILLFULL),
        (96, pool_flags::FULL),
    ] {
        c.report(used, pg_state::ACTIVE | pg_state::RECOVERY_TOOFULL, Default::default());
        assert_eq!(c.flags(), [flag, 0], "at {used}%");
    }
    let health = c.health();
    assert!(
        health.contains("[ERR] OSD_FULL") && health.contains("[ERR] PG_RECOVERY_FULL"),
        "{health}"
    );
    c.run(r#"{"prefix":"osd down","ids":["0"]}"#);
    c.w.after(Duration::from_secs(2));
    assert_ne!(c.w.monitor().services().osd.map().state[0] & osd_state::FULL, 0);
    assert_eq!(c.flags(), [0, 0]);
    assert!(!c.health().contains("OSD_FULL"));
}

#[test]
fn health_names_an_osd_while_it_is_up_and_lacks_the_space_to_copy_its_metadata() {
    const CHECK: &str = "[WRN] OSD_METADATA_ONE_COPY";
    let mut c = Cluster::new();
    for bytes in [0, 6 * GIB, 0, 6 * GIB] {
        c.uncopied_bytes = bytes;
        c.report(80, pg_state::ACTIVE, Default::default());
        let health = c.health();
        assert_eq!(health.contains(CHECK), bytes > 0, "{health}");
        assert_eq!(health.contains("osd.0 has one copy of 6 GiB"), bytes > 0, "{health}");
    }

    c.run(r#"{"prefix":"osd down","ids":["0"]}"#);
    c.w.after(Duration::from_secs(2));
    assert!(!c.health().contains(CHECK));
}

#[test]
fn omap_counts_as_stored_and_against_the_quota() {
    let mut c = Cluster::new();
    c.run(r#"{"prefix":"osd pool set-quota","pool":"p","field":"max_bytes","val":"1000"}"#);
    let sum = ObjectStatSum { num_bytes: 600, num_omap_bytes: 500, ..Default::default() };
    c.report(1, pg_state::ACTIVE, sum);
    assert_eq!(c.flags(), [pool_flags::FULL, 0]);
    let df = c.run(r#"{"prefix":"df","detail":"detail","format":"json"}"#);
    let df: Value = serde_json::from_str(&df).unwrap();
    let stats = &df["pools"][0]["stats"];
    assert_eq!(["stored", "stored_data", "stored_omap"].map(|name| &stats[name]), [1100, 600, 500]);
}
