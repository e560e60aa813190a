//! Clients of `kermes bench msgr` over RDMA, and what the kernel counts of a device.

use crate::cluster::describe;
use anyhow::{Context, bail, ensure};
use harness::msgr::Server;
use std::process::{Child, Command, Output};
use std::time::{Duration, Instant};

/// What the kernel counts of a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Held {
    pub queue_pairs: u64,
    pub regions: u64,
}

pub fn held(device: &str) -> anyhow::Result<Held> {
    let output = Command::new("rdma").args(["resource", "show", device]).output()?;
    ensure!(output.status.success(), "rdma resource: {}", describe(&output));
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let count = |name: &str| -> anyhow::Result<u64> {
        let mut from = text.split_whitespace().skip_while(|word| *word != name).skip(1);
        Ok(from.next().with_context(|| format!("no {name} in {text}"))?.parse()?)
    };
    Ok(Held { queue_pairs: count("qp")?, regions: count("mr")? })
}

/// What is held once it is `wanted`, or some time has passed: processes that were killed are taken
/// down by and by.
pub fn settled(device: &str, wanted: Held) -> anyhow::Result<Held> {
    let begin = Instant::now();
    loop {
        let now = held(device)?;
        if now == wanted || begin.elapsed() > Duration::from_secs(20) {
            return Ok(now);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

pub fn result_of(output: &Output) -> anyhow::Result<serde_json::Value> {
    ensure!(output.status.success(), "bench msgr client: {}", describe(output));
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// A client that ends by itself: messages that came back whole, all connections over RDMA.
pub fn verified(server: &Server, options: &[&str], more: &str) -> anyhow::Result<u64> {
    let found = run(server, options, more)?;
    Ok(found["messages"].as_u64().unwrap_or(0))
}

/// The same with messages that are large enough to be read into where they are wanted, not copied there.
pub fn straight(server: &Server, options: &[&str], more: &str) -> anyhow::Result<u64> {
    let found = run(server, options, more)?;
    let bytes = |name: &str| found[name].as_u64().with_context(|| format!("{more}: no {name}"));
    let (direct, copied) = (bytes("rdma_direct_bytes")?, bytes("rdma_copied_bytes")?);
    ensure!(direct > 4 * copied, "{more}: {direct} bytes read directly, {copied} copied");
    Ok(found["messages"].as_u64().unwrap_or(0))
}

fn run(server: &Server, options: &[&str], more: &str) -> anyhow::Result<serde_json::Value> {
    let words: Vec<&str> = more.split_whitespace().collect();
    let mut command = server.client(options);
    let output = command.args(["--verify"]).args(&words).output()?;
    let found = result_of(&output).with_context(|| more.to_owned())?;
    ensure!(found["messages"].as_u64() > Some(0), "{more}: nothing came back: {found}");
    ensure!(found["over_rdma"] == found["connections"], "{more}: not over RDMA: {found}");
    Ok(found)
}

/// Waits until a child has ended, at most `seconds`.
pub fn ends_within(child: Child, seconds: u64) -> anyhow::Result<Output> {
    let begin = Instant::now();
    let mut child = child;
    while child.try_wait()?.is_none() {
        if begin.elapsed() > Duration::from_secs(seconds) {
            child.kill()?;
            bail!("still there after {seconds} s: {}", describe(&child.wait_with_output()?));
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(child.wait_with_output()?)
}
