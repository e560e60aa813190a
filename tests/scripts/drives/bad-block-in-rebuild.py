#!/usr/bin/python3
"""A disk of a 2+1 pool is lost, and the rebuild meets a bad block on another. The PG becomes clean, by itself or after the verdict
on the one object that it names."""

import json
import os

from _rig import BLOCK, MIB, Rig, unreadable_objects, verify
from harness import run, until

with Rig(osds=4, size="400MiB") as rig:
    pool = rig.coded_pool("coded")
    objects = {f"o{n}": os.urandom(MIB) for n in range(8)}
    for name, data in objects.items():
        pool.write_full(name, data)
    place = rig.place(pool, "o3")
    block = objects["o3"][2 * BLOCK : 3 * BLOCK]
    rotten = rig.holder(place["acting"], block)
    rig.spoil(rotten, block)
    rig.await_clean()

    lost = next(osd for osd in reversed(place["acting"]) if osd != rotten)
    rig.lose(lost)

    def is_clean():
        [pg] = rig.pgs("coded")
        return pg["state"].startswith("active+clean") and lost not in pg["acting"]

    until("the rebuild ends or names an object", lambda: is_clean() or "OBJECT_UNFOUND" in rig.checks())
    damaged = {"o3": objects.pop("o3")}
    if is_clean():
        unreadable_objects(pool, damaged)
    else:
        unfound = json.loads(run("ceph", "pg", place["pgid"], "list_unfound"))["objects"]
        assert [entry["oid"]["oid"] for entry in unfound] == ["o3"], unfound
        run("ceph", "pg", place["pgid"], "mark_unfound_lost", "delete")
        until("the PG is clean", is_clean)
    verify(pool, objects)
