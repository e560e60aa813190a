//! Real daemons under chaos: OSDs that die, hang, lose their disk or hear only some of the others, while clients go
//! on. What was acknowledged is there, what clients saw has one order, and the cluster heals by itself.

mod history;

use crate::acked::{Writer, read_back};
use crate::cluster::{Cluster, PATIENCE, Shell, kermes};
use crate::outcome::{Outcome, ms};
use anyhow::{Context, ensure};
use clap::Args;
use harness::directory;
use harness::faults::{Daemons, Fault};
use harness::hosts::{CLUSTER, Hosts, PUBLIC};
use history::Registers;
use sim::chance::Chance;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

/// Between two times at which everything has to be healthy again.
const ROUND: Duration = Duration::from_secs(25);
/// A replicated pool changes to the next of these in each round, under the client that checks linearizability.
const SCHEMES: [&str; 3] = ["primary-copy", "chain", "splay"];

#[derive(Debug, Args)]
pub struct ChaosArgs {
    /// How long, in minutes.
    #[arg(long, value_name = "N", default_value_t = 60.0)]
    minutes: f64,
    /// Begin with these faults; otherwise with others each time.
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Use a 4+2 pool on seven OSDs, and not three replicas on five.
    #[arg(long)]
    erasure: bool,
}

/// The pool under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pool {
    Replicated,
    ErasureCoded,
}

pub fn chaos(args: &ChaosArgs) -> anyhow::Result<Outcome> {
    let pool = if args.erasure { Pool::ErasureCoded } else { Pool::Replicated };
    run(pool, Duration::from_secs_f64(args.minutes * 60.0), args.seed)
}

pub fn run(pool: Pool, time: Duration, seed: Option<u64>) -> anyhow::Result<Outcome> {
    let seed = match seed {
        Some(seed) => seed,
        None => SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_secs(),
    };
    println!("seed {seed}");
    let (osds, spec) = match pool {
        Pool::Replicated => ("5", "p1:3:32"),
        Pool::ErasureCoded => ("7", "p1:4+2:16"),
    };
    let hosts = Hosts::new(osds.parse()?);
    let mut args = vec!["--mons", "3", "--osds", osds, "--osd-size", "4GiB", "--pool", spec];
    let address = Hosts::address();
    if hosts.is_ok() {
        args.extend(["--host", &address]);
    }
    let (c, _) = Cluster::up(&directory("chaos"), &args)?;
    if pool == Pool::ErasureCoded {
        // Clients go on while two OSDs are down.
        c.ok("ceph osd pool set p1 min_size 4")?;
    }
    let daemons = Daemons::new(&c, hosts.is_ok())?;
    c.wait_healthy().context("OSDs on hosts of their own")?;
    if hosts.is_ok() {
        each_network_is_watched(&daemons)?;
    }
    let registers = Registers::start(&c)?;
    let (begin, mut chance) = (Instant::now(), Chance::new(seed));
    let (mut rounds, mut objects, mut slowest) = (0, 0, Duration::ZERO);
    while rounds < SCHEMES.len() || begin.elapsed() < time {
        if pool == Pool::Replicated {
            let scheme = SCHEMES[rounds % SCHEMES.len()];
            c.ok(&format!("ceph osd pool set p1 replication {scheme}"))?;
            println!("round {rounds}: {scheme}");
        }
        let name = format!("round-{rounds}");
        let writer = Writer::start(&c, &name, 2)?;
        let loads =
            LOADS.iter().map(|line| Load::start(&c, line)).collect::<Result<Vec<_>, _>>()?;
        one_round(&daemons, &mut chance, hosts.is_ok())
            .with_context(|| format!("round {rounds} of seed {seed}:\n{}", c.last_words()))?;
        let healing = Instant::now();
        c.wait_healthy().with_context(|| format!("round {rounds} of seed {seed}"))?;
        loads.into_iter().try_for_each(Load::end)?;
        slowest = slowest.max(writer.slowest()?);
        drop(writer);
        let (count, text) = read_back(&c, &[name])?;
        println!("round {rounds}: healthy after {}; {text}", ms(healing.elapsed()));
        objects += count;
        rounds += 1;
    }
    let operations = registers.end()?;
    scrub(&c)?;
    if let Err(why) = &hosts {
        return Ok(Outcome::Skipped(format!("only faults of processes ran, and passed: {why:#}")));
    }
    Ok(Outcome::Passed(format!(
        "{rounds} rounds: {objects} acknowledged objects, none lost; {operations} operations in one order; the \
         slowest write took {}; deep scrub clean",
        ms(slowest)
    )))
}

/// An OSD that has lost one of its networks is marked down, and stays down until it has it again.
fn each_network_is_watched(daemons: &Daemons<'_>) -> anyhow::Result<()> {
    let c = daemons.cluster;
    for (osd, network) in [(0, CLUSTER), (1, PUBLIC)] {
        let (fault, line) = (Fault::Deaf(osd, network), format!("ceph osd dump | grep ^osd.{osd}"));
        c.until(&line, &Hosts::address_of(CLUSTER, osd))?;
        daemons.begin(&fault)?;
        let took = c.until(&line, " down ").with_context(|| fault.to_string())?;
        std::thread::sleep(Duration::from_secs(3));
        c.prints(&line, &[" down "])?;
        c.until("ceph osd stat", &format!("{} up", daemons.osd_count() - 1))?;
        daemons.end(&fault)?;
        c.wait_healthy()?;
        println!("{fault}: down after {}", ms(took));
    }
    Ok(())
}

/// Faults begin and end; in the end none is left.
fn one_round(daemons: &Daemons<'_>, chance: &mut Chance, with_hosts: bool) -> anyhow::Result<()> {
    let begin = Instant::now();
    let mut under_way: Vec<(Fault, Instant)> = Vec::new();
    // A disk may only be lost while all others have everything.
    let mut is_whole = true;
    while begin.elapsed() < ROUND {
        let fault = choose(daemons, chance, with_hosts, is_whole)?;
        is_whole = false;
        let taken = |osd: &u32| under_way.iter().any(|(other, _)| other.osds().contains(osd));
        if under_way.len() < 2 && !fault.osds().iter().any(taken) && may_begin(&fault, &under_way) {
            println!("  {:>4.1} s: {fault}", begin.elapsed().as_secs_f32());
            daemons.begin(&fault).with_context(|| fault.to_string())?;
            let lasts = Duration::from_millis(chance.within(500..9000));
            under_way.push((fault, Instant::now() + lasts));
        }
        std::thread::sleep(Duration::from_millis(chance.within(200..3000)));
        let now = Instant::now();
        for (fault, _) in under_way.extract_if(.., |(_, until)| *until <= now) {
            daemons.end(&fault).with_context(|| format!("the end of: {fault}"))?;
        }
    }
    under_way.iter().try_for_each(|(fault, _)| daemons.end(fault))
}

/// One monitor of three at a time.
fn may_begin(fault: &Fault, under_way: &[(Fault, Instant)]) -> bool {
    let is_monitor = |fault: &Fault| matches!(fault, Fault::LeaderKilled(_));
    !is_monitor(fault) || !under_way.iter().any(|(other, _)| is_monitor(other))
}

fn choose(
    daemons: &Daemons<'_>,
    chance: &mut Chance,
    with_hosts: bool,
    is_whole: bool,
) -> anyhow::Result<Fault> {
    let count = daemons.osd_count();
    let osd = chance.within(0..count.into()) as u32;
    let other = (osd + 1 + chance.within(0..u64::from(count) - 1) as u32) % count;
    Ok(match chance.within(0..if with_hosts { 13 } else { 8 }) {
        0 | 1 => Fault::Killed(vec![osd]),
        2 => Fault::Killed(vec![osd, other]),
        3 => Fault::Killed((0..count).collect()),
        4 => Fault::Hung(osd),
        5 => Fault::Out(osd),
        6 => Fault::LeaderKilled(daemons.leader()?),
        7 if is_whole => Fault::DiskLost(osd),
        7 => Fault::Killed(vec![osd]),
        10 => Fault::Deaf(osd, if chance.once_in(2) { PUBLIC } else { CLUSTER }),
        8 | 9 => Fault::CutOff(osd),
        _ => Fault::OneWay(osd, other),
    })
}

/// Clients that run for `$TIME` seconds of each round. The first compares each byte that it reads.
const LOADS: [&str; 2] = [
    "$KERMES bench rados --pool p1 --settle 0 --workload mixed --verify --objects 16 --depth 8 --seconds $TIME",
    "rados -p p1 bench $TIME write -b 4096 -O 1048576 -t 2",
];

struct Load(Child, &'static str);

impl Load {
    fn start(c: &Cluster, line: &'static str) -> anyhow::Result<Self> {
        let log =
            std::fs::File::options().create(true).append(true).open(c.dir.join("log/load"))?;
        let child = Command::new("sh")
            .args(["-c", &format!("exec {line}")])
            .env("TIME", (ROUND.as_secs() - 5).to_string())
            .env("KERMES", kermes())
            .env("CEPH_CONF", c.dir.join("ceph.conf"))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        Ok(Self(child, line))
    }

    fn end(mut self) -> anyhow::Result<()> {
        ensure!(self.0.wait()?.success(), "`{}` failed: see log/load", self.1);
        Ok(())
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// No member lacks or has anything that others do not.
fn scrub(c: &Cluster) -> anyhow::Result<()> {
    let oldest = "ceph pg dump -f json 2>/dev/null | \
                  jq -r '[.pg_map.pg_stats[].last_deep_scrub_stamp] | min'";
    let before = c.ok("date -u +%Y-%m-%dT%H:%M:%S")?;
    c.ok("ceph osd pool deep-scrub p1")?;
    let begin = Instant::now();
    while c.ok(oldest)? < before {
        let is_late = begin.elapsed() > PATIENCE;
        ensure!(!is_late, "scrubs do not end: {}", c.last_words());
        std::thread::sleep(Duration::from_secs(1));
    }
    c.wait_healthy().context("after deep scrubs")
}
