#!/usr/bin/python3
"""After a power cut, one block of an OSD's last write cannot be read. An export with --skip-damaged gets the other objects."""

import os
import signal
from pathlib import Path

from _rig import BLOCK, Rig, store
from _store import offsets_of

with Rig() as rig:
    pool = rig.pool("p")
    old = os.urandom(BLOCK)
    last = os.urandom(BLOCK)
    pool.write_full("old", old)
    pool.write_full("last", last)
    pg = rig.place(pool, "old")["pgid"]
    rig.stop_osd(number=signal.SIGKILL)

    [bad] = offsets_of(rig.device(), last)
    rig.drive().tell(unreadable=[bad])
    done = store("export", "--device", rig.device(), "--pg", pg, "--file", "export", "--skip-damaged")
    assert done.returncode < 2 and old in Path("export").read_bytes(), done.stderr
    rig.try_start()
