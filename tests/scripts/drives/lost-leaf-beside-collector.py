#!/usr/bin/python3
"""The primary of an erasure-coded PG has lost a page, and the PG cannot do without it. Replaced chunks are still removed."""

import os

from _rig import MIB, Rig, lose_leaf, unreadable_objects, write_all
from harness import until


def used_mebibytes():
    return max(osd["kb_used"] for osd in rig.command("osd df")["nodes"]) >> 10


with Rig(osds=3, size="512MiB") as rig:
    pool = rig.coded_pool("coded")
    rig.set_pool("coded", "min_size", 3)
    scratch = rig.pool("scratch", 1, 3)
    objects = {f"o{n}": os.urandom(16384) for n in range(600)}
    write_all(pool, ((name, 0, data) for name, data in objects.items()))
    primary = rig.place(pool, "o1")["acting_primary"]
    rig.pass_checkpoints(scratch, primary)

    lose_leaf(rig, primary)
    rig.start_osd(primary)
    rig.await_active()
    unreadable_objects(pool, objects)
    rig.await_damage(primary)

    data = os.urandom(MIB)
    for _ in range(200):
        pool.write_full("large", data)
    rig.await_states("reported", lambda state: state.startswith("active"))
    until("the replaced chunks are removed", lambda: used_mebibytes() < 50)
