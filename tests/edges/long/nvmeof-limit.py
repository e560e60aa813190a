"""Writes through a gateway complete although they wait for a limit for longer than their fence lasts."""

import os
import subprocess

from harness import KERMES, run, until

PORT = int(os.environ["PORT"])
NQN = "nqn.2026-01.io.kermes:dev"
CEPH = ["ceph", "--conf", "d/ceph.conf"]

run(KERMES, "dev", "up", "--dir", "d", "--port", PORT, "--osds", 1, "--osd-size", "1GiB", "--nvmeof", PORT + 80)
try:
    run(*CEPH, "osd", "qos", "set", "image", "rbd/nvme", "iops=15")
    until("the limit is in force", lambda: "no such image" not in run(*CEPH, "osd", "qos", "ls"))
    # The queue holds eight seconds of the limit. The benchmark ends only when all of its commands have completed.
    target = [f"127.0.0.1:{PORT + 80}", "--nqn", NQN, "--hostnqn", f"{NQN}-host", "--overwrite"]
    load = ["--workload", "randwrite", "--depth", "120", "--warm-up", "8", "--seconds", "8"]
    subprocess.run([KERMES, "bench", "nvmeof", *target, *load], check=True, timeout=300)
finally:
    run(KERMES, "dev", "down", "--dir", "d", "--wipe")
