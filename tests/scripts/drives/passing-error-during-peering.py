"""A block of the only current replica reads wrong for two seconds while the other returns, which still gets it."""

import os
import time

import _store
from harness import Cluster, until

DATA = os.urandom(256 << 10)


def flip_block():
    for offset in offsets:
        _store.flip_bit(device, offset + 100)


with Cluster("own", "--port", os.environ["PORT"], "--osds", 2, "--osd-size", "256MiB", "--pool", "blip:2:1") as c:
    c.command("osd primary-affinity", id=1, weight=0.0)
    c.command("osd pool set", pool="blip", var="min_size", val="1")
    pool = c.client.open_ioctx("blip")
    pool.write_full("object", os.urandom(len(DATA)))
    outdated = c.stop("osd.1")
    pool.write_full("object", DATA)

    # A restart empties the cache.
    c.start("osd.0", c.stop("osd.0"))
    pool.write_full("other", b"data")
    device = c.directory / "osd.0/block"
    offsets = list(_store.offsets_of(device, DATA[8192:12288]))

    flip_block()
    c.start("osd.1", outdated)
    until("osd.1 is up", lambda: c.command("osd stat")["num_up_osds"] == 2, pause=0.02)
    time.sleep(2)
    flip_block()

    pool.write_full("other", b"both replicas have this")
    c.stop("osd.0")
    assert pool.read("object", len(DATA)) == DATA
