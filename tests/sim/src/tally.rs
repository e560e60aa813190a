//! The check that a write runs exactly once. A client sends bursts of numbered writes that are not idempotent: each
//! appends its number to an object, or has an object class increment a counter. Nothing is overwritten, so one read
//! at the end shows every write that was lost, repeated or reordered.
//!
//! A write may fail with EIO only if the pool has meanwhile had as many other writes as a PG
//! remembers.

use crate::chance::Chance;
use crate::cluster::{Cluster, HEAL_PATIENCE, POOL};
use crate::faults::pool_set;
use crate::linear::Action;
use crate::operator::SharedReport;
use crate::plan::Plan;
use crate::probe::{Probe, names};
use crate::rare::Rare;
use crate::workload::SharedHistory;
use crate::world::{Direction, ProcessId, Stall};
use bytes::Bytes;
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::{ClientNode, Completion, OpReply, OpSpec, Request, RequestId};
use osd::pg::executed::WINDOW;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;
use types::PoolId;
use types::enc::{Decode, Encode, Reader};
use types::errno::{EIO, ENOENT};
use types::node::{Effect, Input, Node};
use types::time::{Instant, Now};

const OBJECTS: usize = 2;
/// The omap keys of an object that count class calls.
const COUNTERS: u8 = 16;
/// How long replies are held back before their connections are reset.
const HELD: Duration = Duration::from_secs(4);

type Fx = Vec<Effect<<ClientNode as Node>::Hop>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Append,
    Increment { counter: u8 },
}

#[derive(Debug, Clone, Copy)]
struct Write {
    kind: Kind,
    /// Otherwise it may have run once, or not at all.
    is_acknowledged: bool,
}

#[derive(Debug, Default)]
struct Findings {
    anomalies: Vec<String>,
    is_review_wanted: bool,
    objects_reviewed: usize,
    /// The length of a burst to the first object that the scenario wants.
    wanted_burst: Option<usize>,
    writes_in_flight: usize,
    /// When each write with a reply was in flight.
    lifetimes: Vec<Lifetime>,
    /// The same for those that have failed with EIO.
    failed: Vec<Lifetime>,
}

type Lifetime = RangeInclusive<Instant>;

/// The scenario's end of the client.
pub(crate) struct Tally {
    findings: Rc<RefCell<Findings>>,
    host: ProcessId,
}

impl Tally {
    /// Starts a client with up to `depth` writes in flight, which begins none after `until`.
    pub fn start(cluster: &mut Cluster, depth: u64, until: Instant) -> Self {
        let name = format!("tally.{}", cluster.clients.len());
        let mut chance = Chance::new(cluster.world.chance.word());
        let findings = Rc::<RefCell<Findings>>::default();
        let writer = Writer {
            client: cluster.new_client(&name, chance.seed()),
            name: name.clone(),
            chance,
            depth,
            until,
            findings: findings.clone(),
            writes: Default::default(),
            in_flight: BTreeMap::new(),
            next_step: Instant::ZERO,
        };
        let host = ProcessId(cluster.world.hosts.len() as u32);
        cluster.add_client_node(&name, writer);
        Self { findings, host }
    }

    /// Loses the replies to nearly as many writes as a PG remembers, and merges the PGs before those are resent. The
    /// other clients have to be silent, because their writes count too.
    pub fn resend_across_merge(&self, cluster: &mut Cluster, plan: &Plan, report: &SharedReport) {
        let osds = Vec::from_iter(cluster.osds.iter().map(|osd| osd.host));
        fill_all_pgs(cluster);
        // The first write opens the connection.
        self.begin_burst(cluster, 1);
        cluster.run_until(HEAL_PATIENCE, |_| self.findings.borrow().writes_in_flight == 0);
        osds.iter().for_each(|osd| cluster.world.hold(*osd, self.host, HELD));
        self.begin_burst(cluster, WINDOW.get() - 1);
        cluster.world.run_for(HELD / 2);
        cluster
            .world
            .cut
            .extend(osds.iter().flat_map(|osd| [(*osd, self.host), (self.host, *osd)]));
        let reset =
            Stall { duration: HELD, direction: Direction::Both, reset_after: Some(Duration::ZERO) };
        osds.iter().for_each(|osd| cluster.world.stall(self.host, *osd, reset));

        let pg_num = u32::from(plan.shards).max(plan.pg_num / 4);
        report.borrow_mut().pg_num = pg_num;
        report.borrow_mut().pg_num_changes = true;
        report.borrow_mut().orders.push_back(pool_set("pg_num", pg_num.into()));
        cluster.world.run_for(HELD);
        cluster.run_until(HEAL_PATIENCE, |_| report.borrow().whole);
        if report.borrow().clean {
            cluster.world.coverage.note(Rare::ResentAcrossMerge);
        }
        cluster.world.cut.clear();
        cluster.run_until(HEAL_PATIENCE, |_| self.findings.borrow().writes_in_flight == 0);
    }

    fn begin_burst(&self, cluster: &mut Cluster, writes: usize) {
        self.findings.borrow_mut().wanted_burst = Some(writes);
        cluster.run_until(HEAL_PATIENCE, |_| self.findings.borrow().wanted_burst.is_none());
    }
}

/// Gives each PG about as many older writes as it remembers.
fn fill_all_pgs(cluster: &mut Cluster) {
    let Ok(probe) = Probe::start(cluster) else { return };
    let create = |name: String| OpSpec::new(probe.pool, "", &name, vec![Op::create(false)]);
    let names = names("older").into_iter().cycle().take(12 * WINDOW.get());
    // Without these writes the world only checks less.
    _ = probe.run(cluster, names.map(create).map(Request::Op));
}

/// Has the clients compare their objects with the replies that they got, and judges their errors.
pub(crate) fn review(
    tallies: &[Tally],
    cluster: &mut Cluster,
    history: &SharedHistory,
    failures: &mut Vec<String>,
) {
    for Tally { findings, .. } in tallies {
        findings.borrow_mut().is_review_wanted = true;
        if !cluster.run_until(HEAL_PATIENCE, |_| findings.borrow().objects_reviewed == OBJECTS) {
            failures.push("requests of a tally have no reply".into());
        }
        failures.append(&mut findings.borrow_mut().anomalies);
    }

    let history = history.borrow();
    let writes =
        history.objects.values().flatten().filter(|o| !matches!(o.action, Action::Read(_)));
    let mut writes =
        Vec::from_iter(writes.map(|o| o.called..=o.returned.unwrap_or(Instant::NEVER)));
    writes.extend(tallies.iter().flat_map(|tally| tally.findings.borrow().lifetimes.clone()));

    for failed in tallies.iter().flat_map(|tally| tally.findings.borrow().failed.clone()) {
        let overlaps =
            |other: &&Lifetime| other.start() <= failed.end() && failed.start() <= other.end();
        let others = writes.iter().filter(overlaps).count() - 1;
        if others < WINDOW.get() {
            let seconds = failed.end().0 as f64 / 1e9;
            let remembered = WINDOW.get();
            failures.push(format!(
                "at {seconds:.3} s: a tally gets EIO after {others} other writes, and PGs remember {remembered}"
            ));
        }
    }
}

/// What a request in flight is for.
#[derive(Debug, Clone, Copy)]
enum Purpose {
    Write { object: usize, number: usize, began: Instant },
    Review { object: usize },
}

struct Writer {
    client: ClientNode,
    name: String,
    chance: Chance,
    depth: u64,
    until: Instant,
    findings: Rc<RefCell<Findings>>,
    /// The writes to each object, by number.
    writes: [Vec<Write>; OBJECTS],
    in_flight: BTreeMap<RequestId, Purpose>,
    next_step: Instant,
}

impl Writer {
    fn spec(&self, pool: PoolId, object: usize, ops: Vec<Op>) -> OpSpec {
        OpSpec::new(pool, "", &format!("{}.{object}", self.name), ops)
    }

    fn write_burst(&mut self, now: Now, pool: PoolId, fx: &mut Fx) {
        let object = self.chance.within(0..OBJECTS as u64) as usize;
        let depth = self.chance.within(1..self.depth + 1) as usize;
        self.write(now, pool, object, depth, fx);
    }

    /// Begins writes to an object until `depth` are in flight.
    fn write(&mut self, now: Now, pool: PoolId, object: usize, depth: usize, fx: &mut Fx) {
        while self.in_flight.len() < depth {
            let number = self.writes[object].len();
            let (kind, op) = if self.chance.once_in(3) {
                let counter = self.chance.within(0..COUNTERS.into()) as u8;
                let input = (key_of(counter), Bytes::from("1")).to_vec();
                (Kind::Increment { counter }, Op::call("numops", "add", &input))
            } else {
                (Kind::Append, Op::append((number as u64).to_vec().into()))
            };
            self.writes[object].push(Write { kind, is_acknowledged: false });
            let spec = OpSpec { flags: flag::WRITE, ..self.spec(pool, object, vec![op]) };
            let request = self.client.submit(now, Request::Op(spec), fx);
            self.in_flight.insert(request, Purpose::Write { object, number, began: now.mono });
            self.findings.borrow_mut().writes_in_flight += 1;
        }
    }

    fn review(&mut self, now: Now, pool: PoolId, fx: &mut Fx) {
        if !self.in_flight.is_empty() || !self.findings.borrow().is_review_wanted {
            return;
        }
        self.findings.borrow_mut().is_review_wanted = false;
        for object in 0..OBJECTS {
            let ops = vec![Op::read(0, 0), Op::omap_get_vals(b"", b"", COUNTERS.into())];
            let request = self.client.submit(now, Request::Op(self.spec(pool, object, ops)), fx);
            self.in_flight.insert(request, Purpose::Review { object });
        }
    }

    fn on_reply(
        &mut self,
        now: Now,
        purpose: Purpose,
        completion: &Completion,
    ) -> Result<(), String> {
        if let Purpose::Write { began, .. } = purpose {
            let mut findings = self.findings.borrow_mut();
            findings.writes_in_flight -= 1;
            findings.lifetimes.push(began..=now.mono);
        }

        let Completion::Op(reply) = completion else { return Err(format!("{completion:?}")) };
        match (purpose, reply.result) {
            (Purpose::Write { object, number, .. }, 0) => {
                self.writes[object][number].is_acknowledged = true;
                Ok(())
            }
            (Purpose::Write { began, .. }, EIO) => {
                self.findings.borrow_mut().failed.push(began..=now.mono);
                Ok(())
            }
            (Purpose::Write { .. }, result) => Err(format!("result {result}")),
            (Purpose::Review { object }, _) => {
                self.findings.borrow_mut().objects_reviewed += 1;
                Stored::of(reply)?.check(&self.writes[object])
            }
        }
    }
}

impl Node for Writer {
    type Hop = <ClientNode as Node>::Hop;

    fn handle(&mut self, now: Now, input: Input<Self::Hop>, fx: &mut Fx) {
        self.client.handle(now, input, fx);
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        self.client.end_of_turn(now, fx);
        for (request, completion) in Vec::from_iter(self.client.take_completions()) {
            let purpose = self.in_flight.remove(&request).expect("each request has a purpose");
            if let Err(anomaly) = self.on_reply(now, purpose, &completion) {
                let anomaly = format!("{}, {purpose:?}: {anomaly}", self.name);
                self.findings.borrow_mut().anomalies.push(anomaly);
            }
        }
        if now.mono >= self.next_step {
            self.next_step = now.mono + Duration::from_millis(self.chance.within(1..2_000));
            match self.client.map().and_then(|map| map.pool_id(POOL)) {
                Some(pool) if now.mono < self.until => self.write_burst(now, pool, fx),
                Some(pool) => {
                    let wanted = self.findings.borrow_mut().wanted_burst.take();
                    wanted.into_iter().for_each(|depth| self.write(now, pool, 0, depth, fx));
                    self.review(now, pool, fx)
                }
                None => {}
            }
        }
        self.client.end_of_turn(now, fx);
    }

    fn next_deadline(&self) -> Instant {
        self.client.next_deadline().min(self.next_step)
    }
}

fn key_of(counter: u8) -> Bytes {
    counter.to_string().into()
}

/// The contents of one object.
#[derive(Debug, Default)]
struct Stored {
    /// The numbers of the appends, in the order in which they ran.
    appended: Vec<usize>,
    counters: BTreeMap<Bytes, Bytes>,
}

impl Stored {
    fn of(reply: &OpReply) -> Result<Self, String> {
        match reply.result {
            ENOENT => return Ok(Self::default()),
            result @ ..0 => return Err(format!("result {result}")),
            _ => {}
        }
        let (data, omap) = (reply.output(0).to_bytes(), reply.output(1).to_bytes());
        let numbers = data.chunks(8).map(|record| u64::from_slice(record).map(|n| n as usize));
        Ok(Self {
            appended: numbers.collect::<Result<_, _>>().map_err(|e| format!("data: {e}"))?,
            counters: Reader::new(&omap).get().map_err(|e| format!("omap: {e}"))?,
        })
    }

    fn check(&self, writes: &[Write]) -> Result<(), String> {
        self.check_appends(writes)?;
        (0..COUNTERS).try_for_each(|counter| self.check_counter(counter, writes))
    }

    fn check_appends(&self, writes: &[Write]) -> Result<(), String> {
        let mut has_run = vec![false; writes.len()];
        let mut last = 0;
        for &number in &self.appended {
            if writes.get(number).is_none_or(|write| write.kind != Kind::Append) {
                return Err(format!("append {number} was never sent"));
            }
            if std::mem::replace(&mut has_run[number], true) {
                return Err(format!("append {number} ran twice, again after append {last}"));
            }
            if number < last {
                return Err(format!("append {number} ran after append {last}"));
            }
            last = number;
        }
        let is_lost = |(write, has_run): (&Write, bool)| {
            write.kind == Kind::Append && write.is_acknowledged && !has_run
        };
        let lost = writes.iter().zip(has_run).position(is_lost);
        lost.map_or(Ok(()), |number| Err(format!("append {number} is lost")))
    }

    fn check_counter(&self, counter: u8, writes: &[Write]) -> Result<(), String> {
        let calls = writes.iter().filter(|write| write.kind == Kind::Increment { counter });
        let possible = calls.clone().filter(|call| call.is_acknowledged).count()..=calls.count();
        let stored = self.counters.get(&key_of(counter));
        let text = stored.map_or("0".into(), |text| String::from_utf8_lossy(text));
        match text.parse() {
            Ok(count) if possible.contains(&count) => Ok(()),
            _ => Err(format!("counter {counter} is {text} after {possible:?} class calls")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_repeated_and_reordered_writes_are_noticed() {
        let append = Write { kind: Kind::Append, is_acknowledged: true };
        let refused = Write { is_acknowledged: false, ..append };
        let call = Write { kind: Kind::Increment { counter: 0 }, ..append };
        let check = |appended: &[usize], count: &'static str| {
            let counters = [(key_of(0), count.into())].into();
            let stored = Stored { appended: appended.into(), counters };
            stored.check(&[append, refused, append, call]).err().unwrap_or_default()
        };
        assert_eq!(check(&[0, 1, 2], "1"), "");
        assert_eq!(check(&[0, 2], "1"), "");
        assert_eq!(check(&[0], "1"), "append 2 is lost");
        assert_eq!(check(&[0, 2, 0], "1"), "append 0 ran twice, again after append 2");
        assert_eq!(check(&[0, 2, 1], "1"), "append 1 ran after append 2");
        assert_eq!(check(&[0, 2, 3], "1"), "append 3 was never sent");
        assert_eq!(check(&[0, 2], "0"), "counter 0 is 0 after 1..=1 class calls");
        assert_eq!(check(&[0, 2], "2"), "counter 0 is 2 after 1..=1 class calls");
    }
}
