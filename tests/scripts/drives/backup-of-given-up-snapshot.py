#!/usr/bin/python3
"""A snapshot in a 2+1 pool needs a lost block and is given up, and its image is intact. A full backup of that snapshot and
an incremental one then restore the image."""

import os
from pathlib import Path

import rbd
from _rig import BLOCK, MIB, Rig
from harness import run, until

with Rig(osds=3) as rig:
    pool = rig.coded_pool("rbd")
    data = bytearray(os.urandom(MIB))
    lost = {at: bytes(data[at : at + BLOCK]) for at in (0, MIB // 2)}
    rbd.RBD().create(pool, "disk", MIB, order=20, old_format=False, features=rbd.RBD_FEATURE_LAYERING)
    with rbd.Image(pool, "disk") as image:
        image.write(bytes(data), 0)
        image.create_snap("old")
        for at in lost:
            data[at : at + BLOCK] = os.urandom(BLOCK)
            image.write(bytes(data[at : at + BLOCK]), at)
        image.create_snap("new")
    for block in lost.values():
        rig.spoil(rig.holder(rig.osds, block), block)
    rig.await_clean()

    rig.order("deep-scrub", pool)
    until("the snapshot is unfound", lambda: "OBJECT_UNFOUND" in rig.checks())
    run("ceph", "pg", rig.pgs("rbd")[0]["pgid"], "mark_unfound_lost", "delete")
    until("it is given up", lambda: "OBJECT_UNFOUND" not in rig.checks())

    run("rbd", "export", "disk@old", "full")
    run("rbd", "export-diff", "--from-snap=old", "disk@new", "diff")
    run("rbd", "import", "--image-feature=layering", "full", "restored")
    run("rbd", "snap", "create", "restored@old")
    run("rbd", "import-diff", "diff", "restored")
    for name in "disk", "restored":
        run("rbd", "export", name, name)
        assert Path(name).read_bytes() == data, f"{name} has wrong bytes"
    run("rbd", "snap", "rollback", "disk@old")
