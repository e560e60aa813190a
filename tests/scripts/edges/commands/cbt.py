"""`kermes rados` takes the command lines of cbt's radosbench, and prints what cbt parses."""

import os
import re

from harness import KERMES, run

rados = [KERMES, "rados", "-c", os.environ["CEPH_CONF"]]
assert int(re.search(r"version (\d+)", run(*rados, "-v"))[1]) >= 10


def bench(words, more):
    output = run(*rados, *f"-p rbd bench {words} --concurrent-ios 4 {more} --no-cleanup".split())
    pairs = [line.split(":") for line in output[output.index("Total time run") :].splitlines()]
    totals = {name: float(value) for name, value in pairs}
    assert {"Bandwidth (MB/sec)", "Average IOPS", "Stddev IOPS", "Average Latency(s)"} < set(totals), totals
    return totals


for more in ("--run-name host-0", "--write-omap --run-name keys host-0"):
    assert bench("-b 4096 300 write", f"--max-objects 10 {more}")["Total writes made"] == 10
    assert bench("300 seq", more)["Total reads made"] == 10
assert run("rados", "-p", "rbd", "listomapkeys", "keys_object9") == "bench\n"
