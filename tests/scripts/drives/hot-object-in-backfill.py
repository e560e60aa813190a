#!/usr/bin/python3
"""A PG moves while a client keeps writing to an object with a bad part: first an xattr that the other replica has,
then a block that none has. The writes overtake each round of the repair that does not hold them back."""

import collections
import os
import threading
import time

from _rig import BLOCK, MIB, Rig, write_all
from harness import until


def place_on(pool, osds):
    rig.command("osd pg-upmap", pgid=rig.place(pool, "hot")["pgid"], id=[str(osd) for osd in osds])


def settled_pool(name):
    pool = rig.pool(name, size=2)
    place_on(pool, [0, 1])
    rig.await_clean()
    return pool


def has_moved(pool):
    [pg] = rig.pgs(pool.name)
    return pg["acting"] == [0, 2] and pg["state"].startswith("active+clean")


def move_under_writes(pool):
    done = threading.Event()

    def write_without_pause():
        flying = collections.deque()
        while not done.is_set():
            flying.append(pool.aio_write("hot", bytes([1]) * BLOCK, 0))
            if len(flying) == 4:
                flying.popleft().wait_for_complete()

    for drive in rig.drives.values():
        drive.tell(read_takes=0.005)
    writer = threading.Thread(target=write_without_pause, daemon=True)
    writer.start()
    time.sleep(1)

    place_on(pool, [0, 2])
    until(f"{pool.name} has moved", lambda: has_moved(pool))
    done.set()
    writer.join()
    for drive in rig.drives.values():
        drive.tell(read_takes=0)


with Rig(osds=3, size="1GiB") as rig:
    rig.configure("osd_mclock_profile", "high_recovery_ops")
    values, blocks = settled_pool("values"), settled_pool("blocks")
    value, data = os.urandom(600 << 10), os.urandom(4 * MIB)
    values.set_xattr("hot", "large", value)
    blocks.write_full("hot", data)
    for pool in values, blocks:
        write_all(pool, [("log", 0, b".")] * 2500, 250)

    rig.spoil(0, value[300000:300200])
    for osd in 0, 1:
        rig.spoil(osd, data[2 * MIB : 2 * MIB + BLOCK])
        rig.stop_osd(osd)
        rig.drive(osd)
        rig.start_osd(osd)
    rig.await_active()

    move_under_writes(values)
    assert values.get_xattr("hot", "large") == value
    move_under_writes(blocks)
    assert blocks.read("hot", MIB, MIB) == data[MIB : 2 * MIB]
