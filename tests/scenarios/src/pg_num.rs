//! A pool gets more placement groups, and fewer, while clients write to it and OSDs come and go.

use crate::acked::{Writer, read_back};
use crate::cluster::{Cluster, PATIENCE, Shell};
use crate::outcome::{Outcome, ms};
use anyhow::{Context, bail, ensure};
use harness::directory;
use std::time::{Duration, Instant};

/// Writes at a time: few, as all of them are read back one by one.
const DEPTH: u32 = 2;

pub fn run() -> anyhow::Result<Outcome> {
    let pools = ["--pool", "p1:3:8", "--pool", "small:2:1"];
    let args = ["--osds", "4", "--osd-size", "4GiB", "--shards", "4"];
    let (mut c, _) = Cluster::up(&directory("pg-num"), &[&args[..], &pools].concat())?;
    c.ok("ceph config set global mon_warn_on_pool_pg_num_not_power_of_two false")?;
    let writer = Writer::start(&c, "split", DEPTH)?;
    writer.goes_on(PATIENCE)?;
    fill_small(&c)?;

    c.prints("ceph osd pool set p1 pg_num 32 2>&1", &["pg_num to 32"])?;
    c.ok("ceph osd pool set small pg_num 16")?;
    wait_for(&c, "p1", "pg_num", 16)?;
    kill(&c, "osd.1")?;
    writer.goes_on(PATIENCE).context("osd.1 is gone")?;
    wait_for(&c, "p1", "pg_num", 32).context("osd.1 is gone")?;
    c.start()?;
    wait_for(&c, "p1", "pgp_num", 32)?;

    // One is away over the whole of a split, and over many maps.
    kill(&c, "osd.2")?;
    c.ok("ceph osd pool set p1 pg_num 64")?;
    wait_for(&c, "p1", "pg_num", 64).context("osd.2 is gone")?;
    writer.goes_on(PATIENCE).context("osd.2 is gone")?;
    c.start()?;
    for (pool, all) in [("p1", 64), ("small", 16)] {
        wait_for(&c, pool, "pgp_num", all)?;
    }
    writer.goes_on(PATIENCE)?;
    let pause = writer.slowest()?;
    drop(writer);
    c.wait_healthy()?;
    check_small(&c)?;
    let (objects, text) = read_back(&c, &["split".to_owned()])?;
    check_counts(&c, 64)?;
    let merged = merge(&mut c)?;

    // What is stored is whole without what was in memory.
    c.stop()?;
    c.start()?;
    c.wait_healthy()?;
    read_back(&c, &["split", "merge"].map(str::to_owned))?;
    check_small(&c)?;
    Ok(Outcome::Passed(format!(
        "8 to 64: {text}; the slowest write of {objects} took {}; back to 40: {}",
        ms(pause),
        ms(merged)
    )))
}

/// Both pools get fewer PGs, one of them with an exception to CRUSH. Returns the time of the slowest write.
fn merge(c: &mut Cluster) -> anyhow::Result<Duration> {
    c.fails("ceph osd pool set p1 pg_num 1", 95, "PGs of different store shards are not merged")?;
    let writer = Writer::start(c, "merge", DEPTH)?;
    c.ok("ceph osd set-require-min-compat-client luminous && ceph osd pg-upmap 1.3f 3 2 1")?;
    c.ok("ceph osd pool set p1 pg_num 40 && ceph osd pool set small pg_num 7")?;
    for (pool, wanted) in [("p1", 40), ("small", 7)] {
        wait_until(c, pool, "pg_num", |found| found == wanted)?;
    }
    writer.goes_on(PATIENCE).context("after merges")?;
    let pause = writer.slowest()?;
    drop(writer);
    c.wait_healthy()?;
    check_counts(c, 40)?;
    scrub(c)?;
    Ok(pause)
}

fn kill(c: &Cluster, name: &str) -> anyhow::Result<()> {
    let pids = c.pids()?;
    let (_, pid) = pids.iter().find(|(daemon, _)| daemon == name).context("it should run")?;
    c.kill(*pid, "KILL")
}

/// Waits until the pool has as many as it is to have.
fn wait_for(c: &Cluster, pool: &str, what: &str, wanted: u32) -> anyhow::Result<()> {
    wait_until(c, pool, what, |found| found >= wanted)
}

fn wait_until(
    c: &Cluster,
    pool: &str,
    what: &str,
    is_there: impl Fn(u32) -> bool,
) -> anyhow::Result<()> {
    let begin = Instant::now();
    loop {
        let text = c.ok(&format!("ceph osd pool get {pool} {what}"))?;
        let found: u32 = text.rsplit(' ').next().unwrap_or_default().parse()?;
        if is_there(found) {
            println!("{pool}: {what} {found} after {}", ms(begin.elapsed()));
            return Ok(());
        }
        if begin.elapsed() > PATIENCE {
            bail!("{pool}: {what} stays {found}:\n{}", c.last_words());
        }
        std::thread::sleep(Duration::from_millis(500));
    }
}

/// Objects of a pool that has fewer placement groups than its OSDs have store shards.
fn fill_small(c: &Cluster) -> anyhow::Result<()> {
    c.ok("for i in $(seq 40); do echo object $i | rados -p small put o$i - || exit 1; done")?;
    Ok(())
}

fn check_small(c: &Cluster) -> anyhow::Result<()> {
    c.ok("for i in $(seq 40); do [ \"$(rados -p small get o$i -)\" = \"object $i\" ] || exit 1; done")?;
    let listed = c.ok("rados -p small ls | sort -u | wc -l")?;
    ensure!(listed == "40", "{listed} of 40 objects are listed");
    Ok(())
}

/// The placement groups count all objects, each once.
fn check_counts(c: &Cluster, pgs: u32) -> anyhow::Result<()> {
    let listed = c.ok("rados -p p1 ls | sort -u | wc -l")?;
    let begin = Instant::now();
    let counted = "ceph pg dump -f json 2>/dev/null | python3 -c 'import json, sys
pgs = [pg for pg in json.load(sys.stdin)[\"pg_map\"][\"pg_stats\"] if pg[\"pgid\"].startswith(\"1.\")]
print(len(pgs), sum(pg[\"stat_sum\"][\"num_objects\"] for pg in pgs))'";
    loop {
        let text = c.ok(counted)?;
        if text == format!("{pgs} {listed}") {
            return Ok(());
        }
        ensure!(begin.elapsed() < PATIENCE, "{listed} objects, pg dump has {text}");
        std::thread::sleep(Duration::from_secs(1));
    }
}

/// No member lacks or has anything that others do not.
fn scrub(c: &Cluster) -> anyhow::Result<()> {
    let stamps = "ceph pg dump -f json 2>/dev/null | python3 -c 'import json, sys
print(min(pg[\"last_deep_scrub_stamp\"] for pg in json.load(sys.stdin)[\"pg_map\"][\"pg_stats\"]))'";
    let before = c.ok("date -u +%Y-%m-%dT%H:%M:%S")?;
    c.ok("for pool in p1 small; do ceph osd pool deep-scrub $pool || exit 1; done")?;
    let begin = Instant::now();
    while c.ok(stamps)? < before {
        ensure!(begin.elapsed() < PATIENCE, "scrubs do not end: {}", c.last_words());
        std::thread::sleep(Duration::from_secs(1));
    }
    c.wait_healthy().context("after deep scrubs")
}
