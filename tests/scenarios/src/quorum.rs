//! Three monitors: one dies, two die, one loses its store, one is all that is left, none is left.

pub mod cut;

use crate::cluster::{Cluster, PATIENCE, Shell, kermes, retry};
use crate::outcome::Outcome;
use crate::ports;
use anyhow::{Context, bail, ensure};
use harness::directory;
use std::io::Read;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// A client that changes maps all the time.
struct Changes(Child);

impl Changes {
    fn start(c: &Cluster) -> anyhow::Result<Self> {
        let script = std::env::current_dir()?.join("tests/scenarios/src/quorum/changes.py");
        let child = Command::new("/usr/bin/python3")
            .arg(script)
            .env("CEPH_CONF", c.dir.join("ceph.conf"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        Ok(Self(child))
    }

    /// Tells it to end, and returns what it says.
    fn end(mut self) -> anyhow::Result<String> {
        drop(self.0.stdin.take());
        let mut text = String::new();
        self.0.stdout.take().context("a pipe")?.read_to_string(&mut text)?;
        ensure!(self.0.wait()?.success(), "a change that was acknowledged is lost, or refused");
        Ok(text.trim().to_owned())
    }
}

impl Drop for Changes {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The monitor that leads.
fn leader(c: &Cluster) -> anyhow::Result<String> {
    c.ok("ceph quorum_status -f json | jq -r .quorum_leader_name")
}

fn kill(c: &Cluster, mon: &str) -> anyhow::Result<()> {
    let name = format!("mon.{mon}");
    let pid = c.pids()?.into_iter().find(|(n, _)| *n == name).with_context(|| name.clone())?.1;
    c.kill(pid, "KILL")
}

fn wait_for(c: &Cluster, quorum: &str) -> anyhow::Result<()> {
    let begin = Instant::now();
    loop {
        let found = c.ok("ceph quorum_status -f json | jq -r '.quorum_names | join(\",\")'")?;
        if found == quorum {
            return Ok(());
        }
        if begin.elapsed() > PATIENCE {
            bail!("the quorum is {found} and should be {quorum}:\n{}", c.last_words());
        }
        std::thread::sleep(Duration::from_millis(500));
    }
}

/// A cluster with one monitor gets two more.
fn grows() -> anyhow::Result<()> {
    let args = ["--pool", "p1:3:16", "--osd-size", "1GiB"];
    let (c, _) = Cluster::up(&directory("quorum-grows"), &args)?;
    let (second, third) = (ports::at(1), ports::at(2));
    for (name, port, quorum) in [("b", second, "a,b"), ("c", third, "a,b,c")] {
        let (dir, kermes) = (c.dir.join(format!("mon.{name}")), kermes());
        let (dir, kermes) = (dir.display(), kermes.display());
        let start = format!("{kermes} mon --name {name} --data {dir} --conf ceph.conf");
        c.ok(&format!("{kermes} mon join --name {name} --data {dir} --listen 127.0.0.1:{port}"))?;
        c.ok(&format!("setsid {start} > log/mon.{name}.log 2>&1 < /dev/null & sleep 0.1"))?;
        wait_for(&c, quorum)?;
    }
    // The first one is not needed any more.
    kill(&c, "a")?;
    let others = format!("--mon-host 127.0.0.1:{second},127.0.0.1:{third}");
    c.prints(&format!("ceph {others} osd pool create late 8 2>&1"), &["created"])?;
    Ok(())
}

/// All processes are killed and no monitor has a store: the OSDs have what a new one needs, also of a pool that was
/// made a moment ago.
fn none_is_left(c: &mut Cluster, port: u16) -> anyhow::Result<()> {
    let kermes = kermes();
    c.ok("ceph osd pool create last 8 && ceph osd pool application enable last rados")?;
    c.ok("rados -p last put o o")?;
    for (_, pid) in c.pids()? {
        c.kill(pid, "KILL")?;
    }
    c.ok("rm -r mon.*")?;
    let rebuild =
        format!("{} mon rebuild --data mon.a --listen 127.0.0.1:{port}", kermes.display());
    let keys = "--keyring ceph.client.admin.keyring osd.*/keyring";
    c.ok(&format!("{rebuild} {keys} --device osd.*/block"))?;
    c.start()?;
    for pool in ["p1", "last"] {
        c.ok(&format!("rados -p {pool} get o back && cmp o back"))?;
    }
    // The central configuration is lost, and perhaps what was changed in the last seconds.
    c.ok("ceph config set mon mon_data_avail_warn 2")?;
    c.ok("ceph osd pool application enable last rados")?;
    c.wait_healthy()
}

pub fn run() -> anyhow::Result<Outcome> {
    grows().context("a monitor and two more")?;
    let args = ["--mons", "3", "--pool", "p1:3:16", "--osd-size", "2GiB"];
    let (mut c, _) = Cluster::up(&directory("quorum"), &args)?;
    wait_for(&c, "a,b,c")?;

    let changes = Changes::start(&c)?;
    for _ in 0..3 {
        std::thread::sleep(Duration::from_secs(1));
        let victim = leader(&c)?;
        kill(&c, &victim)?;
        wait_for(
            &c,
            &["a", "b", "c"].into_iter().filter(|m| *m != victim).collect::<Vec<_>>().join(","),
        )?;
        retry(|| {
            c.prints("ceph health detail", &["1/3 mons down", &format!("mon.{victim} (rank")])
        })?;
        c.start()?;
        wait_for(&c, "a,b,c")?;
    }
    let said = changes.end().context("leaders were killed")?;
    println!("leaders killed three times: {said}");

    // Without a majority a monitor reports its state, but gives new clients no map, which might be stale.
    c.ok("head -c 100000 /dev/urandom > o && rados -p p1 put o o")?;
    kill(&c, "a")?;
    kill(&c, "b")?;
    // If mon.c leads, it does so until its lease ends.
    c.ok("timeout 120 sh -c 'until ceph ping mon.c | grep electing; do sleep 0.2; done'")?;
    let asked = c.run("timeout 5 rados lspools")?;
    ensure!(asked.status.code() == Some(124), "a minority serves a map");
    c.start()?;
    wait_for(&c, "a,b,c")?;

    // A monitor gets a new store from the others.
    kill(&c, "c")?;
    wait_for(&c, "a,b")?;
    let kermes = kermes();
    let kermes = kermes.display();
    c.ok("rm mon.c/store.redb")?;
    c.ok(&format!("{kermes} mon join --name c --data mon.c"))?;
    c.start()?;
    wait_for(&c, "a,b,c")?;

    // One leaves, and its process ends by itself.
    c.prints("ceph mon rm c 2>&1", &["removing mon.c", "there will be 2 monitors"])?;
    wait_for(&c, "a,b")?;
    c.eventually("! kill -0 $(cat pids/mon.c.pid)")?;
    c.ok("rm -r mon.c pids/mon.c.pid")?;

    // A majority is lost for good.
    kill(&c, "a")?;
    kill(&c, "b")?;
    c.ok("rm -r mon.b pids/mon.b.pid")?;
    c.ok(&format!("{kermes} mon alone --name a --data mon.a --others-are-lost"))?;
    c.start()?;
    wait_for(&c, "a")?;
    c.ok("ceph osd pool create late 8")?;
    c.ok("rados -p p1 get o back && cmp o back")?;
    c.wait_healthy()?;
    none_is_left(&mut c, ports::at(0)).context("no monitor is left")?;
    Ok(Outcome::Passed(said))
}
