"""A store with fixed regions is upgraded, and a pool of one PG then fills the device, on an OSD with two cores."""

import json
import os
import signal
import subprocess
import time

import rados
from harness import Cluster, crc32c

signal.alarm(240)
KERMES, PORT = os.environ["KERMES"], int(os.environ["PORT"])
cluster = Cluster("shared", "--port", PORT, "--web-port", PORT + 90)
DIR = cluster.directory
DEVICE = DIR / "osd.0" / "block"
BLOCK, OBJECT = 4096, 1 << 20
# Bits of the features in docs/formats.md.
ALIGNED, UPGRADED = 1 << 6, 1 << 1 | 1 << 3 | 1 << 5 | 1 << 7


def kermes(*args):
    done = subprocess.run([KERMES, *map(str, args)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, (args, done.stdout, done.stderr)
    return done.stdout


def superblocks():
    """The offset and the features of both copies."""
    with DEVICE.open("rb") as device:
        offsets = (0, DEVICE.stat().st_size - BLOCK)
        return {at: int.from_bytes(os.pread(device.fileno(), 4, at + 76), "little") for at in offsets}


def downgrade(offset):
    """A store in which no segment has moved differs from one with fixed regions only in its superblocks."""
    with DEVICE.open("r+b") as device:
        block = bytearray(os.pread(device.fileno(), 128, offset))
        block[76:80], block[90:92] = ALIGNED.to_bytes(4, "little"), bytes(2)
        block[16:20] = crc32c(block[20:]).to_bytes(4, "little")
        os.pwrite(device.fileno(), block, offset)


def contents(number):
    return number.to_bytes(4, "little") * (OBJECT // 4)


cluster.up("--osds", 1, "--cores-per-osd", 2, "--shards", 4, "--osd-size", "160MiB", "--pool", "p:1:1")
try:
    cluster.down()
    for offset in superblocks():
        downgrade(offset)
    cluster.up()
    assert set(superblocks().values()) == {ALIGNED | UPGRADED}, superblocks()
    with rados.Rados(conffile=str(DIR / "ceph.conf")) as client, client.open_ioctx("p") as pool:
        while not (capacity := client.get_cluster_stats()["kb"] << 10):
            time.sleep(0.1)
        count = capacity * 85 // 100 // OBJECT
        assert count * OBJECT > DEVICE.stat().st_size * 2 // 5, capacity
        for number in range(count):
            pool.write_full(f"o{number}", contents(number))
    cluster.kill("osd.0")
    cluster.down()
    assert not json.loads(kermes("store", "fsck", "--device", DEVICE, "--format", "json"))["faults"]
    cluster.up()
    with rados.Rados(conffile=str(DIR / "ceph.conf")) as client, client.open_ioctx("p") as pool:
        for number in range(count):
            assert pool.read(f"o{number}", OBJECT) == contents(number), number
finally:
    cluster.down("--wipe")
