#!/usr/bin/python3
"""Two clones of one snapshot, and their parent, written at random beside a model in memory.

model.py OPERATIONS [SEED]    in the pool rbd of the cluster that CEPH_CONF names

Reads have to be what the model has, at once and at the end, also of the snapshot. Prints what was done;
exits with 1 at the first difference, which it names."""

import random
import sys
import time

import rados
import rbd

SIZE = 24 << 20
ORDER = 20


class Disk:
    """An image and what it should hold."""

    def __init__(self, ioctx, name, data):
        self.name, self.data = name, bytearray(data)
        self.image = rbd.Image(ioctx, name)

    def write(self, offset, data):
        self.image.write(data, offset)
        self.data[offset:offset + len(data)] = data

    def discard(self, offset, length):
        # librbd leaves parts of a discard that are smaller than 64 KiB as they are; zeroes say what is to be there.
        self.image.write_zeroes(offset, length)
        self.data[offset:offset + length] = bytes(length)

    def compare(self, offset, length):
        got, wanted = self.image.read(offset, length), self.data[offset:offset + length]
        if got == wanted:
            return
        at = next(i for i, (a, b) in enumerate(zip(got, wanted)) if a != b)
        sys.exit(f"{self.name}: byte {offset + at} is {got[at]:#x} and not {wanted[at]:#x} "
                 f"(read {offset}~{length})")


def extent(chance):
    """Mostly blocks, at times anything, also across objects."""
    if chance.random() < 0.7:
        offset, length = chance.randrange(SIZE // 4096) * 4096, chance.choice([4096, 4096, 8192, 65536])
    else:
        offset, length = chance.randrange(SIZE), chance.randrange(1, 300_000)
    return offset, min(length, SIZE - offset)


def main():
    operations, seed = int(sys.argv[1]), int(sys.argv[2]) if len(sys.argv) > 2 else 1
    chance = random.Random(seed)
    cluster = rados.Rados(conffile="")
    cluster.connect()
    ioctx = cluster.open_ioctx("rbd")
    images = rbd.RBD()
    images.create(ioctx, "parent", SIZE, ORDER, old_format=False)
    parent = Disk(ioctx, "parent", bytes(SIZE))
    for _ in range(40):
        offset, length = extent(chance)
        parent.write(offset, chance.randbytes(length))
    parent.image.create_snap("s")
    parent.image.protect_snap("s")
    kept = bytes(parent.data)
    for name in "left", "right":
        images.clone(ioctx, "parent", "s", ioctx, name, features=61)
    disks = [parent] + [Disk(ioctx, name, kept) for name in ("left", "right")]
    begin, slowest = time.monotonic(), 0
    for _ in range(operations):
        disk, (offset, length), what = chance.choice(disks), extent(chance), chance.random()
        before = time.monotonic()
        if what < 0.5:
            disk.write(offset, chance.randbytes(length))
        elif what < 0.6:
            disk.discard(offset, length)
        else:
            disk.compare(offset, length)
        slowest = max(slowest, time.monotonic() - before)
    for disk in disks:
        for offset in range(0, SIZE, 1 << 20):
            disk.compare(offset, 1 << 20)
        disk.image.close()
    parent.image = rbd.Image(ioctx, "parent", snapshot="s")
    parent.name, parent.data = "parent@s", kept
    for offset in range(0, SIZE, 1 << 20):
        parent.compare(offset, 1 << 20)
    parent.image.close()
    ioctx.close()
    cluster.shutdown()
    print(f"{operations} operations on a parent and two clones in {time.monotonic() - begin:.0f} s, "
          f"the slowest took {slowest:.1f} s")


main()
