#!/usr/bin/python3
"""One block in the middle of a journal record cannot be read. The OSD's mount ends, and an export with --skip-damaged gets the
objects as they were before that record."""

import os
from pathlib import Path

from _rig import BLOCK, Rig, store
from _store import offsets_of

with Rig() as rig:
    pool = rig.pool("p")
    old = os.urandom(BLOCK)
    value = os.urandom(20000)
    pool.write_full("old", old)
    pool.set_xattr("large", "a", value)
    for n in range(10):
        pool.write_full(f"later{n}", b"x")
    pg = rig.place(pool, "old")["pgid"]
    rig.stop_osd()

    [bad] = offsets_of(rig.device(), value[8000:8032])
    rig.drive().tell(unreadable=[bad // BLOCK * BLOCK])
    done = store("export", "--device", rig.device(), "--pg", pg, "--file", "export", "--skip-damaged")
    assert done.returncode < 2 and old in Path("export").read_bytes(), done.stderr
    rig.try_start()
