#!/usr/bin/python3
"""Most of an object's 150 snapshots are removed at once while OSDs are killed. The others keep their data."""

import os
import random

from harness import Cluster, run, until

SNAPSHOTS, OBJECTS, SIZE = 150, ("a", "b", "c"), 64 << 10
HEAD = 2**64 - 2
cluster = Cluster("clones", "--port", os.environ["PORT"], "--osds", 4, "--pool", "p:3:1", "--pool", "ec:2+1:1")
generator = random.Random(1)


def fill(pool):
    """Returns the contents of the objects by snapshot."""
    model, models = bytearray(SIZE), {}
    for name in OBJECTS:
        pool.write_full(name, bytes(model))
    for _ in range(SNAPSHOTS):
        models[pool.create_self_managed_snap()] = bytes(model)
        pool.set_self_managed_snap_write(list(models))
        offset, data = generator.randrange(SIZE - 5000), generator.randbytes(5000)
        model[offset : offset + 5000] = data
        for name in OBJECTS:
            pool.write(name, data, offset)
    return models | {HEAD: bytes(model)}


def the_pg(name):
    (pg,) = cluster.command("pg ls-by-pool", poolstr=name)["pg_stats"]
    return pg


def remove(name, pool, snapshots):
    """Removes them in one pass, and kills two OSDs of the PG one after the other."""
    cluster.command("osd set", key="nosnaptrim")
    for snapshot in snapshots:
        pool.remove_self_managed_snap(snapshot)
    acting = the_pg(name)["acting"]
    cluster.command("osd unset", key="nosnaptrim")
    for osd in acting[0], acting[-1]:
        cluster.kill(f"osd.{osd}")
        until(f"osd.{osd} is down", lambda osd=osd: not cluster.is_up(osd))
        cluster.up()
    until("the snapshots are purged", lambda: not cluster.command("osd dump")["removed_snaps_queue"])


def verify(name, pool, models):
    for snapshot, model in models.items():
        pool.set_read(snapshot)
        assert all(pool.read(o, SIZE + 1) == model for o in OBJECTS), f"{name}: snapshot {snapshot}"
    for o in OBJECTS:
        lines = run("rados", "-c", cluster.conf, "-p", name, "listsnaps", o).splitlines()
        assert len(lines) == 2 + len(models), lines
    before = the_pg(name)
    cluster.command("pg deep-scrub", pgid=before["pgid"])
    until("the PG is scrubbed", lambda: the_pg(name)["last_deep_scrub_stamp"] != before["last_deep_scrub_stamp"])
    assert "inconsistent" not in the_pg(name)["state"]
    until("no other clone is counted", lambda: the_pg(name)["stat_sum"]["num_objects"] == len(OBJECTS) * len(models))


cluster.up()
for name in "p", "ec":
    cluster.command("osd pool set", pool=name, var="pg_autoscale_mode", val="off")
    with cluster.client.open_ioctx(name) as pool:
        models = fill(pool)
        kept = {HEAD, *generator.sample(sorted(models), 8)}
        remove(name, pool, sorted(models.keys() - kept))
        verify(name, pool, {snapshot: models[snapshot] for snapshot in kept})
