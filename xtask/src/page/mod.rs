//! The monitor's web page in a real browser, beside what `ceph -s` says, and its metrics: as the example
//! for Prometheus, its alert rules and Ceph's dashboards take them.

mod browser;
mod dashboards;
mod http;

use crate::acceptance::directory;
use crate::cluster::{Cluster, Shell, has};
use crate::steps::Outcome;
use anyhow::{Context, ensure};
use browser::Browser;
use dashboards::{Prometheus, program};
use serde_json::Value;
use std::process::Command;
use std::time::Duration;

const PORT: &str = "23100";
const PAGE_PORT: u16 = 23190;
const DRIVER_PORT: u16 = 23280;
const PROMETHEUS_PORT: u16 = 23290;

pub fn run() -> anyhow::Result<Outcome> {
    let programs = ["ceph", "rados", "chromium", "chromedriver"];
    if let Some(missing) = programs.iter().find(|name| !has(name)) {
        return Ok(Outcome::Skipped(format!("{missing} is not there")));
    }
    let rules = rules()?;
    let page_port = PAGE_PORT.to_string();
    let args = ["--port", PORT, "--osd-size", "4GiB", "--pool", "rbd:3:16"];
    let (c, _) =
        Cluster::up(&directory("page"), &[&args[..], &["--web-port", &page_port]].concat())?;
    let prometheus = program("prometheus")
        .map(|program| Prometheus::start(&program, &c.dir, PAGE_PORT, PROMETHEUS_PORT))
        .transpose()?;
    c.ok("ceph osd pool application enable rbd rbd")?;
    c.ok("rbd namespace create rbd/guests && rbd create -s 64M rbd/guests/busy && rbd create -s 1M idle")?;
    c.ok(
        "rados -p rbd bench 3 write -b 4096 -t 16 --no-cleanup && rados -p rbd bench 3 rand -t 16",
    )?;
    image_rates(&c)?;
    let asked = match &prometheus {
        Some(prometheus) => ask_dashboards(&c, prometheus)?,
        None => "dashboards not asked: prometheus is not there".into(),
    };
    drop(prometheus);
    let browser = Browser::start(&c.dir.join("chromium"), DRIVER_PORT)?;
    browser.open(&format!("http://127.0.0.1:{PAGE_PORT}/"))?;
    let noticed = page(&c, &browser)?;
    Ok(Outcome::Passed(format!("a dead OSD is on the page after {noticed:.1?}; {rules}; {asked}")))
}

/// `promtool` on the example configuration and the alert rules.
fn rules() -> anyhow::Result<String> {
    let Some(promtool) = program("promtool") else {
        return Ok("alert rules not checked: promtool is not there".into());
    };
    for args in [["check", "config", "prometheus.yml"], ["test", "rules", "alerts.test.yml"]] {
        let output =
            Command::new(&promtool).args(args).current_dir("deploy/prometheus").output()?;
        ensure!(output.status.success(), "{args:?}: {}", crate::cluster::describe(&output));
    }
    Ok("alert rules fire as they should".into())
}

fn ask_dashboards(c: &Cluster, prometheus: &Prometheus) -> anyhow::Result<String> {
    // Two scrapes with reports of the reads make rates.
    prometheus.wait_for("sum(rate(ceph_osd_op_r_latency_count[1m])) > 0")?;
    prometheus.wait_for("sum(rate(ceph_pool_rd[1m])) > 0")?;
    let host = c.ok("uname -n")?;
    let said = dashboards::check(prometheus, &host)?;
    Ok(said.unwrap_or_else(|| "dashboards not asked: ceph-grafana-dashboards is not there".into()))
}

/// How long it took until an OSD that was killed was on the page.
fn page(c: &Cluster, browser: &Browser) -> anyhow::Result<Duration> {
    let patience = Duration::from_secs(20);
    browser.wait_for("All is well", patience)?;
    let status: Value = serde_json::from_str(&c.ok("ceph -s --format json")?)?;
    let (osds, pgs) = (&status["osdmap"], &status["pgmap"]);
    for wanted in [
        format!("cluster {}", status["fsid"].as_str().context("fsid")?),
        format!("{} of {} OSDs up", osds["num_up_osds"], osds["num_osds"]),
        format!("all {} placement groups clean", pgs["num_pgs"]),
        format!("in {} objects", pgs["num_objects"]),
    ] {
        browser.wait_for(&wanted, patience)?;
    }
    let rows = |id: &str| browser.value(&format!("document.querySelectorAll('#{id} tr').length"));
    // A root and a host above them.
    ensure!(rows("tree")? == 5 && rows("pools")? == pgs["num_pools"], "rows of OSDs and pools");
    let images = browser.value("document.getElementById('images').innerText")?.to_string();
    ensure!(
        images.contains("rbd/guests/busy") && images.contains("rbd/idle"),
        "the images are {images}"
    );
    let drawn =
        "[...document.querySelectorAll('path:not(.area)')].filter(p => p.getAttribute('d')).length";
    ensure!(browser.value(drawn)? == 6, "lines are missing from the graphs");
    let wide = "document.documentElement.scrollWidth > innerWidth";
    ensure!(browser.value(wide)? == false, "the page is wider than its window");
    let pids = c.pids()?;
    let pid = |name: &str| pids.iter().find(|(n, _)| n == name).map(|(_, pid)| *pid).context("pid");
    c.kill(pid("osd.2")?, "KILL")?;
    let noticed = browser.wait_for("2 of 3 OSDs up", patience)?;
    browser.wait_for("1 osds down", patience)?;
    c.kill(pid("mon.a")?, "KILL")?;
    browser.wait_for("The monitor does not answer", patience)?;
    Ok(noticed)
}

/// Debian's `rbd` shows the image that is written, by name and with the size of its writes, and not the other.
fn image_rates(c: &Cluster) -> anyhow::Result<()> {
    let line = "rbd bench --rbd-cache=false --io-type write --io-pattern rand --io-size 8K --io-total 1M \
                --rbd-io-scheduler=none rbd/guests/busy > /dev/null; \
                timeout 2 rbd perf image iostat rbd/guests --iterations 1 --format json | \
                jq -c 'map([.image, (.write_bytes / .write_ops / 1024 | round), .write_latency > 0])'";
    c.until(40, line, r#"[["busy",8,true]]"#)?;
    // iotop draws on a terminal, until it gets a q.
    let iotop = "rbd bench --io-type write --io-total 1M rbd/guests/busy > /dev/null; (sleep 2; echo q) | TERM=xterm \
                 timeout 20 script -qc 'stty cols 160 rows 20; rbd perf image iotop rbd/guests' /dev/null";
    c.until(40, iotop, "busy")?;
    Ok(())
}
