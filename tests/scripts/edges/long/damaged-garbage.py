"""An OSD goes on freeing space after the removal of an object whose omap has a damaged page."""

import os

import rados
from harness import Cluster

PORT, MIB = int(os.environ["PORT"]), 1 << 20
OPTIONS = ["--osds", 1, "--osd-size", "256MiB", "--pool", "p:1:1", "--port", PORT, "--web-port", PORT + 90]

with Cluster("one", *OPTIONS) as cluster, cluster.connect(rados_osd_op_timeout="120").open_ioctx("p") as io:
    keys = tuple(f"{n:05}" for n in range(2000))
    with rados.WriteOpCtx() as op:
        io.set_omap(op, keys, tuple(f"MARK{key}".encode().ljust(100) for key in keys))
        io.operate_write_op(op, "damaged")
    # A checkpoint then has the omap, and the journal does not.
    for _ in range(20):
        io.write_full("kept", b"k" * 4 * MIB)
    cluster.stop("osd.0")
    with (cluster.directory / "osd.0/block").open("r+b") as device:
        contents = device.read()
        assert b"MARK01000" in contents
        device.seek(0)
        device.write(contents.replace(b"MARK01000", b"XARK01000"))
    cluster.up()
    io.remove_object("damaged")
    for _ in range(14):
        io.write_full("large", b"l" * 20 * MIB)
        io.remove_object("large")
    assert io.read("kept", 4 * MIB) == b"k" * 4 * MIB
