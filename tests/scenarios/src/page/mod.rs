//! The monitor's web page in a real browser, beside what `ceph -s` says, and its metrics: as the example
//! for Prometheus, its alert rules and Ceph's dashboards take them.

mod browser;
mod dashboards;
mod http;

use crate::cluster::{Cluster, PATIENCE, Shell, wait_until};
use crate::outcome::Outcome;
use crate::ports;
use anyhow::{Context, ensure};
use browser::Browser;
use dashboards::{Prometheus, program};
use harness::directory;
use serde_json::Value;
use std::process::Command;
use std::time::Duration;

pub fn run() -> anyhow::Result<Outcome> {
    let rules = rules()?;
    let page_port = ports::at(ports::HTTP);
    let args = ["--osd-size", "4GiB", "--pool", "rbd:3:16"];
    let (c, _) = Cluster::up(
        &directory("page"),
        &[&args[..], &["--web-port", &page_port.to_string()]].concat(),
    )?;
    let prometheus =
        Prometheus::start(&program("prometheus"), &c.dir, page_port, ports::at(ports::SECOND))?;
    c.ok("ceph osd pool application enable rbd rbd")?;
    c.ok("rbd namespace create rbd/guests && rbd create -s 64M rbd/guests/busy && rbd create -s 1M idle")?;
    c.ok("ceph config set mon kermes_metrics_image_names rbd")?;
    c.ok("rados -p rbd bench 600 write -b 4096 -t 16 --max-objects 2000 --no-cleanup")?;
    image_rates(&c)?;
    let asked = ask_dashboards(&c, &prometheus)?;
    drop(prometheus);
    let browser = Browser::start(&c.dir.join("chromium"), ports::at(ports::SECOND + 1))?;
    browser.open(&format!("http://127.0.0.1:{page_port}/"))?;
    let noticed = page(&c, &browser)?;
    Ok(Outcome::Passed(format!("a dead OSD is on the page after {noticed:.1?}; {rules}; {asked}")))
}

/// `promtool` on the example configuration and the alert rules.
fn rules() -> anyhow::Result<String> {
    let promtool = program("promtool");
    for args in [["check", "config", "prometheus.yml"], ["test", "rules", "alerts.test.yml"]] {
        let output =
            Command::new(&promtool).args(args).current_dir("deploy/prometheus").output()?;
        ensure!(output.status.success(), "{args:?}: {}", crate::cluster::describe(&output));
    }
    Ok("alert rules fire as they should".into())
}

fn ask_dashboards(c: &Cluster, prometheus: &Prometheus) -> anyhow::Result<String> {
    // Two scrapes with reports of the reads make rates.
    for rate in ["ceph_osd_op_r_latency_count", "ceph_pool_rd"] {
        wait_until(rate, || {
            c.ok("rados -p rbd bench 1 rand -t 16")?;
            Ok(prometheus.ask(&format!("sum(rate({rate}[1m])) > 0"))? > 0)
        })?;
    }
    let host = c.ok("uname -n")?;
    dashboards::check(prometheus, &host)
}

/// How long it took until an OSD that was killed was on the page.
fn page(c: &Cluster, browser: &Browser) -> anyhow::Result<Duration> {
    browser.wait_for("All is well", PATIENCE)?;
    let status: Value = serde_json::from_str(&c.ok("ceph -s --format json")?)?;
    let (osds, pgs) = (&status["osdmap"], &status["pgmap"]);
    for wanted in [
        format!("cluster {}", status["fsid"].as_str().context("fsid")?),
        format!("{} of {} OSDs up", osds["num_up_osds"], osds["num_osds"]),
        format!("all {} placement groups clean", pgs["num_pgs"]),
        format!("in {} objects", pgs["num_objects"]),
    ] {
        browser.wait_for(&wanted, PATIENCE)?;
    }
    let rows = |id: &str| browser.value(&format!("document.querySelectorAll('#{id} tr').length"));
    // A root and a host above them.
    ensure!(rows("tree")? == 5 && rows("pools")? == pgs["num_pools"], "rows of OSDs and pools");
    let images = browser.value("document.getElementById('images').innerText")?.to_string();
    ensure!(
        images.contains("rbd/guests/busy") && images.contains("rbd/idle"),
        "the images are {images}"
    );
    wait_until("the largest images", || {
        let largest = browser.value("document.getElementById('largest').innerText")?;
        Ok(largest.as_str().is_some_and(|text| text.starts_with("rbd/guests/busy")))
    })?;
    let drawn =
        "[...document.querySelectorAll('path:not(.area)')].filter(p => p.getAttribute('d')).length";
    ensure!(browser.value(drawn)? == 6, "lines are missing from the graphs");
    let wide = "document.documentElement.scrollWidth > innerWidth";
    ensure!(browser.value(wide)? == false, "the page is wider than its window");
    let overflows = "[...document.querySelectorAll('.tables > section')].some(s => s.scrollWidth > s.clientWidth)";
    ensure!(browser.value(overflows)? == false, "a table is wider than its card");
    browser.wait_for("3 replicas", PATIENCE)?;
    let pids = c.pids()?;
    let pid = |name: &str| pids.iter().find(|(n, _)| n == name).map(|(_, pid)| *pid).context("pid");
    c.kill(pid("osd.2")?, "KILL")?;
    let noticed = browser.wait_for("2 of 3 OSDs up", PATIENCE)?;
    browser.wait_for("1 osds down", PATIENCE)?;
    c.kill(pid("mon.a")?, "KILL")?;
    browser.wait_for("The monitor does not respond", PATIENCE)?;
    Ok(noticed)
}

/// Debian's `rbd` shows the image that is written, by name and with the size of its writes, and not the other.
fn image_rates(c: &Cluster) -> anyhow::Result<()> {
    let line = "rbd bench --rbd-cache=false --io-type write --io-pattern rand --io-size 8K --io-total 1M \
                --rbd-io-scheduler=none rbd/guests/busy > /dev/null; \
                timeout 5 rbd perf image iostat rbd/guests --iterations 1 --format json | \
                jq -c 'map([.image, (.write_bytes / .write_ops / 1024 | round), .write_latency > 0])'";
    c.until(line, r#"[["busy",8,true]]"#)?;
    // iotop draws on a terminal, until it gets a q.
    let iotop = "rbd bench --io-type write --io-total 1M rbd/guests/busy > /dev/null; (sleep 4; echo q) | TERM=xterm \
                 timeout 20 script -qc 'stty cols 160 rows 20; rbd perf image iotop rbd/guests' /dev/null";
    c.until(iotop, "busy")?;
    Ok(())
}
