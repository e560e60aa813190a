#!/usr/bin/python3
"""The same block of both data chunks of a 2+1 stripe is bad. It is an error only until a client has rewritten both."""

import os

from _rig import BLOCK, MIB, Rig, verify

with Rig(osds=3, size="400MiB") as rig:
    pool = rig.coded_pool("coded")
    data = bytearray(os.urandom(MIB))
    pool.write_full("disk", bytes(data))
    pool.write_full("last", b".")
    offsets = [2 * BLOCK, MIB // 2 + 2 * BLOCK]
    for offset in offsets:
        block = bytes(data[offset : offset + BLOCK])
        rig.spoil(rig.holder(rig.osds, block), block)
        rig.await_clean()

    for offset in offsets:
        data[offset : offset + BLOCK] = block = os.urandom(BLOCK)
        pool.write("disk", block, offset)
    rig.scrub("repair", pool)
    assert pool.read("disk", 4 * BLOCK) == data[: 4 * BLOCK]
    verify(pool, {"disk": data})
