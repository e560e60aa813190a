#!/usr/bin/python3
"""A read that waits for an unfound object of a 2+1 pool is answered when a client has removed that object."""

import os
import subprocess
import time

from _rig import BLOCK, MIB, Rig
from harness import until

with Rig(osds=5, size="400MiB") as rig:
    pool = rig.coded_pool("coded")
    pool.write_full("disk", os.urandom(MIB))
    place = rig.place(pool, "disk")
    rig.lose(*place["acting"][1:])
    until("the object is unfound", lambda: "OBJECT_UNFOUND" in rig.checks())

    reader = rig.connect().open_ioctx("coded")
    read = reader.aio_read("disk", BLOCK, MIB - BLOCK, lambda *_: None)
    time.sleep(3)
    removal = pool.aio_remove("disk")
    time.sleep(3)
    # The removal may have left nothing that is unfound.
    subprocess.run(["ceph", "pg", place["pgid"], "mark_unfound_lost", "delete"], check=False)
    rig.await_clean()
    until("both are answered", lambda: read.is_complete() and removal.is_complete())
    assert read.get_return_value() < 0
