//! kill -9 of daemons while `rados bench` writes; what was acknowledged must read back.

use crate::acked::{Writer, read_back};
use crate::cluster::{Cluster, PATIENCE, describe, kermes};
use crate::outcome::{Outcome, ms};
use anyhow::{Context, ensure};
use harness::directory;
use std::time::Duration;

pub fn run(rounds: u32) -> anyhow::Result<Outcome> {
    let args = ["--pool", "p1:3:32", "--osd-size", "4GiB"];
    let (mut c, _) = Cluster::up(&directory("crash"), &args)?;
    let mut total = 0;
    for round in 0..rounds {
        let name = format!("r{round}");
        let writer = Writer::start(&c, &name, 32)?;
        let pids = c.pids()?;
        // The moments and victims differ per round: each OSD alone, the monitor, and all at once.
        std::thread::sleep(Duration::from_millis(900 + 370 * u64::from(round % 5)));
        let victims: Vec<_> = match round % 6 {
            5 => pids.clone(),
            4 => pids.iter().filter(|(n, _)| n.starts_with("osd")).cloned().collect(),
            3 => pids.iter().filter(|(n, _)| n.starts_with("mon")).cloned().collect(),
            n => pids.iter().filter(|(name, _)| *name == format!("osd.{n}")).cloned().collect(),
        };
        ensure!(!victims.is_empty(), "round {round} kills a daemon");
        for (_, pid) in &victims {
            c.kill(*pid, "KILL")?;
        }
        std::thread::sleep(Duration::from_millis(300));
        c.start()?;
        c.wait_healthy().with_context(|| format!("round {round}: {victims:?} killed"))?;
        // Writing goes on by itself: librados resends.
        let again = writer
            .goes_on(PATIENCE)
            .with_context(|| format!("round {round}, after {} came back", names(&victims)))?;
        std::thread::sleep(Duration::from_millis(1000));
        drop(writer);
        let (count, text) = read_back(&c, &[name])?;
        println!("round {round}: {} killed, writing {} after; {text}", names(&victims), ms(again));
        total += count;
    }
    // What the last power cut leaves is whole, down to the last checksum.
    for (_, pid) in c.pids()? {
        c.kill(pid, "KILL")?;
    }
    for osd in 0..3 {
        let device = c.dir.join(format!("osd.{osd}/block"));
        let output = std::process::Command::new(kermes())
            .args(["store", "fsck", "--deep", "--device"])
            .arg(&device)
            .output()?;
        ensure!(output.status.success(), "osd.{osd} after kill -9: {}", describe(&output));
        println!("osd.{osd} after kill -9: {}", String::from_utf8_lossy(&output.stdout).trim());
    }
    Ok(Outcome::Passed(format!("{rounds} rounds, {total} acknowledged objects, none lost")))
}

fn names(victims: &[(String, u32)]) -> String {
    victims.iter().map(|(n, _)| n.as_str()).collect::<Vec<_>>().join(" ")
}
