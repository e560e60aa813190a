"""Under light guests a write takes little more than one device request on each replica.

The sweep follows when the OSDs rest, and `kermes bench rados` counts it as deferred work.
"""

import json
import os
from contextlib import ExitStack
from pathlib import Path

from harness import KERMES, Cluster, run

PORT, OSDS = int(os.environ["PORT"]), 3
BENCH = [KERMES, "bench", "rados", "--conf", "own/ceph.conf", "--pool", "rbd", "--fill", 60, "--warm-up", 0, "--json"]
# A test build could not keep up with more, and would then gather writes into fewer records.
GUESTS = ["--workload", "mixed", "--jobs", 8, "--rate", 50, "--poisson", "--seconds", 20]


def drive(number):
    """Returns a loop device that needs no flushes, like an enterprise drive."""
    run("truncate", "--size", "512M", f"drive{number}")
    device = Path(run("losetup", "--find", "--show", f"drive{number}").strip())
    cleanup.callback(run, "losetup", "--detach", device)
    cache = Path("/sys/block", device.name, "queue/write_cache")
    cleanup.callback(cache.write_text, cache.read_text())
    cache.write_text("write through")
    return device


def requests():
    """The reads and writes of all drives, with those that the kernel has merged."""
    rows = [Path("/sys/block", device.name, "stat").read_text().split() for device in drives]
    return sum(int(row[field]) for row in rows for field in (0, 1, 4, 5))


def counter(name):
    dumps = [json.loads(cluster.client.osd_command(osd, '{"prefix": "perf dump"}', b"")[1]) for osd in range(OSDS)]
    return sum(section[name] for dump in dumps for title, section in dump.items() if title.startswith("store-shard-"))


with ExitStack() as cleanup:
    drives = [drive(number) for number in range(OSDS)]
    devices = [word for device in drives for word in ("--device", device)]
    layout = ["--osds", OSDS, "--pool", f"rbd:{OSDS}:32", *devices, "--force"]
    cluster = cleanup.enter_context(Cluster("own", "--port", PORT, "--web-port", PORT + 90, *layout))
    run(*BENCH, "--workload", "randread", "--rate", 10, "--seconds", 1)

    before = requests()
    report = json.loads(run(*BENCH, *GUESTS, "--settle", 0))
    # Each read takes one request, and so does the search for each object.
    of_writes = requests() - before - report["reads"] - report["objects"]
    for_each = of_writes / (OSDS * report["writes"])
    print(f"{for_each:.3f} device requests on each replica for each of {report['writes']} writes")
    assert for_each <= 1.3 and report["deferred_seconds"] is None, report
    assert counter("in_place_bytes") == 0 < counter("displaced_bytes")

    report = json.loads(run(*BENCH, "--workload", "randwrite", "--rate", 100, "--seconds", 1))
    deferred = report["deferred_written_bytes_per_op"] * report["ops"]
    print(f"{deferred:.0f} bytes were written up to {report['deferred_seconds']:.1f} s after the next load")
    assert report["is_deferred_complete"] and counter("displaced_bytes") == 0, report
    assert deferred >= 0.9 * counter("in_place_bytes") > 0, report
