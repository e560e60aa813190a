//! `kermes dev` and `kermes demo` beside other programs, under other names of the folder, and
//! interrupted: the right daemons are found, and none is left behind.

use crate::cluster::{Cluster, Shell};
use crate::ports;

/// Whether a process is left that was started with this folder.
const NONE_LEFT: &str = "! pgrep -f \"(mon|osd) .*$PWD/dev\"";

pub fn check(c: &Cluster) -> anyhow::Result<()> {
    c.ok("mkdir dev")?;
    other_names(c)?;
    taken_ports(c)?;
    interrupted(c)?;
    c.ok("rm -r dev").map(drop)
}

/// Every path that leads to the folder finds the daemons, also when its files for pids are gone.
fn other_names(c: &Cluster) -> anyhow::Result<()> {
    let port = ports::at(ports::SECOND);
    let up = "$KERMES dev up --osds 1 --osd-size 1GiB --pool p1:1:8";
    c.ok(&format!("cd dev; mkdir sub; {up} --dir d --port {port}; ln -s d link"))?;
    let down = "$KERMES dev down --dir";
    for (what, down) in [
        ("..", format!("cd sub; {down} ../d")),
        ("a link", format!("{down} link")),
        ("no pids and no log", format!("rm -r d/pids d/log; {down} d")),
        ("another name", format!("mv d e; {down} e; mv e d")),
    ] {
        c.ok(&format!("cd dev; ({down})")).map_err(|e| e.context(what))?;
        c.fails("$KERMES dev status --dir dev/d", 1, "stopped").map_err(|e| e.context(what))?;
        c.ok(NONE_LEFT).map_err(|e| e.context(what))?;
        // The monitor's port is the cluster's.
        c.ok(&format!("cd dev; {up} --dir link"))?;
        c.prints("$KERMES dev status --dir dev/d", &["mon.a    running", "osd.0    running"])?;
    }
    c.ok("cd dev; $KERMES dev down --dir link --wipe; test ! -e d -a ! -L link").map(drop)
}

fn taken_ports(c: &Cluster) -> anyhow::Result<()> {
    let port = ports::at(ports::SECOND);
    let hold = |port: &str, then: &str| {
        format!(
            "cd dev; python3 -c 'import socket, time; s = socket.create_server((\"127.0.0.1\", {port})); \
             open(\"held\", \"w\"); time.sleep(600)' & p=$!; trap 'kill $p; rm held' EXIT; \
             until test -e held; do sleep 0.01; done; {then}"
        )
    };
    let up = "$KERMES dev up --dir d --osds 3 --osd-size 1GiB";
    let taken = (port + 11).to_string();
    let wanted = format!("port {taken}, which osd.1 would have, is taken");
    c.fails(&hold(&taken, &format!("{up} --port {port}")), 1, &wanted)?;
    c.ok("test ! -e dev/d")?;
    // Without --port it is another range.
    let script = hold("3311", &format!("{up} && $KERMES dev down --dir d --wipe"));
    c.prints(&script, &["is taken: this cluster has the ports from"]).map(drop)
}

fn interrupted(c: &Cluster) -> anyhow::Result<()> {
    let port = ports::at(ports::SECOND);
    for (signal, command) in [
        ("INT", "demo --dir d --seconds 3600"),
        ("TERM", "demo --dir d --seconds 3600"),
        // Until its monitor is there.
        ("INT", "dev up --dir d --osds 8 --pool p1:3:256"),
    ] {
        // On a busy machine `dev up` may have finished before the signal, and then its daemons stay.
        c.ok(&format!(
            "cd dev; $KERMES {command} --port {port} > said 2>&1 & p=$!; \
             until test -e d/pids/osd.1.pid; do sleep 0.01; done; sleep 0.1; \
             kill -{signal} $p; if wait $p; then $KERMES dev down --dir d; fi; rm -rf d"
        ))?;
        c.ok(NONE_LEFT)?;
        c.ok("! pgrep -f '[r]ados -c d/ceph.conf'")?;
    }
    Ok(())
}
