//! The package as people use it: three hosts, the manual's commands as they stand there, an upgrade under
//! load, a power cut, and its removal.

mod hosts;

use crate::outcome::Outcome;
use anyhow::{Context, bail, ensure};
use harness::directory;
use hosts::{Host, Hosts};
use std::io::Read;
use std::process::Child;
use std::time::{Duration, Instant};

const MANUAL: &str = "docs/install.md";
const PATIENCE: Duration = Duration::from_secs(90);
const PROXMOX: &str = include_str!("proxmox.py");
/// Writes objects until it is told to end, then reads all of them. Each command has to succeed.
const WRITER: &str = "
    rm -f end; n=0
    while [ ! -e end ]; do
      n=$((n + 1)); echo object $n | rados -p rbd put o$n -
    done
    for i in $(seq $n); do [ \"$(rados -p rbd get o$i -)\" = \"object $i\" ]; done
    echo $n";

/// Commands of the manual, and the hosts on which they are typed.
struct Block {
    hosts: Vec<String>,
    script: String,
}

/// Blocks that begin with "```sh" and names of hosts.
fn blocks(text: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let Some(names) = line.strip_prefix("```sh ") else { continue };
        let hosts = names.split(' ').map(str::to_owned).collect();
        let script: Vec<_> = lines.by_ref().take_while(|line| *line != "```").collect();
        blocks.push(Block { hosts, script: script.join("\n") });
    }
    blocks
}

pub fn run() -> anyhow::Result<Outcome> {
    if let Some(why) = hosts::missing() {
        return Ok(Outcome::Skipped(why));
    }
    if !crate::cluster::has("rbd") {
        return Ok(Outcome::Skipped("rbd (Debian's ceph-common) is not there".into()));
    }
    crate::program::build_dist()?;
    let old = packaging::make(env!("CARGO_PKG_VERSION"))?;
    let mut hosts = Hosts::up(&directory("package"), 3)?;
    for host in &hosts.all {
        std::fs::copy(&old, host.root.join("root").join(old.file_name().context("a name")?))?;
    }
    let begin = Instant::now();
    follow_manual(&hosts)?;
    wait_healthy(&hosts.all[0])?;
    let took = begin.elapsed().as_secs();
    check_units(&hosts)?;
    let first = &hosts.all[0];
    std::fs::write(first.root.join("root/proxmox.py"), PROXMOX)?;
    first.ok("/usr/bin/python3 proxmox.py 2>&1").context("Proxmox")?;
    let objects = upgrade(&hosts).context("upgrade under load")?;
    hosts.all.iter_mut().for_each(Host::cut_power);
    for host in &mut hosts.all {
        host.boot().context("after a power cut")?;
    }
    let first = &hosts.all[0];
    wait_healthy(first).context("after a power cut")?;
    first.ok("[ \"$(rados -p rbd get o1 -)\" = 'object 1' ]").context("after a power cut")?;
    remove(&hosts).context("removal")?;
    Ok(Outcome::Passed(format!("up in {took} s; upgraded while {objects} objects were written")))
}

/// Runs `tests/scripts/provision/hosts.py` on three hosts that have both packages of the test profile in /root.
pub fn provision() -> anyhow::Result<Outcome> {
    if let Some(why) = hosts::missing() {
        return Ok(Outcome::Skipped(why));
    }
    let version = env!("CARGO_PKG_VERSION");
    let packages = [("deb", packaging::make(version)?), ("rpm", packaging::make_rpm(version)?)];
    let hosts = Hosts::up(&directory("provision"), 3)?;
    let mut inits = Vec::new();
    for host in &hosts.all {
        for (kind, package) in &packages {
            std::fs::copy(package, host.root.join(format!("root/kermes.{kind}")))?;
        }
        inits.push(host.init()?);
    }
    crate::scripts::run_alone("tests/scripts/provision/hosts.py", &inits)
}

fn follow_manual(hosts: &Hosts) -> anyhow::Result<()> {
    let blocks = blocks(&std::fs::read_to_string(MANUAL).context(MANUAL)?);
    ensure!(!blocks.is_empty(), "{MANUAL} has no commands");
    for block in blocks {
        for host in hosts.all.iter().filter(|host| block.hosts.contains(&host.name)) {
            copy_configuration(&hosts.all[0], host)?;
            host.ok(&block.script)?;
        }
    }
    Ok(())
}

/// What the manual says in words.
fn copy_configuration(from: &Host, to: &Host) -> anyhow::Result<()> {
    for name in ["ceph.conf", "ceph.client.admin.keyring"] {
        let path = |host: &Host| host.root.join("etc/ceph").join(name);
        if path(from).exists() && !path(to).exists() {
            std::fs::copy(path(from), path(to))?;
        }
    }
    Ok(())
}

fn wait_healthy(host: &Host) -> anyhow::Result<()> {
    let begin = Instant::now();
    loop {
        let text = host.ok("timeout 10 ceph -s || true")?;
        if text.contains("HEALTH_OK") {
            return Ok(());
        }
        if begin.elapsed() > PATIENCE {
            let logs = host.ok("journalctl -n 40 --no-pager -u 'kermes-*'")?;
            bail!("not healthy after {} s:\n{text}\n{logs}", PATIENCE.as_secs());
        }
        std::thread::sleep(Duration::from_millis(300));
    }
}

/// What the units promise, seen on a running daemon.
fn check_units(hosts: &Hosts) -> anyhow::Result<()> {
    for (id, host) in hosts.all.iter().enumerate() {
        let unit = format!("kermes-osd@{id}");
        host.ok("systemd-analyze verify kermes-osd@0.service kermes-mon@a.service kermes.target")?;
        let text = host.ok(&format!(
            "systemctl show -p StatusText,LimitMEMLOCK {unit}
             pid=$(systemctl show -p MainPID --value {unit})
             ps -o user= -p $pid
             stat -c %a%U /var/lib/kermes /var/lib/kermes/osd.{id} /var/lib/kermes/mon.{}
             kermes daemon osd.{id} status
             journalctl --no-pager -u {unit}",
            host.name
        ))?;
        let modes = "750kermes\n700kermes\n700kermes\n";
        for wanted in ["StatusText=Serves", "LimitMEMLOCK=infinity", "\nkermes\n", modes] {
            ensure!(text.contains(wanted), "{unit} should show {wanted:?}:\n{text}");
        }
        // The filter of the unit, or of the host, might forbid it.
        ensure!(!text.contains("without io_uring"), "{unit} has no io_uring:\n{text}");
    }
    Ok(())
}

/// Each host gets a package with a higher version, and its daemons start again. Returns how many objects a
/// client wrote meanwhile.
fn upgrade(hosts: &Hosts) -> anyhow::Result<String> {
    let new = packaging::make(concat!(env!("CARGO_PKG_VERSION"), "+1"))?;
    let first = &hosts.all[0];
    let writer = first.start(WRITER)?;
    for host in &hosts.all {
        std::fs::copy(&new, host.root.join("root/new.deb"))?;
        let pids = "systemctl show -p MainPID --value 'kermes-*@*'";
        let before = host.ok(pids)?;
        let said = host.ok("apt-get install -y ./new.deb 2>&1")?;
        ensure!(
            said.contains("Restart them one after"),
            "the package should tell what to do: {said}"
        );
        ensure!(host.ok(pids)? == before, "installing the package has restarted daemons");
    }
    let upgrades: Vec<_> =
        hosts.all.iter().map(|host| host.start("kermes cluster upgrade")).collect();
    for (id, (host, upgrade)) in hosts.all.iter().zip(upgrades).enumerate() {
        let said = ended(upgrade?)?;
        ensure!(said == format!("restarted: mon.{}, osd.{id}", host.name), "{said}");
    }
    wait_healthy(first)?;
    first.ok("touch end")?;
    ended(writer)
}

fn ended(mut child: Child) -> anyhow::Result<String> {
    let mut text = String::new();
    child.stdout.take().context("a pipe")?.read_to_string(&mut text)?;
    ensure!(child.wait()?.success(), "a command has failed: {text}");
    Ok(text.trim().to_owned())
}

/// Data outlive the package, and serve again when it is back.
fn remove(hosts: &Hosts) -> anyhow::Result<()> {
    let (first, last) = (&hosts.all[0], &hosts.all[2]);
    last.ok("systemctl stop kermes.target; ! pidof kermes; systemctl start kermes.target")?;
    let said = last.ok("dpkg --remove kermes 2>&1; ! pidof kermes")?;
    ensure!(said.contains("data stay"), "the package should say where data are: {said}");
    last.ok("test -s /var/lib/kermes/mon.c/store.redb; test -s /var/lib/kermes/osd.2/keyring")?;
    last.ok("dpkg --install new.deb; systemctl start kermes.target")?;
    wait_healthy(first)?;
    last.ok("[ \"$(rados -p rbd get o1 -)\" = 'object 1' ]")?;
    last.ok("dpkg --purge kermes; test -s /var/lib/kermes/mon.c/store.redb")?;
    last.ok("test -s /var/lib/kermes/osd.2/keyring; ! ls /etc/systemd/system/*/kermes-*")?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::blocks;

    #[test]
    fn blocks_say_where_they_are_typed() {
        let found = blocks("x\n```sh a b\none\ntwo\n```\n```\nno\n```\n```sh c\nthree\n```\n");
        let found: Vec<_> = found.iter().map(|b| (b.hosts.join(","), &b.script[..])).collect();
        assert_eq!(found, [("a,b".into(), "one\ntwo"), ("c".into(), "three")]);
    }
}
