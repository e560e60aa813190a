//! Commands and reads that were answered wrongly, or never.

use crate::cluster::{Cluster, Shell};
use anyhow::ensure;

/// Reads that any member of a PG may answer, and that each has to answer in time.
const ANYWHERE: &str = "
import rados
c = rados.Rados(conffile='', conf={'rados_osd_op_timeout': '240'}); c.connect()
i = c.open_ioctx('p1')
for flag in rados.LIBRADOS_OPERATION_BALANCE_READS, rados.LIBRADOS_OPERATION_LOCALIZE_READS:
    for n in range(20):
        i.write_full(f'o{n}', b'x')
        with rados.ReadOpCtx() as op:
            kept = i.get_omap_keys(op, '', 10)
            i.operate_read_op(op, f'o{n}', flag=flag)
i.close(); c.shutdown()
";

pub fn check(c: &Cluster) -> anyhow::Result<()> {
    c.ok(&format!("/usr/bin/python3 -c \"{ANYWHERE}\""))?;
    monitor(c)?;
    options(c)?;
    rules(c)?;
    crush_maps(c)
}

/// Requests to a monitor on a connection of their own.
fn monitor(c: &Cluster) -> anyhow::Result<()> {
    c.prints("ceph ping mon.a", &["\"health\""])?;
    c.prints("ceph tell mon.a mon_status", &["\"rank\": 0"])?;
    c.ok("rados list-inconsistent-pg p1")?;
    // Those who watch the log see health change.
    c.ok("ceph -w > watched 2>&1 & trap 'kill $!; wait' EXIT; \
          until grep -qF 'Health check failed: noout flag(s) set (OSDMAP_FLAGS)' watched; do \
            ceph osd set noout; sleep 1; ceph osd unset noout; sleep 1; \
          done")?;
    Ok(())
}

fn options(c: &Cluster) -> anyhow::Result<()> {
    c.ok("ceph config set osd osd_max_object_size 256M")?;
    c.until("ceph tell osd.0 config get osd_max_object_size", "268435456")?;
    c.ok(
        "ceph config rm osd osd_max_object_size; ceph config set global mon_allow_pool_delete True",
    )?;
    c.fails("ceph config set osd osd_max_object_size 256X", 22, "256X")
}

/// A replicated pool's rule comes where an erasure coded one has its profile.
fn rules(c: &Cluster) -> anyhow::Result<()> {
    c.ok("ceph osd crush rule create-replicated fast-rule default osd")?;
    c.ok("ceph osd pool create hot 8 8 replicated fast-rule --bulk")?;
    c.prints("ceph osd pool get hot crush_rule", &["crush_rule: fast-rule"])?;
    c.prints("ceph osd pool get hot bulk", &["bulk: true"])?;
    let unknown = "ceph osd pool create hot2 8 8 replicated no-such-rule";
    c.fails(unknown, 2, "specified rule no-such-rule doesn't exist")?;
    c.ok("ceph osd pool rm hot hot --yes-i-really-really-mean-it").map(drop)
}

/// CRUSH maps with which a pool could not go on.
fn crush_maps(c: &Cluster) -> anyhow::Result<()> {
    c.ok("mkdir crush; cd crush; ceph osd getcrushmap -o old; crushtool -d old -o old.txt")?;
    let pool = c.ok("ceph osd lspools | cut -d' ' -f1")?;
    for (edit, wanted) in [
        ("/^rule/,/^}/d", "references crush_rule 0 but it is not present"),
        (
            "s/min_size 1/min_size 5/",
            "size 2 does not fall within rule 0 min_size 5 and max_size 10",
        ),
        ("s/type replicated/type erasure/", "type does not match rule 0"),
    ] {
        let set = format!(
            "cd crush; sed '{edit}' old.txt > new.txt; crushtool -c new.txt -o new; ceph osd setcrushmap -i new"
        );
        c.fails(&set, 22, &format!("pool {pool} {wanted}"))?;
    }
    c.fails(
        "head -c 100 crush/old > crush/new; ceph osd setcrushmap -i crush/new",
        22,
        "crushmap",
    )?;
    // The text itself, as editors on Windows save it, is what `crushtool -c` makes of it.
    c.ok("cd crush; crushtool -c old.txt -o own; crushtool -d own -o own.txt")?;
    for save in ["sed 's/$/\\r/' old.txt", "sed 's/$/\\r/' old.txt | iconv -t UTF-16"] {
        c.ok(&format!(
            "cd crush; {save} > saved.txt; ceph osd setcrushmap -i saved.txt && ceph osd getcrushmap -o new && \
             crushtool -d new | diff own.txt -"
        ))?;
    }
    c.fails(
        "cd crush; sed 's/straw2/straw9/' old.txt > new.txt; ceph osd setcrushmap -i new.txt",
        22,
        "straw9",
    )?;
    let version = c.ok("ceph osd setcrushmap -i crush/old 2>&1; rm -r crush")?;
    ensure!(version.parse::<u32>().is_ok(), "setcrushmap says its version: {version}");
    Ok(())
}
