"""Xattrs and omap values as large as a write survive replication, snapshots, copies, recovery and a deep scrub."""

import json
import os
import random
import subprocess
import time

import rados

MIB = 1 << 20
source = random.Random(1).randbytes(MIB)
# Together the xattrs exceed what one message between OSDs carries.
xattrs = {"first": source * 60, "second": source[::-1] * 60, "manifest": source[1:]}
omap = {"a": source * 3, "b": b"small", "c": source[5:]}


def command(prefix, **arguments):
    request = json.dumps({"prefix": prefix, "format": "json", **arguments})
    code, output, error = cluster.mon_command(request, b"")
    assert code == 0, error
    return json.loads(output) if output else None


def until_pg(what, condition):
    deadline = time.monotonic() + 300
    while True:
        pgs = command("pg ls-by-pool", poolstr="values").get("pg_stats", [])
        if pgs and pgs[0]["state"] == "active+clean" and condition(pgs[0]):
            return pgs[0]
        assert time.monotonic() < deadline, f"timed out waiting until {what}: {pgs}"
        time.sleep(0.1)


def set_omap(pool, name):
    with rados.WriteOpCtx() as request:
        pool.set_omap(request, tuple(omap), tuple(omap.values()))
        pool.operate_write_op(request, name)


def get_omap(pool, name):
    with rados.ReadOpCtx() as request:
        pairs, _ = pool.get_omap_vals(request, "", "", 10)
        pool.operate_read_op(request, name)
        return dict(pairs)


def tool(*words):
    return subprocess.check_output(["rados", "-p", "values", *words])


with rados.Rados(conffile=os.environ["CEPH_CONF"]) as cluster:
    command("osd pool create", pool="values", pg_num=1, size=2)
    with cluster.open_ioctx("values") as pool:
        for name, value in xattrs.items():
            pool.set_xattr("xattrs", name, value)
        set_omap(pool, "omap")
        pool.set_xattr("omap", "manifest", xattrs["manifest"])
        pool.create_snap("before")
        tool("cp", "omap", "copy")
        pool.remove_object("omap")
        pool.snap_rollback("omap", "before")
        # A copy may be larger than one write.
        pool.write("sparse", b"end", 128 * MIB - 3)
        tool("cp", "sparse", "largest")
        assert pool.read("largest", 10, 128 * MIB - 3) == b"end"
        for name in ("sparse", "largest"):
            pool.remove_object(name)

        old = until_pg("the PG is clean", lambda _: True)["acting"]
        command("osd out", ids=[str(old[0])])
        pg = until_pg("the PG has moved", lambda pg: old[0] not in pg["acting"])
        (new,) = set(pg["acting"]) - set(old)
        command("osd primary-affinity", id=old[1], weight=0.0)
        pg = until_pg("the new replica serves", lambda pg: pg["acting_primary"] == new)
        for name, value in xattrs.items():
            assert tool("getxattr", "xattrs", name) == value, name
        for name in ("omap", "copy"):
            assert get_omap(pool, name) == omap, name
            assert tool("getxattr", name, "manifest") == xattrs["manifest"], name

        command("pg deep-scrub", pgid=pg["pgid"])
        stamp = pg["last_deep_scrub_stamp"]
        pg = until_pg("it is scrubbed", lambda pg: pg["last_deep_scrub_stamp"] != stamp)
        assert pg["stat_sum"]["num_scrub_errors"] == 0, pg
