"""An OSD returns whose PGs each miss a few writes, which together are more than a session can queue."""

import os

import rados
from harness import Cluster, until

# A few writes for each PG, so that it is recovered during peering.
PGS, OBJECTS = 128, 384
DATA = os.urandom(3 << 20)


def is_clean():
    pgs = c.command("pg ls-by-pool", poolstr="many")["pg_stats"]
    return all(pg["state"] == "active+clean" and len(pg["acting"]) == 2 for pg in pgs)


def write_data(name):
    pool.write_full(name, DATA)


def read_data(name):
    return pool.read(name, len(DATA))


def write_value(name):
    """A value cannot be cut into smaller chunks."""
    with rados.WriteOpCtx() as op:
        pool.set_omap(op, ("key",), (DATA,))
        pool.operate_write_op(op, name)


def read_value(name):
    with rados.ReadOpCtx() as op:
        pairs, _ = pool.get_omap_vals_by_keys(op, ("key",))
        pool.operate_read_op(op, name)
        return dict(pairs)["key"]


options = "--port", os.environ["PORT"], "--osds", 2, "--osd-size", "2GiB", "--pool", f"many:2:{PGS}"
for directory, write, read in ("data", write_data, read_data), ("values", write_value, read_value):
    with Cluster(directory, *options) as c:
        c.command("osd primary-affinity", id=1, weight=0.0)
        c.command("osd pool set", pool="many", var="min_size", val="1")
        pool = c.client.open_ioctx("many")
        command = c.stop("osd.1")
        for n in range(OBJECTS):
            write(f"o{n}")
        until("the PGs are degraded", lambda: not is_clean())

        c.start("osd.1", command)
        until("the PGs are recovered", is_clean)
        assert "osd.1 failed (reported" not in (c.directory / "log/mon.a.log").read_text()

        # The returned OSD answers alone.
        c.stop("osd.0")
        assert all(read(f"o{n}") == DATA for n in range(OBJECTS))
