#!/usr/bin/python3
"""The only OSD with the last write to an object is lost, and the verdict deletes the object. Its snapshot was never
unfound, so every replica keeps it, in a 2+1 pool as in a pool of two replicas."""

import json

from _rig import Rig, ends
from harness import run, until


def check_snapshot_survives(pool):
    pool.write_full("object", b"first")
    pool.create_snap("snap")
    pool.write_full("object", b"second")
    place = rig.place(pool, "object")
    lost, stays = place["acting"][:2]

    rig.command("osd set", key="norecover")
    rig.stop_osd(stays)
    for name in "object", *map(str, range(64)):
        pool.write_full(name, b"third")
    rig.start_osd(stays)
    rig.await_states("settled", lambda state: state.startswith("active"))
    rig.lose(lost)
    rig.command("osd unset", key="norecover")

    until("objects are unfound", lambda: "OBJECT_UNFOUND" in rig.checks())
    unfound = json.loads(run("ceph", "pg", place["pgid"], "list_unfound"))["objects"]
    assert [entry["oid"]["snapid"] for entry in unfound if entry["oid"]["oid"] == "object"] == [-2], unfound
    run("ceph", "pg", place["pgid"], "mark_unfound_lost", "delete")

    snapshot = rig.client.open_ioctx(pool.name)
    snapshot.set_read(pool.lookup_snap("snap").snap_id)
    found = ends("a read", lambda: snapshot.read("object"))
    assert found == b"first", found

    rig.await_clean()
    rig.scrub("deep-scrub", pool)
    rig.await_clean()
    pool.snap_rollback("object", "snap")
    assert pool.read("object") == b"first"


with Rig(osds=5) as rig:
    replicas = rig.pool("replicas", size=2)
    rig.set_pool("replicas", "min_size", 1)
    check_snapshot_survives(replicas)
    check_snapshot_survives(rig.coded_pool("coded"))
