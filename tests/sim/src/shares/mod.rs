//! Worlds that measure fair shares and limits in virtual time. The remainder of the seed by 3 chooses one:
//!
//! 0. The disks are the bottleneck. Weights hold within 5%, the lowest weight is served, and a light tenant hardly waits.
//! 1. Limits hold within 10% over ten seconds, while OSDs die, PGs move, split and merge, and monitors lose their quorum.
//!    Throttled appends are applied once and in order.
//! 2. A throttled image has more requests in flight than its connection's budget. It delays no other image on that
//!    connection, no lock waits behind it, and it causes no slow operation. In every other such world, two images
//!    with requests of different sizes divide their pool's bytes by their weights instead.

pub mod fleet;
pub(crate) mod streams;

use crate::cluster::{Cluster, HEAL_PATIENCE, Outcome, POOL};
use crate::faults::pool_set;
use crate::operator::SharedReport;
use crate::plan::{Plan, plan_of};
use crate::probe::Probe;
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{Completion, OpSpec, Request};
use serde_json::{Value, json};
use std::ops::RangeInclusive;
use std::time::Duration;
use streams::Pattern::{Appends, Locks, Sequential, Spread, Stats, WholeReads, Writes};
use streams::{BLOCK, Stream, Streams};
use types::enc::Encode;
use types::node::LogLevel;

const SECOND: Duration = Duration::from_secs(1);
/// Disks are slow, so that few requests saturate them.
const DISK_BYTES_PER_SECOND: u64 = 4 << 20;

pub(crate) type Checked<T = ()> = Result<T, String>;

pub(crate) struct Shares {
    pub cluster: Cluster,
    pub report: SharedReport,
    seed: u64,
    pub probe: Probe,
    pub streams: Streams,
    /// What precedes each figure in the log.
    pub subject: String,
    /// The figures that are outside their ranges.
    failures: Vec<String>,
}

/// What a stream did during a measurement.
#[derive(Debug, Clone, Copy)]
struct Rate {
    iops: f64,
    latency_ms: f64,
    p90_ms: f64,
    p99_ms: f64,
}

impl Rate {
    fn of(mut latencies: Vec<Duration>, span: Duration) -> Self {
        latencies.sort_unstable();
        let (count, ms) = (latencies.len(), |time: Duration| time.as_secs_f64() * 1e3);
        let part =
            |percent: usize| latencies.get(count * percent / 100).copied().map_or(f64::NAN, ms);
        Self {
            iops: count as f64 / span.as_secs_f64(),
            latency_ms: ms(latencies.iter().sum()) / count as f64,
            p90_ms: part(90),
            p99_ms: part(99),
        }
    }
}

impl std::fmt::Display for Rate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:.0} IOPS, p90 {:.2} ms, p99 {:.2} ms", self.iops, self.p90_ms, self.p99_ms)
    }
}

/// The plan of a world without faults.
pub(crate) fn plan(seed: u64) -> Plan {
    let mut plan = Plan { faults: Vec::new(), scrubs: false, trims: false, ..plan_of(seed) };
    (plan.habits.full, plan.miss_one_in, plan.cache_bytes) = (false, 0, 64 << 20);
    (plan.disk_bytes, plan.zoned_one_in, plan.shards) = (256 << 20, u64::MAX, 2);
    plan
}

pub fn run(seed: u64, log: LogLevel) -> Outcome {
    let mut plan = plan(seed);
    type Story = fn(&mut Shares) -> Checked;
    let story: Story;
    (story, plan.mons, plan.osds, plan.size, plan.cores_max) = match seed % 3 {
        0 if seed.is_multiple_of(2) => (Shares::weights as Story, 1, 1, 1, 1),
        0 => (Shares::weights as Story, 1, 3, 3, 1),
        1 => (Shares::limits as Story, 3, 4, 3, 2),
        _ if seed % 6 == 5 => (Shares::pool_limit as Story, 1, 3, 1, 1),
        _ => (Shares::neighbours as Story, 1, 1, 1, 2),
    };
    run_story(seed, log, &plan, story)
}

pub(crate) fn run_story(
    seed: u64,
    log: LogLevel,
    plan: &Plan,
    story: impl FnOnce(&mut Shares) -> Checked,
) -> Outcome {
    let mut cluster = Cluster::new(seed, log, plan, &[]);
    let report = cluster.add_operator(plan);
    cluster.run_until(HEAL_PATIENCE, |_| report.borrow().clean);
    let probe = match Probe::start(&mut cluster) {
        Ok(probe) => probe,
        Err(failure) => return cluster.outcome(seed, 0, vec![failure]),
    };
    let (streams, subject, failures) = Default::default();
    let mut shares = Shares { cluster, report, seed, probe, streams, subject, failures };
    let ended = story(&mut shares).and_then(|()| shares.finish());
    shares.failures.extend(ended.err());
    let answered = shares.streams.borrow().iter().map(|stream| stream.completed).sum();
    shares.cluster.outcome(seed, answered, shares.failures)
}

impl Shares {
    fn weights(&mut self) -> Checked {
        let depth = 100 * self.cluster.osds.len();
        self.start(vec![
            Stream::new("", "gold", Spread, 2 * depth),
            Stream::new("", "plain", Spread, depth),
            Stream::new("", "least", Spread, 4),
            Stream::new("", "light", Spread, 1).slow(),
        ])?;
        self.set("image", "gold", &["weight=200"])?;
        self.set("image", "least", &["weight=1"])?;
        for osd in &self.cluster.osds {
            self.cluster.world.host(osd.host).disk_bytes_per_second = Some(DISK_BYTES_PER_SECOND);
        }
        // A core takes about 20 latencies to find its window, and these disks are slow.
        let span = if self.cluster.osds.len() == 1 { 10 * SECOND } else { 30 * SECOND };
        self.resume(span);
        let [gold, plain, least, light] = self.measure(span, |_| Ok(()))?;
        self.expect("the ratio of weights 200 and 100", gold.iops / plain.iops, 1.9..=2.1);
        self.expect("the IOPS of weight 1", least.iops, plain.iops / 200.0..=plain.iops / 20.0);
        self.expect("the light tenant's latency", light.latency_ms, 0.0..=gold.latency_ms / 4.0);
        self.streams.borrow_mut().iter_mut().skip(1).for_each(|stream| stream.depth = 0);
        self.cluster.world.run_for(2 * SECOND);
        let [alone, ..] = self.measure::<4>(3 * SECOND, |_| Ok(()))?;
        let all = gold.iops + plain.iops + least.iops + light.iops;
        // It can exceed 1, because the lone tenant's writes queue for its few objects.
        self.expect("the total beside that of one tenant", all / alone.iops, 0.7..=f64::MAX);
        Ok(())
    }

    fn limits(&mut self) -> Checked {
        const SEQUENTIAL_IOPS: f64 = (1 << 20) as f64 / (4 * BLOCK) as f64;
        self.start(vec![
            Stream::new("", "random", Appends, 32),
            Stream::new("", "backup", Sequential, 2),
            Stream::new("team", "first", Stats, 16),
            Stream::new("team", "second", Stats, 1),
        ])?;
        self.set("image", "random", &["iops=100"])?;
        self.set("image", "backup", &["bps=1M"])?;
        self.set("namespace", "team", &["iops=200"])?;
        self.resume(5 * SECOND);
        let victim = *self.cluster.world.chance.pick(&[0, 1, 2, 3]);
        let crash_mons = |this: &mut Self, count: usize| {
            let (cluster, mons) = (&mut this.cluster, 0..3);
            let leads = |index: &usize| {
                let mon = cluster.world.node::<mon::Monitor>(cluster.mons[*index].host);
                mon.is_some_and(|mon| mon::exporter::leads(mon.services()))
            };
            let leader = mons.into_iter().find(leads).unwrap_or(0);
            (0..count).for_each(|n| cluster.crash(cluster.mons[(leader + n) % 3].host));
        };
        let events = [
            "nothing happens",
            "an OSD dies",
            "it returns",
            "it is marked out",
            "PGs split",
            "PGs merge",
            "the quorum is lost",
            "it is still lost",
        ];
        let part = [1..4, 4..6, 6..8, 0..1][(self.seed / 3 % 4) as usize].clone();
        for (index, event) in events.into_iter().enumerate().take(part.end).skip(part.start) {
            let [random, backup, first, second] = self.measure(10 * SECOND, |this| {
                match index {
                    1 => this.cluster.crash(this.cluster.osds[victim].host),
                    2 => this.cluster.restart_some(1),
                    3 => {
                        _ =
                            this.order(json!({ "prefix": "osd out", "ids": [victim.to_string()] }))?
                    }
                    4 => _ = this.order(pool_set("pg_num", 12))?,
                    5 => _ = this.order(pool_set("pg_num", 8))?,
                    6 => crash_mons(this, 2),
                    _ => {}
                }
                Ok(())
            })?;
            // Without a monitor each core keeps its last rate, and a stream waits for the cores that it has not visited since.
            let (least, most) = if index < 6 { ([0.9; 3], 1.1) } else { ([0.6, 0.3, 0.6], 1.2) };
            let team = first.iops + second.iops;
            let parts = [random.iops / 100.0, backup.iops / SEQUENTIAL_IOPS, team / 200.0];
            let names = ["IOPS", "bytes", "a namespace"];
            for ((name, part), least) in names.into_iter().zip(parts).zip(least) {
                self.expect(
                    &format!("{event}: the part of the limit on {name}"),
                    part,
                    least..=most,
                );
            }
            self.expect(&format!("{event}: the IOPS at depth 1"), second.iops, 5.0..=200.0);
        }
        self.cluster.restart_some(1);
        self.set("image", "random", &["iops=300"])?;
        self.cluster.world.run_for(2 * SECOND);
        let [random, ..] = self.measure::<4>(2 * SECOND, |_| Ok(()))?;
        self.expect("the IOPS under a new limit", random.iops, 270.0..=330.0);
        Ok(())
    }

    fn pool_limit(&mut self) -> Checked {
        // Weights hold on each core. The depths are equal, because a deeper queue waits on more cores.
        self.start(vec![
            Stream::new("", "database", Writes(4), 16),
            Stream::new("", "backup", Writes(256), 16),
        ])?;
        self.order(json!({ "prefix": "osd qos set", "scope": "pool", "spec": POOL, "settings": ["bps=5M"] }))?;
        self.set("image", "database", &["weight=300"])?;
        self.resume(5 * SECOND);
        // The backup completes only about one write per second.
        let [database, backup] = self.measure(80 * SECOND, |_| Ok(()))?;
        let [database, backup] =
            [4.0 * database.iops, 256.0 * backup.iops].map(|blocks| blocks / 256.0);
        self.expect("the MiB/s of the pool", database + backup, 4.5..=5.5);
        self.expect("the ratio of weights 300 and 100", database / backup, 2.0..=4.5);
        Ok(())
    }

    fn neighbours(&mut self) -> Checked {
        self.start(vec![
            Stream::new("", "flood", WholeReads, 5),
            Stream::new("", "flood", Stats, 800),
            Stream::new("", "flood", Locks, 1).slow(),
            Stream::new("", "other", Spread, 1).slow(),
        ])?;
        self.set("image", "flood", &["iops=20"])?;
        self.resume(2 * SECOND);
        let [reads, stats, locks, other] = self.measure(40 * SECOND, |_| Ok(()))?;
        self.expect("the IOPS of the throttled image", reads.iops + stats.iops, 18.0..=22.0);
        self.expect("the latency of its locks", locks.latency_ms, 0.0..=2.0);
        self.expect("the latency of its neighbour", other.latency_ms, 0.0..=2.0);
        let health = self.order(json!({ "prefix": "health", "format": "json" }))?;
        if !health["checks"]["SLOW_OPS"].is_null() {
            return Err(format!("throttled requests count as slow: {health}"));
        }
        let top = self.order(json!({ "prefix": "osd top", "format": "json" }))?;
        let row = top.as_array().and_then(|rows| rows.iter().find(|row| row["image"] == "flood"));
        let figure = |name: &str| row.and_then(|row| row[name].as_f64()).unwrap_or(0.0);
        self.expect("its reads in `osd top`", figure("reads_per_second"), 17.0..=23.0);
        self.expect("its wait there", figure("limit_wait_us") / figure("latency_us"), 0.99..=1.0);
        self.order(
            json!({ "prefix": "osd qos rm", "scope": "image", "spec": format!("{POOL}/flood") }),
        )
        .map(drop)
    }

    /// Makes the images, and keeps their streams for [`Self::connect`].
    pub fn start(&mut self, streams: Vec<Stream>) -> Checked {
        let entry = |stream: &Stream| {
            (Bytes::from(format!("id_{}", stream.image)), Bytes::from(stream.image.to_vec()))
        };
        let entries: Vec<_> = streams.iter().map(entry).collect();
        let spec =
            OpSpec::new(self.probe.pool, "", "rbd_directory", vec![Op::omap_set_vals(&entries)]);
        let objects = streams.iter().flat_map(|stream| stream.prefill(self.probe.pool));
        self.probe.run(&mut self.cluster, objects.chain([Request::Op(spec)]))?;
        self.streams = Streams::new(streams.into());
        Ok(())
    }

    /// Starts a client for each of `sizes`, which serves that many of the streams.
    pub fn connect(&mut self, sizes: &[usize]) {
        let mut first = 0;
        for size in sizes {
            streams::start(&mut self.cluster, self.probe.pool, &self.streams, first..first + size);
            first += size;
        }
    }

    /// Starts all streams on one client, and lets them reach their steady state.
    fn resume(&mut self, warm_up: Duration) {
        let count = self.streams.borrow().len();
        self.connect(&[count]);
        self.cluster.world.run_for(warm_up);
    }

    pub fn order(&mut self, order: Value) -> Checked<Value> {
        let (report, what) = (self.report.clone(), order.to_string());
        let count = report.borrow().done.len();
        report.borrow_mut().orders.push_back(order);
        match self.cluster.run_until(HEAL_PATIENCE, |_| report.borrow().done.len() > count) {
            true => Ok(serde_json::from_slice(&report.borrow().done[count].1).unwrap_or_default()),
            false => Err(format!("{what} fails: {}", report.borrow().last)),
        }
    }

    /// Sets a rule, which has to be in force within seconds.
    fn set(&mut self, scope: &str, name: &str, settings: &[&str]) -> Checked {
        let spec = format!("{POOL}/{name}");
        self.order(
            json!({ "prefix": "osd qos set", "scope": scope, "spec": spec, "settings": settings }),
        )?;
        let end = self.cluster.world.now() + 5 * SECOND;
        loop {
            let rules = self.order(json!({ "prefix": "osd qos ls", "format": "json" }))?;
            if rules.as_array().is_some_and(|all| all.iter().all(|rule| rule["in_force"] == true)) {
                return Ok(());
            }
            if self.cluster.world.now() > end {
                return Err(format!("a rule is not in force: {rules}"));
            }
        }
    }

    /// Runs the world for `span`, with `event` after its first tenth. Returns what each stream did.
    fn measure_all(
        &mut self,
        span: Duration,
        event: impl FnOnce(&mut Self) -> Checked,
    ) -> Checked<Vec<Rate>> {
        self.streams.borrow_mut().iter_mut().for_each(|stream| stream.latencies.clear());
        let end = self.cluster.world.now() + span;
        self.cluster.world.run_for(span / 10);
        event(self)?;
        self.cluster.world.run_until(end.max(self.cluster.world.now()));
        let rate = |stream: &Stream| Rate::of(stream.latencies.clone(), span);
        Ok(self.streams.borrow().iter().map(rate).collect())
    }

    fn measure<const N: usize>(
        &mut self,
        span: Duration,
        event: impl FnOnce(&mut Self) -> Checked,
    ) -> Checked<[Rate; N]> {
        let rates = self.measure_all(span, event)?;
        Ok(std::array::from_fn(|index| rates[index]))
    }

    fn note(&mut self, what: &str) -> String {
        let text = format!("measured: {}{what}", self.subject);
        self.cluster.world.note(self.cluster.mons[0].host, LogLevel::Info, &text);
        text
    }

    pub fn expect(&mut self, what: &str, found: f64, range: RangeInclusive<f64>) {
        let text = self.note(&format!("{what} is {found:.3}"));
        if !range.contains(&found) {
            self.failures.push(format!("{text}, and not within {range:?}"));
        }
    }

    /// Every request has to get a reply without an error, and every append has to be there once, in order.
    fn finish(&mut self) -> Checked {
        let streams = self.streams.clone();
        streams.borrow_mut().iter_mut().for_each(|stream| stream.depth = 0);
        let is_idle = || streams.borrow().iter().all(|stream| stream.in_flight == 0);
        if !self.cluster.run_until(HEAL_PATIENCE, |_| is_idle()) {
            return Err("requests have no reply".into());
        }
        let mut appended = Vec::new();
        for stream in streams.borrow_mut().iter_mut() {
            if !stream.errors.is_empty() {
                return Err(format!(
                    "requests of {} have failed: {:?}",
                    stream.image, stream.errors
                ));
            }
            appended.extend(std::mem::take(&mut stream.appended));
        }
        let read = |(name, _): &(String, _)| {
            Request::Op(OpSpec::new(self.probe.pool, "", name, vec![Op::read(0, 0)]))
        };
        let replies = self.probe.run(&mut self.cluster, appended.iter().map(read))?;
        for ((name, expected), reply) in appended.iter().zip(replies) {
            if !matches!(reply, Completion::Op(reply) if reply.output(0).to_bytes() == expected[..])
            {
                return Err(format!("the appends to {name} are not there once and in order"));
            }
        }
        Ok(())
    }
}
