#!/usr/bin/python3
"""With size 3 and min_size 2, one OSD is gone and another returns after missing many writes.

Writes have to complete while it is still being recovered. The longest wait is printed.
MISSED_MIB sets how much it misses.
"""

import os
import time

from harness import Cluster, until

MISSED_MIB = int(os.environ.get("MISSED_MIB", "1024"))


def wait_for_osds(count):
    until(f"{count} OSDs are up", lambda: cluster.command("status")["osdmap"]["num_up_osds"] == count, pause=0.02)


options = ["--osds", 3, "--osd-size", f"{2 * MISSED_MIB + 512}MiB", "--pool", "p:3:8"]
with Cluster("cluster", "--port", os.environ["PORT"], *options) as cluster:
    pool = cluster.connect(rados_osd_op_timeout="300").open_ioctx("p")
    command = cluster.kill("osd.1")
    wait_for_osds(2)
    block = os.urandom(1 << 20)
    for n in range(MISSED_MIB):
        pool.write_full(f"object{n}", block)
    cluster.kill("osd.2")
    wait_for_osds(1)
    cluster.start("osd.1", command)
    wait_for_osds(2)

    waits, during_recovery = [], 0
    while len(waits) < 20 or any("remapped" in state for state in cluster.states()):
        start = time.monotonic()
        pool.write(f"object{len(waits) % MISSED_MIB}", b"new")
        waits.append(time.monotonic() - start)
        during_recovery += any(
            "active" in state and "remapped" in state for state in cluster.states()
        )
    print(
        f"{len(waits)} writes, {during_recovery} during recovery, longest {max(waits):.3f} s"
    )
    assert during_recovery > 0
    for n in range(min(len(waits), MISSED_MIB)):
        assert pool.read(f"object{n}", 1 << 20) == b"new" + block[3:], n
