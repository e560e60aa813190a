#!/usr/bin/python3
"""Two drives of a 2+1 pool each cannot read either copy of one metadata page for a while, during a deep scrub. Afterwards all
objects are there."""

import time

from _rig import Rig, fill_coded_pool, unreadable_objects
from _store import address_leaves
from harness import until


def start_and_choose_leaf(osd):
    leaves = address_leaves(rig.drives[osd].medium)
    bad[osd] = leaves[len(leaves) // 3].offsets
    rig.start_osd(osd)
    rig.await_clean()


def has_neither_leaf():
    """Restarts an OSD that has read its leaf, as the background work after a start may."""
    for osd, offsets in bad.items():
        if rig.drives[osd].has_read(offsets):
            rig.stop_osd(osd)
            rig.drives[osd].has_read([])
            start_and_choose_leaf(osd)
            return False
    return True


with Rig(osds=3) as rig:
    # Otherwise the sweep brings all pages of so small a store into the cache.
    rig.configure("seastore_rewrite_in_place", "never")
    pool, scratch, objects = fill_coded_pool(rig)
    rig.pass_checkpoints(scratch, 1)
    bad = {}
    for osd in (0, 1):
        rig.stop_osd(osd)
        rig.drive(osd)
        start_and_choose_leaf(osd)
    until("neither leaf is cached", has_neither_leaf)

    for osd, offsets in bad.items():
        rig.drives[osd].tell(unreadable=offsets)
    rig.order("deep-scrub", pool)
    until("a read has failed", lambda: any(drive.tell()["failed_reads"] for drive in rig.drives.values()))
    time.sleep(15)
    for drive in rig.drives.values():
        drive.tell(unreadable=[])

    until("all objects can be read", lambda: not unreadable_objects(pool, objects))
    until("health names no OSD", lambda: not rig.damaged_osds())
