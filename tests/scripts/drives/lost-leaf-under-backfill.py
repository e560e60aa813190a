#!/usr/bin/python3
"""A backfill has to remove objects whose blocks a lost page maps. The OSD goes on without that PG, and can be drained."""

import os
import time

from _rig import MIB, Rig, lose_leaf, verify, write_all

with Rig(osds=3, has_spare=True) as rig:
    pool = rig.pool("p", 1, 3)
    scratch = rig.pool("scratch", 1, 3)
    names = [f"o{n}" for n in range(24)]
    write_all(pool, ((name, 0, os.urandom(MIB)) for name in names), depth=4)
    rig.pass_checkpoints(scratch)
    lose_leaf(rig)
    rig.await_active()

    for name in names:
        pool.remove_object(name)
    # More writes than the log keeps.
    later = {f"n{n}": b"x" for n in range(9500)}
    write_all(pool, ((name, 0, data) for name, data in later.items()))
    rig.start_osd()
    rig.await_damage()

    # The backfill begins again after each reload of the shard.
    time.sleep(10)
    assert not rig.has_exited()
    rig.drain()
    verify(pool, later)
