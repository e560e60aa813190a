#!/usr/bin/python3
"""One OSD of a 2+1 pool has lost a metadata page, and its flushes are slow. Every read is right, also while it is drained."""

import os
import random
import threading

from _rig import BLOCK, Rig, fill_coded_pool, lose_leaf, verify, write_all


def read_blocks():
    generator = random.Random(1)
    while not is_over.is_set():
        name = generator.choice(list(objects))
        offset = generator.randrange(256) * BLOCK
        assert pool.read(name, BLOCK, offset) == objects[name][offset : offset + BLOCK], f"{name} at {offset}"
    has_passed.set()


is_over = threading.Event()
has_passed = threading.Event()
with Rig(osds=3, has_spare=True) as rig:
    pool, _, objects = fill_coded_pool(rig)
    lose_leaf(rig)
    rig.drive().tell(flush_takes=0.3)
    rig.start_osd()
    rig.await_active()

    reader = threading.Thread(target=read_blocks, daemon=True)
    reader.start()
    rig.order("deep-scrub", pool)
    rig.await_damage()
    added = {f"new{n}": os.urandom(BLOCK) for n in range(16)}
    write_all(pool, ((name, 0, data) for name, data in added.items()))
    rig.drain()

    is_over.set()
    verify(pool, objects | added)
    reader.join(300)
    assert has_passed.is_set(), "a read has failed"
