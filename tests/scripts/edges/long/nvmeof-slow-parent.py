"""A first write to a clone completes although reading the parent takes longer than the gateway's lease lasts."""
import os
import sys
from pathlib import Path

import rbd
from harness import PATIENCE, run, until

sys.path.insert(0, str(Path(__file__).absolute().parent.parent / "images"))
from _clients import connect
from _nvme import BLOCK, Disk, Target

DATA = os.urandom(16 * BLOCK)
cluster = connect()
pool = cluster.open_ioctx("rbd")
rbd.RBD().create(pool, "slow", len(DATA), order=12)
with rbd.Image(pool, "slow") as image:
    image.write(DATA, 0)
    image.create_snap("base")
    image.protect_snap("base")
rbd.RBD().clone(pool, "slow", "base", pool, "clone", order=16)
disk = Disk(Target(cluster).serve("clone"))
run("ceph", "osd", "qos", "set", "image", "rbd/slow", "iops=2")
until("the limit is in force", lambda: "no such image" not in run("ceph", "osd", "qos", "ls"))
disk.io.socket.settimeout(PATIENCE / 3)
assert disk.write(0, b"x" * BLOCK) == 0
with rbd.Image(pool, "clone", read_only=True) as image:
    assert image.read(0, len(DATA)) == b"x" * BLOCK + DATA[BLOCK:]
