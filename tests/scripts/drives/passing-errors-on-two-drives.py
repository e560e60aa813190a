#!/usr/bin/python3
"""Two drives of a 2+1 pool each cannot read either copy of one metadata page for a while, during a deep scrub. Afterwards all
objects are there."""

import time

from _rig import Rig, fill_coded_pool, unreadable_objects
from _store import address_leaves
from harness import until

with Rig(osds=3) as rig:
    # Otherwise the sweep brings all pages of so small a store into the cache.
    rig.configure("seastore_rewrite_in_place", "never")
    pool, scratch, objects = fill_coded_pool(rig)
    rig.pass_checkpoints(scratch, 1)
    bad = {}
    for osd in (0, 1):
        rig.stop_osd(osd)
        leaves = address_leaves(rig.device(osd))
        bad[rig.drive(osd)] = leaves[len(leaves) // 3].offsets
        rig.start_osd(osd)
        rig.await_clean()

    for drive, offsets in bad.items():
        drive.tell(unreadable=offsets)
    rig.order("deep-scrub", pool)
    until("a read has failed", lambda: any(drive.tell()["failed_reads"] for drive in bad))
    time.sleep(15)
    for drive in bad:
        drive.tell(unreadable=[])

    until("all objects can be read", lambda: not unreadable_objects(pool, objects))
    until("health names no OSD", lambda: not rig.damaged_osds())
