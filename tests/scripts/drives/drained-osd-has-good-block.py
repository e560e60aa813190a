#!/usr/bin/python3
"""An OSD is drained while it is away, and a block rots on another. It has the last good copy then,
so it is not safe to destroy until the PG is repaired. That holds for replicas and for 2+1."""

import os

import rados
from _rig import BLOCK, Rig, ends
from harness import until


def is_safe(osd):
    return rig.command("osd safe-to-destroy", ids=[str(osd)])["safe_to_destroy"] == [osd]


def await_rest():
    rig.await_states("at rest", lambda state: state in ("active+clean", "active+clean+inconsistent"))


def check_block_survives(pool):
    def read():
        return ends("a read", lambda: pool.read("small", BLOCK))

    block = os.urandom(BLOCK)
    pool.write_full("small", block)
    pool.write_full("last", b".")
    stays, away = rig.place(pool, "small")["acting"][:2]
    rig.stop_osd(away)
    rig.spoil(stays, block)
    rig.command("osd out", ids=[str(away)])
    await_rest()
    assert isinstance(read(), rados.Error)
    assert not is_safe(away), f"osd.{away} is down with the last copy, and is called safe to destroy"

    rig.start_osd(away)
    await_rest()
    assert read() == block or not is_safe(away), f"osd.{away} has the last copy, and is called safe to destroy"

    rig.command("osd in", ids=[str(away)])
    await_rest()
    rig.order("repair", pool)
    until(f"{pool.name} has the block", lambda: read() == block)
    rig.await_clean()
    rig.command("osd out", ids=[str(away)])
    until(f"osd.{away} is safe to destroy", lambda: is_safe(away))
    rig.command("osd in", ids=[str(away)])
    rig.await_clean()


with Rig(osds=4, size="400MiB") as rig:
    replicas = rig.pool("replicas", size=2)
    rig.set_pool("replicas", "min_size", 1)
    check_block_survives(replicas)
    check_block_survives(rig.coded_pool("coded"))
