#!/usr/bin/python3
"""The only OSD of a pool has a bad sector in one copy of every page: it cannot be read, or has a wrong bit. That costs nothing.
The OSD serves all objects, health does not change, and the pages are repaired."""

import os

from _rig import MIB, Rig, store, verify
from _store import flip_bit, pages
from harness import until

with Rig() as rig:
    pool = rig.pool("p", 4)
    scratch = rig.pool("scratch")
    objects = {f"o{n}": os.urandom(MIB // 4) for n in range(100)}
    for name, data in objects.items():
        pool.write_full(name, data)
        pool.set_xattr(name, "start", data[:500])
    rig.pass_checkpoints(scratch)
    for name in ("p", "scratch"):
        rig.command("osd pool application enable", pool=name, app="rados")
    until("health is OK", lambda: rig.command("health")["status"] == "HEALTH_OK")

    rig.stop_osd()
    entries = pages(rig.device())
    assert {entry.kind for entry in entries} == {1, 2, 3}
    firsts = [entry.offsets[0] for entry in entries]
    for offset in firsts[::2]:
        flip_bit(rig.device(), offset + 100)
    assert store("fsck", "--device", rig.device()).returncode == 1
    drive = rig.drive()
    drive.tell(unreadable=firsts[1::2])
    rig.start_osd()
    rig.await_clean()

    verify(pool, objects)
    assert all(pool.get_xattr(name, "start") == data[:500] for name, data in objects.items())
    for scrubbed in (pool, scratch):
        rig.scrub("deep-scrub", scrubbed)
    rig.pass_checkpoints(scratch)
    rig.await_clean()
    assert drive.tell()["failed_reads"] and "the other one is intact" in rig.log()
    assert rig.command("health")["status"] == "HEALTH_OK"
    assert all(osd["up"] and osd["in"] for osd in rig.command("osd dump")["osds"])

    rig.stop_osd()
    checked = store("fsck", "--deep", "--device", rig.device())
    assert checked.returncode == 0, checked.stdout + checked.stderr
