//! What is measured, and what has to hold.

use super::{COPIES, Cluster, Work, WorkTime};
use maps::{Incremental, OsdMap};
use std::time::{Duration, Instant as Clock};
use types::node::LogLevel;
use types::{Epoch, OsdId};

/// Epochs that go by while an OSD is away: more than monitors keep.
const AWAY_EPOCHS: u32 = 700;
const RACK: u32 = super::OSDS_PER_RACK;

/// One thing that was measured.
#[derive(Debug, Clone)]
pub struct Figure {
    pub what: &'static str,
    pub found: f64,
    pub unit: &'static str,
    /// It holds up to this.
    pub most: Option<f64>,
}

impl Figure {
    pub fn holds(&self) -> bool {
        self.most.is_none_or(|most| self.found <= most)
    }
}
impl std::fmt::Display for Figure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:<70} {:>10.3} {}", self.what, self.found, self.unit)?;
        match self.most {
            Some(most) if self.holds() => write!(f, " (at most {most})"),
            Some(most) => write!(f, " TOO MUCH: at most {most}"),
            None => Ok(()),
        }
    }
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Time of one call, the least of several.
fn time_of(mut call: impl FnMut()) -> Duration {
    let once = |_| {
        let begin = Clock::now();
        call();
        begin.elapsed()
    };
    (0..5).map(once).min().unwrap_or_default()
}

/// Simulates a cluster of `osds` OSDs, with 100 PGs for each, and says what its maps cost. `tell` hears each
/// figure as soon as it is known.
pub fn run(
    osds: u32,
    work_time: WorkTime,
    log: LogLevel,
    mut tell: impl FnMut(&Figure),
) -> Vec<Figure> {
    let mut all = Vec::new();
    let mut say = |what, found, unit, most: Option<f64>| {
        let figure = Figure { what, found, unit, most };
        tell(&figure);
        all.push(figure);
    };
    let mut cluster = Cluster::new(osds, work_time, log);
    let map = cluster.map();
    let pgs: u32 = map.pools.values().map(|pool| pool.pg_num).sum();
    say("PGs", pgs as f64, "", None);
    say("the whole map", map.encode().len() as f64 / 1e6, "MB", Some(10.0));
    say("the whole map is encoded in", ms(time_of(|| drop(map.encode()))), "ms", None);
    say("an incremental of one OSD is read and applied in", apply_one(map), "ms", Some(0.1));

    (0..osds).for_each(|osd| cluster.start(osd, Epoch(1)));
    let Work { took, busy, epochs, .. } = cluster.measure(Duration::from_secs(120), |c| {
        c.is_up(0..osds) && c.known.borrow().epochs.iter().all(|e| *e == c.epoch())
    });
    say(
        "all OSDs boot at once: all know that all are up after",
        took.as_secs_f64(),
        "s",
        Some(30.0),
    );
    say("  epochs", epochs as f64, "", None);
    say("  work of the busiest monitor", busy.as_secs_f64(), "s", None);
    let known = cluster.known.borrow();
    let of_all = |epochs: u64| 100.0 * epochs as f64 / known.received as f64;
    say("  epochs that an OSD got from another one", of_all(known.relayed), "%", None);
    say("  epochs that it got again", of_all(known.repeated), "%", Some(20.0));
    drop(known);

    let partners = cluster.deal(0..RACK.min(osds / 2));
    let work = cluster.measure(Duration::from_secs(120), Cluster::knows_all_pgs);
    say("  the leader has the state of all PGs after", work.took.as_secs_f64(), "s", Some(60.0));
    say("  epochs meanwhile", work.epochs as f64, "", Some(0.0));
    cluster.measure(Duration::from_secs(5), |_| false);
    let work = cluster.measure(Duration::from_secs(10), |_| false);
    say(
        "nothing happens: work of the busiest monitor in a second",
        ms(work.busy) / 10.0,
        "ms",
        None,
    );
    say("  without a pause, at most", ms(work.longest), "ms", None);

    let (mut slowest, mut busy) = (Duration::ZERO, Duration::ZERO);
    for osd in 0..10 {
        let (epoch, received) = (cluster.epoch(), cluster.known.borrow().received);
        cluster.known.borrow_mut().to_confirm = Some(OsdId(osd));
        cluster.measure(Duration::from_secs(5), |c| c.known.borrow().to_confirm.is_none());
        let work = cluster.measure(Duration::from_secs(5), |c| c.epoch() > epoch);
        // Work passes in the world after what it has sent, and so partly after the commit.
        slowest = slowest.max(work.took + work.busy);
        busy += work.busy;
        let all_have_it = |c: &Cluster| c.known.borrow().received >= received + osds as u64;
        busy += cluster.measure(Duration::from_secs(5), all_have_it).busy;
    }
    say("the least change of the map is committed after, at most", ms(slowest), "ms", Some(100.0));
    say("  work until all OSDs have it", ms(busy) / 10.0, "ms", None);

    let term = cluster.term();
    let (rank, _) = cluster.leader().expect("changes were committed");
    cluster.world.crash(cluster.mons[rank]);
    let work = cluster.measure(Duration::from_secs(60), |c| c.term() > term);
    say("the leader dies: the next one commits after", ms(work.took), "ms", Some(1500.0));
    let work = cluster.measure(Duration::from_secs(120), Cluster::knows_all_pgs);
    say("  it has the state of all PGs after", work.took.as_secs_f64(), "s", Some(60.0));
    say("  epochs meanwhile", work.epochs as f64, "", Some(0.0));
    say("  leaders until then", cluster.term().saturating_sub(term) as f64, "", Some(1.0));
    say("  work without a pause, at most", ms(work.longest), "ms", None);

    let rack = 0..RACK.min(osds / 2);
    cluster.silence(rack.clone(), partners);
    let patience = Duration::from_secs(60);
    let work = cluster.measure(patience, |c| c.is_down(rack.clone()));
    say("a rack loses its power: all down after", work.took.as_secs_f64(), "s", Some(30.0));
    say("  epochs", work.epochs as f64, "", Some(20.0));
    say("  reports of failures", cluster.known.borrow().reports as f64, "", None);
    say("  work of the busiest monitor", work.busy.as_secs_f64(), "s", None);
    say("  without a pause, at most", ms(work.longest), "ms", None);

    let known = cluster.known.borrow();
    let repeated = 100.0 * known.repeated as f64 / known.received.max(1) as f64;
    say("epochs that an OSD got again", repeated, "%", Some(20.0));
    say("the largest incremental", known.largest as f64 / 1e3, "kB", None);
    drop(known);
    let (wholes, took) = come_back(work_time, log);
    say("an OSD was away for 700 epochs: up after", took.as_secs_f64(), "s", Some(5.0));
    say("  whole maps that it got", wholes as f64, "", Some(1.0));
    all
}

/// The least change: one OSD is known to have been alive.
fn apply_one(map: &OsdMap) -> f64 {
    let mut map = map.clone();
    let mut inc = Incremental::new(map.fsid, map.epoch.next(), map.modified);
    inc.new_up_thru.insert(OsdId(0), map.epoch);
    let once = time_of(|| {
        inc.epoch = map.epoch.next();
        let bytes = inc.encode();
        let read = Incremental::decode(&bytes).expect("it was just written");
        map.apply(&read).expect("it follows");
    });
    ms(once)
}

/// Incrementals that an OSD lacks are gone when it is back: it gets the newest map whole, once.
fn come_back(work_time: WorkTime, log: LogLevel) -> (u64, Duration) {
    let mut cluster = Cluster::new(2 * COPIES as u32, work_time, log);
    let osds = cluster.osds.len() as u32;
    let minute = Duration::from_secs(60);
    (1..osds).for_each(|osd| cluster.start(osd, Epoch(1)));
    cluster.measure(minute, |c| c.is_up(1..osds));
    for _ in 0..AWAY_EPOCHS {
        let epoch = cluster.epoch();
        cluster.known.borrow_mut().to_confirm = Some(OsdId(1));
        cluster.measure(minute, |c| c.epoch() > epoch);
    }
    let before = cluster.known.borrow().wholes;
    cluster.start(0, Epoch(2));
    let work = cluster.measure(minute, |c| c.is_up(0..osds));
    (cluster.known.borrow().wholes - before, work.took)
}
