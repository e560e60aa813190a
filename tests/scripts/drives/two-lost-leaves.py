#!/usr/bin/python3
"""One OSD of a 2+1 pool has lost two neighbouring pages, and one chunk has blocks on both. All objects keep their contents."""

import itertools

from _rig import MIB, Rig, fill_coded_pool, verify
from _store import address_leaves, damage_leaf

# The groups of addresses that an object gets at a time.
WINDOW = 16

with Rig(osds=3, has_spare=True) as rig:
    pool, _, objects = fill_coded_pool(rig, lambda n: 5 * MIB // 2 if n % 3 else 400 << 10)
    rig.stop_osd()
    pairs = itertools.pairwise(address_leaves(rig.device())[2:])
    for leaf in next((one, other) for one, other in pairs if one.groups[-1] // WINDOW == other.groups[0] // WINDOW):
        damage_leaf(rig.device(), leaf)
    rig.start_osd()
    rig.await_active()

    verify(pool, objects)
    rig.order("deep-scrub", pool)
    rig.await_damage()
    verify(pool, objects)
    rig.drain()
    rig.stop_osd()
    verify(pool, objects)
