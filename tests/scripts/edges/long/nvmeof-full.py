"""Every command of a host and of an operator ends when a quota is exceeded, and when the OSDs are full."""
import os
import struct
import sys

sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", area) for area in ("images", "full")]
import rbd
from _cluster import cluster
from _nvme import BLOCK, CAPACITY_EXCEEDED, MIB, PORT, WRITE, Disk, Target
from harness import run, until

REGISTER, DEPTH, DATA = 0x0D, 16, os.urandom(16 << 10)


def fill_quota(disk):
    assert target.command("osd pool set-quota", pool="rbd", field="max_objects", val="1")[0] == 0
    until("a write fails", lambda: disk.write(0, b"data") == CAPACITY_EXCEEDED)


def fill_devices(_):
    """The write that finds the OSDs full comes before the map that says so."""
    disk = Disk(target.serve("filler", create_image=True, size="1G"), PORT + 80)
    for offset in range(0, 1024 * MIB, DEPTH * len(DATA)):
        for index in range(DEPTH):
            disk.io.send(WRITE, [(offset + index * len(DATA)) // BLOCK, 0, len(DATA) // BLOCK - 1], DATA, nsid=disk.nsid)
        if CAPACITY_EXCEEDED in [disk.io.receive()[0] for _ in range(DEPTH)]:
            break
    # The OSDs are only just full, and may still free some space.
    assert target.command("osd set-full-ratio", ratio=0.8)[0] == 0
    until("the pool is full", lambda: "POOL_FULL" in small.checks())


with cluster("rbd:3:4") as small:
    pool, images = small.client.open_ioctx("rbd"), rbd.RBD()
    target = Target(small.client, "--conf", small.conf, port=PORT + 80)
    for fill in (fill_quota, fill_devices):
        name = fill.__name__
        images.create(pool, f"{name}-parent", 16 * MIB)
        with rbd.Image(pool, f"{name}-parent") as image:
            image.write(os.urandom(MIB), 0)
            image.create_snap("base")
            image.protect_snap("base")
        images.clone(pool, f"{name}-parent", "base", pool, f"{name}-clone")
        images.create(pool, f"{name}-later", 16 * MIB)
        disk, idle, large = (
            Disk(target.serve(f"{name}-{size}", create_image=True, size=size), PORT + 80) for size in ("16M", "8M", "8T")
        )
        clone = Disk(target.serve(f"{name}-clone"), PORT + 80)
        assert [disk.write(index * 2 * MIB, b"data") for index in range(8)] == [0] * 8
        fill(disk)

        until("the gateway knows", lambda disk=disk: disk.write(0, b"data") == CAPACITY_EXCEEDED)
        assert [disk.discard(4 * MIB, 4 * MIB), disk.discard(8 * MIB, MIB), disk.zero(12 * MIB)] == [0, 0, 0]
        assert [disk.read(index * 2 * MIB) for index in range(2, 8)] == [b"", b"", b"", b"data", b"", b"data"]
        # Hiding a parent's data takes a new object.
        assert [clone.zero(0), clone.discard(0, 4 * MIB)] == [CAPACITY_EXCEEDED] * 2
        assert idle.read(0) == b"" and idle.io.run(REGISTER, [0], struct.pack("<2Q", 0, 11), nsid=idle.nsid)[0] == 0

        print(target.refusal(f"{name}-new", create_image=True, size="16M"))
        assert f"{name}-new" not in images.list(pool)
        target.nvmeof("namespace resize", nsid=idle.nsid, rbd_image_size="12M")
        assert "enabled" in target.remove(target.serve(f"{name}-later"))
        # There is no space for an object map of this size.
        assert "left exclusive-lock, object-map, fast-diff disabled" in target.remove(large.nsid)
        assert "enabled" in target.remove(disk.nsid)
        run("rbd", "--conf", small.conf, "rm", "--no-progress", f"{name}-16M")
        assert target.command("osd pool set-quota", pool="rbd", field="max_objects", val="0")[0] == 0
        if fill is fill_quota:
            until("a write succeeds again", lambda idle=idle: idle.write(0, b"data") == 0)
