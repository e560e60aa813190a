"""A write whose object's chunk was dropped ends, although clients keep other pushes going."""

import os
import time

import rados
from harness import Cluster, until

# The large values do not fit in a session at once.
LARGE, SMALL = 60, 600
VALUE, DATA = os.urandom(8 << 20), os.urandom(1 << 20)


def wait_for_up_osds(count):
    until("OSDs are up", lambda: c.command("status")["osdmap"]["num_up_osds"] == count, pause=0.05)


options = "--port", os.environ["PORT"], "--osds", 3, "--osd-size", "2GiB", "--pool", "p:3:1"
with Cluster("own", *options) as c:
    pool = c.client.open_ioctx("p")
    _, returning, gone = c.command("pg ls")["pg_stats"][0]["acting"]
    command = c.kill(f"osd.{returning}")
    wait_for_up_osds(2)
    for n in range(LARGE):
        with rados.WriteOpCtx() as op:
            pool.set_omap(op, ("key",), (VALUE,))
            pool.operate_write_op(op, f"large{n}")
    for n in range(SMALL):
        pool.write_full(f"small{n}", DATA)

    # Below min_size, each write waits for the push of its object.
    c.kill(f"osd.{gone}")
    wait_for_up_osds(1)
    c.start(f"osd.{returning}", command)
    pool.write("new", b"new")
    large = [pool.aio_write(f"large{n}", b"new") for n in range(LARGE)]
    small = []
    while not all(write.is_complete() for write in large):
        assert len(small) < 180, f"{sum(not write.is_complete() for write in large)} writes wait"
        small.append(pool.aio_write(f"small{len(small)}", b"new"))
        time.sleep(0.5)

    for write in large + small:
        write.wait_for_complete()
        assert write.get_return_value() == 0
