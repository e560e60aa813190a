//! More is lost than a pool can bear. A PG waits for the OSD that may have its newest writes and says so; when that
//! is given up, the PG names what it lacks and goes on as it is told (docs/operating.md).

use crate::cluster::{Cluster, Shell, retry};
use crate::outcome::Outcome;
use harness::directory;
use harness::faults::{Daemons, Fault};

const STATES: &str = "ceph pg stat";
const DETAIL: &str = "ceph health detail";

pub fn run() -> anyhow::Result<Outcome> {
    let args = ["--osd-size", "4GiB", "--pool", "p1:3:1", "--pool", "p2:3:1"];
    let (c, _) = Cluster::up(&directory("losses"), &args)?;
    let daemons = Daemons::new(&c, false)?;
    an_empty_disk_is_no_witness(&daemons)?;
    unfound_objects_are_given_up(&daemons)?;
    Ok(Outcome::Passed(
        "an empty disk is no witness; 12 unfound objects reverted, 12 deleted".into(),
    ))
}

/// Twelve objects of each pool get this text.
fn write(c: &Cluster, text: &str) -> anyhow::Result<()> {
    c.ok(&format!("for p in p1 p2; do for o in $(seq 12); do echo {text} | rados -p $p put o$o - || exit; done; done"))?;
    Ok(())
}

/// Only osd.0 and osd.1 have the newest writes. The first gets an empty disk while the second is down.
fn an_empty_disk_is_no_witness(daemons: &Daemons<'_>) -> anyhow::Result<()> {
    let c = daemons.cluster;
    write(c, "first")?;
    daemons.kill("osd.2")?;
    write(c, "second")?;
    daemons.kill("osd.1")?;
    c.until(DETAIL, "peered, acting [0]; it waits for osd.1")?;
    daemons.begin(&Fault::DiskLost(0))?;
    daemons.start("osd.2")?;
    c.until("ceph osd dump", "osd.0 down")?;
    daemons.end(&Fault::DiskLost(0))?;
    c.until(STATES, "2 down")?;
    c.until(DETAIL, "it waits for osd.1")?;
    c.prints("ceph osd blocked-by -f json", &[r#"{"id":1,"num_blocked":2}"#])?;
    daemons.start("osd.1")?;
    c.until(STATES, "2 active+clean")?;
    c.prints("rados -p p1 get o1 -", &["second"]).map(drop)
}

/// osd.2 has the log of the newest writes and not their objects when both others die for good.
fn unfound_objects_are_given_up(daemons: &Daemons<'_>) -> anyhow::Result<()> {
    let c = daemons.cluster;
    c.ok("echo whole | rados -p p2 put kept -")?;
    daemons.kill("osd.2")?;
    write(c, "third")?;
    c.ok("ceph osd set norecover")?;
    daemons.start("osd.2")?;
    for pg in ["1.0", "2.0"] {
        c.until(&format!("ceph pg {pg} query"), r#""object": "o"#)?;
    }
    // Neither may begin to send them when the other is gone.
    daemons.begin(&Fault::Hung(1))?;
    daemons.begin(&Fault::DiskLost(0))?;
    daemons.begin(&Fault::DiskLost(1))?;
    c.until("ceph osd stat", "1 up")?;
    daemons.end(&Fault::DiskLost(0))?;
    c.until(STATES, "2 down")?;
    c.ok("ceph osd unset norecover && ceph osd lost 1 --yes-i-really-mean-it")?;
    c.until(STATES, "recovery_unfound")?;
    c.ok("echo again | rados -p p2 put kept -")?;
    retry(|| c.prints(DETAIL, &["OBJECT_UNFOUND", "24/"]))?;
    // A PG that peers to admit its new replica names no unfound objects.
    retry(|| c.prints("ceph pg 1.0 list_unfound", &[r#""num_unfound": 12"#, r#""oid": "o7""#]))?;
    retry(|| c.prints("ceph pg 1.0 mark_unfound_lost revert 2>&1", &["12 objects unfound"]))?;
    retry(|| c.prints("ceph pg 2.0 mark_unfound_lost delete 2>&1", &["12 objects unfound"]))?;
    daemons.end(&Fault::DiskLost(1))?;
    c.until(STATES, "2 active+clean")?;
    // The new members have what the verdicts left.
    daemons.kill("osd.2")?;
    c.prints("rados -p p1 get o7 -", &["second"])?;
    c.ok("test \"$(rados -p p2 ls)\" = kept").map(drop)
}
