"""`kermes bench rados --fill` fills a pool to that level, and refuses a pool that holds other data."""

import json
import subprocess

from harness import KERMES, ceph, run, until


def bench(*options):
    load = ["--pool=rbd", "--workload=randread", "--seconds=1", "--warm-up=0", "--json"]
    return subprocess.run([KERMES, "bench", "rados", *load, *options], capture_output=True, text=True, check=False)


def percent_used():
    stats = ceph("df")["pools"][0]["stats"]
    return 100 * stats["stored"] / max(1, stats["stored"] + stats["max_avail"])


refused = bench("--fill=4")
assert refused.returncode == 1 and "needs a pool of its own" in refused.stderr, refused
for name in run("rados", "-p", "rbd", "ls").split():
    run("rados", "-p", "rbd", "rm", name)
until("the pool has free space", lambda: ceph("df")["pools"][0]["stats"]["max_avail"])
done = bench("--fill=4")
assert done.returncode == 0 and json.loads(done.stdout)["fill"] == 4, done
until("the pool is 4% full", lambda: 3.5 < percent_used() < 4.5)
refused = bench("--fill=1")
assert refused.returncode == 1 and "an earlier run left" in refused.stderr, refused
