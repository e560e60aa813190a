"""Writes through a gateway complete in turn although they wait for a limit for longer than their fence lasts."""

import json
import os

from harness import KERMES, Cluster, run, until

PORT = int(os.environ["PORT"])
NQN = "nqn.2026-01.io.kermes:dev"
CEPH = ["ceph", "--conf", "d/ceph.conf"]

with Cluster("d", "--port", PORT, "--osds", 1, "--osd-size", "1GiB", "--nvmeof", PORT + 80):
    run(*CEPH, "osd", "qos", "set", "image", "rbd/nvme", "iops=15")
    until("the limit is in force", lambda: "no such image" not in run(*CEPH, "osd", "qos", "ls"))
    # The queue holds eight seconds of the limit. The benchmark ends only when all of its commands have completed.
    target = [f"127.0.0.1:{PORT + 80}", "--nqn", NQN, "--hostnqn", f"{NQN}-host", "--overwrite"]
    load = ["--workload", "randwrite", "--depth", "120", "--warm-up", "10", "--seconds", "20", "--json"]
    report = json.loads(run(KERMES, "bench", "nvmeof", *target, *load))
    # A write that lost its place would wait for the whole queue again.
    assert report["iops"] < 18 and report["max_us"] < 1.9 * report["p50_us"], report
