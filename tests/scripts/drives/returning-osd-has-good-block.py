#!/usr/bin/python3
"""An OSD is away, a block rots on another, and the first returns with its good copy. That copy
is used, in a 2+1 pool as in a pool of two replicas."""

import os

from _rig import BLOCK, Rig, ends
from harness import until


def check_block_survives(pool):
    block = os.urandom(BLOCK)
    pool.write_full("small", block)
    stays, away = rig.place(pool, "small")["acting"][:2]
    rig.stop_osd(away)
    pool.write("small", b"later", BLOCK)
    pool.write_full("last", b".")
    rig.spoil(stays, block)

    rig.start_osd(away)
    rig.await_states("clean", lambda state: state.startswith("active+clean"))
    rig.order("repair", pool)
    until(f"{pool.name} has the block", lambda: ends("a read", lambda: pool.read("small", BLOCK)) == block)
    rig.await_clean()


with Rig(osds=3, size="400MiB") as rig:
    replicas = rig.pool("replicas", size=2)
    rig.set_pool("replicas", "min_size", 1)
    check_block_survives(replicas)
    check_block_survives(rig.coded_pool("coded"))
