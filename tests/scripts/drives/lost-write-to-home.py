#!/usr/bin/python3
"""A block that ends in its own CRC32C is overwritten by another such block, and the drive loses the sweep's write of that to
its home. A read gives an error, and not the old contents, and a deep check finds the block."""

import os

import rados
from _rig import BLOCK, Rig, ends, store
from _store import offsets_of
from harness import crc32c, until


def ending_in_its_crc():
    """Returns a random block. All of them have the same CRC32C."""
    body = os.urandom(BLOCK - 4)
    return body + crc32c(body).to_bytes(4, "little")


def read():
    return ends("a read", lambda: pool.read("o", BLOCK, 8 * BLOCK))


with Rig() as rig:
    pool = rig.pool("p")
    old, new = ending_in_its_crc(), ending_in_its_crc()
    pool.write_full("o", os.urandom(8 * BLOCK) + old + os.urandom(55 * BLOCK))
    rig.stop_osd()

    [home] = offsets_of(rig.device(), old)
    drive = rig.drive()
    drive.tell(forget=[home])
    rig.start_osd()
    pool.write("o", new, 8 * BLOCK)
    until("the drive has lost the write", lambda: drive.tell()["forgotten"])
    until("the block is read from its home", lambda: read() != new)
    assert isinstance(read(), rados.Error), "the old contents are returned"

    rig.stop_osd()
    done = store("fsck", "--deep", "--device", rig.device())
    assert done.returncode == 1 and "checksum" in done.stdout + done.stderr, done
    rig.start_osd()
