//! Places that allow little: few descriptors, no io_uring, hardly any locked memory, another user.

use crate::cluster::{Cluster, Shell};
use crate::ports;
use anyhow::ensure;
use harness::directory;

/// Runs a command with io_uring_setup(2) answered by an error: `refuse.py ERRNO COMMAND..`
const REFUSE: &str = r#"
import ctypes, os, struct, sys
# Load the call's number; if it is 425 return the error, else allow (linux/bpf_common.h, seccomp.h).
rules = [(0x20, 0, 0, 0), (0x15, 0, 1, 425), (0x06, 0, 0, 0x50000 | int(sys.argv[1])),
         (0x06, 0, 0, 0x7fff0000)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
program = ctypes.create_string_buffer(struct.pack("HxxxxxxP", len(rules), ctypes.addressof(code)))
libc = ctypes.CDLL(None, use_errno=True)
assert libc.prctl(38, 1, 0, 0, 0) == 0 and libc.prctl(22, 2, program) == 0
os.execvp(sys.argv[2], sys.argv[2:])
"#;
/// Holds as many connections to a port as it is told, until its input ends.
const CROWD: &str = "import socket, sys\n\
    held = [socket.create_connection(('127.0.0.1', int(sys.argv[1]))) for _ in range(int(sys.argv[2]))]\n\
    print('there', flush=True); sys.stdin.read()";

pub fn check(c: &Cluster) -> anyhow::Result<()> {
    c.ok("mkdir limits")?;
    few_descriptors(c)?;
    few_descriptors_of_a_client(c)?;
    std::fs::write(c.dir.join("limits/refuse.py"), REFUSE)?;
    no_io_uring(c)?;
    another_user(c)?;
    c.ok("rm -r limits").map(drop)
}

/// More connections than there are descriptors: daemons wait, say so once, and go on.
fn few_descriptors(c: &Cluster) -> anyhow::Result<()> {
    let first = ports::at(ports::SECOND);
    std::fs::write(c.dir.join("limits/crowd.py"), CROWD)?;
    for reactor in ["uring", "glommio", "tokio"] {
        let up = format!(
            "ulimit -n 64; exec $KERMES dev up --dir limits/n --osds 1 --osd-size 1GiB \
             --pool p1:1:8 --port {first} --reactor {reactor}"
        );
        c.ok(&up)?;
        let result = crowd(c);
        c.ok("$KERMES dev down --dir limits/n --wipe")?;
        result.map_err(|e| e.context(format!("--reactor {reactor}")))?;
    }
    Ok(())
}

fn crowd(c: &Cluster) -> anyhow::Result<()> {
    let first = ports::at(ports::SECOND);
    let conf = "export CEPH_CONF=$PWD/limits/n/ceph.conf";
    c.ok(&format!("{conf}; rados -p p1 put before /etc/services"))?;
    for (name, port) in [("osd.0", 10), ("mon.a", 0)] {
        // A hundred that say nothing.
        c.ok(&format!(
            "mkfifo limits/hold; python3 limits/crowd.py $(({first} + {port})) 100 < limits/hold \
             > limits/there & exec 9> limits/hold; until grep -q there limits/there; do sleep 0.05; done; \
             pid=$(cat limits/n/pids/{name}.pid); \
             used() {{ cut -d' ' -f14,15 /proc/$pid/stat | tr ' ' +; }}; \
             sleep 0.5; a=$(($(used))); sleep 1; b=$(($(used))); exec 9>&-; wait; rm limits/hold; \
             echo $((b - a)) > limits/ticks"
        ))?;
        let ticks: u32 = c.ok("cat limits/ticks")?.parse()?;
        ensure!(ticks < 20, "{name} is busy {ticks}% of the time without descriptors");
        let said = format!("grep -c 'file descriptors are short' limits/n/log/{name}.log");
        ensure!(c.ok(&said)? == "1", "{name} says it {} times", c.ok(&said)?);
    }
    c.ok(&format!("{conf}; rados -p p1 get before - | cmp - /etc/services")).map(drop)
}

/// The OSDs have more cores than the client has descriptors.
fn few_descriptors_of_a_client(c: &Cluster) -> anyhow::Result<()> {
    c.ok(&format!(
        "$KERMES dev up --dir limits/c --osds 2 --cores-per-osd 8 --osd-size 1GiB --pool p1:1:64 --port {}",
        ports::at(ports::SECOND)
    ))?;
    let result = c.ok("export CEPH_CONF=$PWD/limits/c/ceph.conf; ulimit -n 16; \
         timeout 60 $KERMES rados -p p1 bench 60 write -b 4096 --max-ops 500 --no-cleanup && \
         test $(timeout 60 $KERMES rados -p p1 ls | wc -l) -ge 500");
    c.ok("$KERMES dev down --dir limits/c --wipe")?;
    result.map(drop)
}

/// An OSD that has to have io_uring says why there is none; any other does without.
fn no_io_uring(c: &Cluster) -> anyhow::Result<()> {
    let first = ports::at(ports::SECOND);
    let refuse = "python3 limits/refuse.py";
    c.ok(&format!(
        "{refuse} 1 $KERMES dev up --dir limits/u --osds 3 --osd-size 1GiB --cores-per-osd 2 \
         --pool p1:3:8 --port {first}"
    ))?;
    c.ok("grep -q 'without io_uring.*seccomp profile' limits/u/log/osd.0.log")?;
    let conf = "export CEPH_CONF=$PWD/limits/u/ceph.conf";
    c.ok(&format!("{conf}; rados -p p1 put o $KERMES && rados -p p1 get o - | cmp - $KERMES"))?;
    c.ok("$KERMES dev down --dir limits/u")?;
    let osd = "$KERMES osd --device limits/u/osd.0/block --keyring limits/u/osd.0/keyring \
               -c limits/u/ceph.conf --reactor uring";
    // EPERM, and ENOSYS.
    c.fails(&format!("{refuse} 1 {osd}"), 1, "io_uring is forbidden")?;
    c.fails(&format!("{refuse} 38 {osd}"), 1, "there is no io_uring")?;
    c.ok("rm -r limits/u").map(drop)
}

/// The demo as a user who has nothing: no home, 256 descriptors, 64 KiB of locked memory.
fn another_user(c: &Cluster) -> anyhow::Result<()> {
    let dir = directory("limits-user");
    std::fs::create_dir(&dir)?;
    let at = dir.display();
    let user = format!(
        "cd {at}; ulimit -n 256; ulimit -l 64; export HOME=/nonexistent TMPDIR={at}/tmp; \
         setpriv --reuid 65534 --regid 65534 --clear-groups --inh-caps=-all ./kermes"
    );
    c.ok(&format!("cp $KERMES {at}/kermes; mkdir -m 1777 {at}/tmp; chmod 755 {at}"))?;
    let result = c.prints(&format!("{user} demo --seconds 1"), &["came back as they were put"]);
    c.fails(&format!("{user} demo --seconds 1 --dir {at}/d"), 1, "cannot make a cluster in")?;
    c.ok(&format!("test -z \"$(ls -A {at}/tmp)\""))?;
    std::fs::remove_dir_all(&dir)?;
    result.map(drop)
}
