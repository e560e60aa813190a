#!/usr/bin/python3
"""On OSDs with 32 cores, every core serves its PGs without passing an operation to another core.

It runs with priority, because a client uses the address in the map for a core that takes over a second to answer.
"""

import json
import os
import signal
from pathlib import Path

from harness import Cluster, run

signal.alarm(240)
if os.geteuid() == 0:
    os.nice(-15)
KERMES, PORT = os.environ["KERMES"], int(os.environ["PORT"])
DIR = Path("many").resolve()
CORES, OSDS = 32, 2
os.environ["CEPH_CONF"] = str(DIR / "ceph.conf")


def totals():
    """Client operations and hops between cores, on all OSDs."""
    operations = hops = 0
    for osd in range(OSDS):
        counters = json.loads(run("ceph", "tell", f"osd.{osd}", "perf", "dump"))["osd"]
        operations += counters["op"]
        hops += counters["op_hop"] + counters["subop_hop"]
        pid = (DIR / "pids" / f"osd.{osd}.pid").read_text().strip()
        cores = [name for name in run("ps", "-Lo", "comm=", "-p", pid).split() if name.startswith("core-")]
        assert len(cores) == CORES, cores
    return operations, hops


def growth(command, operations):
    """What `totals` grows by while a command is repeated for at least this many operations."""
    before = now = totals()
    while now[0] - before[0] < operations:
        run(*command)
        now = totals()
    return [new - old for old, new in zip(before, now)]


layout = ["--osds", OSDS, "--cores-per-osd", CORES, "--osd-size", "2GiB", "--pool", "many:2:128"]
with Cluster(DIR, "--port", PORT, "--web-port", PORT + 90, *layout):
    bench = [KERMES, "bench", "rados", "--pool", "many", "--objects", 96, "--depth", 64, "--warm-up", 0]
    for workload in ["randwrite", "randread"]:
        operations, hops = growth([*bench, "--workload", workload, "--seconds", 1, "--settle", 0], 2000)
        assert hops == 0, (workload, operations, hops)
    # Ceph's client knows one address for each OSD, which shows that the counters see hops.
    operations, hops = growth(["rados", "-p", "many", "bench", 1, "write", "-b", 4096, "-t", 16], 100)
    assert hops > operations / 2, (operations, hops)
