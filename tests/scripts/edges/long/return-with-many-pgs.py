"""An OSD returns whose PGs each miss a few writes, which together are more than a session can queue."""

import os

from harness import Cluster, until

# Four writes for each PG, so that it is recovered during peering.
PGS, OBJECTS = 128, 512


def is_clean():
    pgs = c.command("pg ls-by-pool", poolstr="many")["pg_stats"]
    return all(pg["state"] == "active+clean" and len(pg["acting"]) == 2 for pg in pgs)


options = "--port", os.environ["PORT"], "--osds", 2, "--osd-size", "2GiB", "--pool", f"many:2:{PGS}"
with Cluster("own", *options) as c:
    c.command("osd primary-affinity", id=1, weight=0.0)
    c.command("osd pool set", pool="many", var="min_size", val="1")
    pool = c.client.open_ioctx("many")
    command = c.stop("osd.1")
    data = os.urandom(1 << 20)
    for n in range(OBJECTS):
        pool.write_full(f"o{n}", data)
    until("the PGs are degraded", lambda: not is_clean())

    c.start("osd.1", command)
    until("the PGs are recovered", is_clean)
    assert "osd.1 failed (reported" not in (c.directory / "log/mon.a.log").read_text()

    # The returned OSD answers alone.
    c.stop("osd.0")
    assert all(pool.read(f"o{n}", len(data)) == data for n in range(OBJECTS))
