#!/usr/bin/python3
"""One of three replicas has lost a page that maps blocks in most segments, and no block is rewritten in place. Overwrites go on,
because the OSD is set aside when its dead blocks have filled it. It can be drained."""

import os
import random

from _rig import BLOCK, MIB, Rig, write_all
from _store import address_leaves, damage_leaf

generator = random.Random(1)
with Rig(osds=3, has_spare=True) as rig:
    rig.configure("seastore_rewrite_in_place", "never")
    pool = rig.pool("p", 4, 3)
    scratch = rig.pool("scratch", 1, 3)
    blocks = [(f"o{n}", at * BLOCK) for n in range(32) for at in range(1024)]
    generator.shuffle(blocks)
    data = os.urandom(BLOCK)
    write_all(pool, ((name, at, data) for name, at in blocks))
    write_all(scratch, ((f"ballast{n}", 0, os.urandom(MIB)) for n in range(32)), depth=4)
    rig.pass_checkpoints(scratch)

    rig.stop_osd()
    leaves = address_leaves(rig.device())
    damage_leaf(rig.device(), leaves[len(leaves) // 3])
    rig.start_osd()
    rig.await_active()
    rig.order("deep-scrub", pool)
    rig.await_damage()

    large = os.urandom(256 << 10)
    overwrites = ((f"o{generator.randrange(32)}", generator.randrange(16) << 18, large) for _ in range(2000))
    write_all(pool, overwrites, depth=8)
    # A PG whose write needs the lost page leaves the OSD, which the others may then not fill.
    assert "OSD_UNCLEANABLE" in rig.describe() or "beside a lost page" in rig.log(0)
    rig.drain()
