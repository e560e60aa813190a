#!/usr/bin/python3
"""Lost pages map the clones of a removed snapshot in a PG's only copy. Its trim waits, and does not keep reloading the shard."""

import os
import time

from _rig import MIB, Rig, write_all
from _store import address_leaves, damage_leaf

with Rig() as rig:
    pool = rig.pool("p")
    scratch = rig.pool("scratch")
    names = [f"o{n}" for n in range(24)]
    write_all(pool, ((name, 0, os.urandom(MIB)) for name in names), depth=4)
    pool.create_snap("s")
    write_all(pool, ((name, 0, os.urandom(MIB)) for name in names), depth=4)
    rig.pass_checkpoints(scratch)

    rig.stop_osd()
    leaves = address_leaves(rig.device())
    for leaf in leaves[1 :: len(leaves) // 2]:
        damage_leaf(rig.device(), leaf)
    rig.start_osd()
    rig.await_active()
    pool.remove_snap("s")
    rig.await_damage()

    # A refused write may be tried again after 10 s.
    time.sleep(15)
    assert rig.log().count("reloads its PGs") <= 1
