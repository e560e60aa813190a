#!/usr/bin/python3
"""One OSD of a 2+1 pool has lost a metadata page, and its power fails at its next checkpoint. All objects keep their contents."""

import os

from _rig import MIB, Rig, fill_coded_pool, lose_leaf, verify
from _store import ANCHORS
from harness import until

with Rig(osds=3, has_spare=True) as rig:
    pool, scratch, objects = fill_coded_pool(rig)
    lose_leaf(rig)
    drive = rig.drive()
    rig.start_osd()
    rig.await_active()
    verify(pool, objects)
    rig.order("deep-scrub", pool)
    rig.await_damage()

    drive.tell(cut_after=ANCHORS)
    while not drive.tell()["cuts"]:
        write = scratch.aio_write("scratch", os.urandom(MIB), 0)
        until("a write ends", lambda write=write: write.is_complete() or drive.tell()["cuts"])
    rig.cut_power(0)
    rig.start_osd()
    rig.await_active()
    verify(pool, objects)

    rig.order("repair", pool)
    rig.await_damage()
    verify(pool, objects)
    rig.drain()
    rig.stop_osd()
    verify(pool, objects)
