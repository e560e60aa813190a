//! Monitors on hosts of their own, of which the leader stops hearing the others.

use super::{leader, wait_for};
use crate::cluster::{Cluster, Shell, kermes};
use crate::outcome::{Outcome, ms};
use anyhow::{Context, ensure};
use harness::directory;
use harness::hosts::{Hosts, PUBLIC};
use std::time::Instant;

const NAMES: [&str; 3] = ["b", "c", "d"];

fn address(host: u32) -> String {
    format!("{}:3300", Hosts::address_of(PUBLIC, host))
}

/// The minority changes nothing and says why, the majority goes on, and all find together again.
pub fn run() -> anyhow::Result<Outcome> {
    let _hosts = match Hosts::new(3) {
        Ok(hosts) => hosts,
        Err(why) => return Ok(Outcome::Skipped(format!("no network namespaces: {why:#}"))),
    };
    let args = ["--osds", "1", "--osd-size", "1GiB", "--host", &Hosts::address()];
    let (c, _) = Cluster::up(&directory("quorum-cut"), &args)?;
    move_to_hosts(&c)?;
    let name = leader(&c)?;
    let alone = NAMES.iter().position(|other| *other == name).context("a leader")? as u32;
    let others = || (0..3).filter(move |host| *host != alone);
    Hosts::deafen(alone, PUBLIC, others())?;
    others().try_for_each(|host| Hosts::deafen(host, PUBLIC, [alone].into_iter()))?;
    let begin = Instant::now();
    // A client on a host reaches the monitors that this host does.
    let ceph = |host, seconds, words| {
        format!(
            "{} timeout {seconds} ceph -m {} {words}",
            Hosts::prefix(host).join(" "),
            address(host)
        )
    };
    c.ok(&ceph((alone + 1) % 3, 240, "osd set noout"))?;
    let took = begin.elapsed();
    let asked = c.run(&ceph(alone, 4, "osd set noscrub"))?;
    ensure!(!asked.status.success(), "a minority says that it has changed a map");
    c.until(&format!("grep -E 'leads|majority' log/mon.{name}.log | tail -1"), "majority")?;
    (0..3).try_for_each(Hosts::heal)?;
    c.until("timeout 10 ceph quorum_status -f json | jq -c .quorum_names", r#"["b","c","d"]"#)?;
    c.until(&ceph(alone, 10, "osd dump"), "noout")?;
    Ok(Outcome::Passed(format!("with the leader cut off, `ceph osd set` took {}", ms(took))))
}

/// Three monitors join, and the first one leaves.
fn move_to_hosts(c: &Cluster) -> anyhow::Result<()> {
    let mut quorum = "a".to_owned();
    for (host, name) in (0..).zip(NAMES) {
        let mon = format!("{} {} mon", Hosts::prefix(host).join(" "), kermes().display());
        let which = format!("--name {name} --data {}", c.dir.join(format!("mon.{name}")).display());
        c.ok(&format!("{mon} join {which} --listen {}", address(host)))?;
        c.ok(&format!("setsid {mon} {which} --conf ceph.conf > log/mon.{name}.log 2>&1 < /dev/null & sleep 0.1"))?;
        quorum = format!("{quorum},{name}");
        wait_for(c, &quorum)?;
    }
    let all = [0, 1, 2].map(address).join(",");
    c.ok(&format!("sed -i 's/mon.host *=.*/mon host = {all}/' ceph.conf && ceph mon rm a"))?;
    wait_for(c, &NAMES.join(","))
}
