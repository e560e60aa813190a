//! One of three OSDs is gone: the others serve on, and fill it when it is back. So they do for one block.

use crate::acked::{Writer, read_back};
use crate::cluster::{Cluster, PATIENCE, Shell, kermes};
use crate::outcome::{Outcome, ms};
use crate::rot;
use anyhow::{Context, ensure};
use harness::directory;
use std::time::Duration;

/// How long it stays away.
const AWAY: Duration = Duration::from_secs(3);
/// Writes in flight. Everything that they write is read back four times, so a deeper queue makes the step much longer.
const DEPTH: u32 = 4;

/// Clients that watch an object hear of it while its primary, and one of them, die.
fn watched(c: &Cluster) -> anyhow::Result<String> {
    let (here, dir) = (std::env::current_dir()?, c.dir.display());
    let (kermes, script) = (kermes(), here.join("tests/scripts/objects/watch.py"));
    let text = c.ok(&format!(
        "/usr/bin/python3 {} --pool p1 --kill 'kill -9 $(cat {dir}/pids/osd.$OSD.pid)' \
         --start '{} dev up --dir {dir}' 2>&1",
        script.display(),
        kermes.display()
    ))?;
    c.wait_healthy()?;
    Ok(text.trim().replace('\n', "; "))
}

pub fn run() -> anyhow::Result<Outcome> {
    let args = ["--pool", "p1:3:32", "--osd-size", "2GiB"];
    let (mut c, _) = Cluster::up(&directory("failover"), &args)?;
    let mut written = Vec::new();
    let mut longest = Duration::ZERO;
    for victim in 0..3 {
        let name = format!("without-{victim}");
        let writer = Writer::start(&c, &name, DEPTH)?;
        writer.goes_on(PATIENCE)?;
        std::thread::sleep(Duration::from_secs(1));
        kill(&c, &[victim])?;
        // What was on its way may still be acknowledged: what comes later counts.
        writer.goes_on(PATIENCE)?;
        std::thread::sleep(AWAY);
        writer.goes_on(PATIENCE).with_context(|| format!("osd.{victim} is gone"))?;
        let pause = writer.slowest()?;
        longest = longest.max(pause);
        c.start()?;
        c.wait_healthy().with_context(|| format!("osd.{victim} is back"))?;
        drop(writer);
        written.push(name);
        let (_, text) = read_back(&c, &written[victim as usize..])?;
        println!("osd.{victim} killed: the slowest write took {}; {text}", ms(pause));
    }
    let name = "without-answers".to_owned();
    let writer = Writer::start(&c, &name, DEPTH)?;
    writer.goes_on(PATIENCE)?;
    std::thread::sleep(Duration::from_secs(1));
    signal(&c, &[1], "STOP")?;
    std::thread::sleep(Duration::from_secs(1));
    writer.goes_on(PATIENCE).context("osd.1 hangs")?;
    std::thread::sleep(AWAY);
    signal(&c, &[1], "CONT")?;
    c.wait_healthy().context("osd.1 answers again")?;
    println!("osd.1 hung: the slowest write took {}", ms(writer.slowest()?));
    drop(writer);
    written.push(name);
    println!("{}", watched(&c)?);
    // Each member has everything: alone it serves all of it.
    c.ok("ceph osd pool set p1 min_size 1")?;
    let mut objects = 0;
    for alone in 0..3 {
        let others: Vec<u32> = (0..3).filter(|osd| *osd != alone).collect();
        kill(&c, &others)?;
        let (count, text) =
            read_back(&c, &written).with_context(|| format!("osd.{alone} alone"))?;
        println!("osd.{alone} alone: {text}");
        ensure!(objects == 0 || count == objects, "{count} objects, before {objects}");
        objects = count;
        c.start()?;
        c.wait_healthy()?;
    }
    println!("{}", rot::run(&mut c)?);
    Ok(Outcome::Passed(format!(
        "{objects} acknowledged objects, on each OSD; the slowest write took {}",
        ms(longest)
    )))
}

fn kill(c: &Cluster, osds: &[u32]) -> anyhow::Result<()> {
    signal(c, osds, "KILL")
}

fn signal(c: &Cluster, osds: &[u32], signal: &str) -> anyhow::Result<()> {
    let names: Vec<String> = osds.iter().map(|osd| format!("osd.{osd}")).collect();
    let pids = c.pids()?;
    let victims: Vec<u32> =
        pids.iter().filter(|(name, _)| names.contains(name)).map(|(_, pid)| *pid).collect();
    ensure!(victims.len() == osds.len(), "{names:?} should run: {pids:?}");
    victims.iter().try_for_each(|pid| c.kill(*pid, signal))
}
