"""The requests of a round grow no faster than its images, and the leader answers meanwhile.

It compares 100 images with 1,000; `IMAGES=1000` compares 1,000 with 10,000. Needs libfaketime.
"""

import json
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import rbd
from _clock import Clock
from harness import KERMES, Cluster, run, until

IMAGES = int(os.environ.get("IMAGES", "100"))
DIR = Path("costs").absolute()
os.environ["CEPH_CONF"] = str(DIR / "ceph.conf")


def requests():
    return json.loads(run("ceph", "tell", "osd.0", "perf", "dump"))["osd"]["op"]


def children():
    tasks = Path(f"/proc/{cluster.pid('mon.a')}/task")
    return {pid for path in tasks.glob("*/children") for pid in path.read_text().split()}


def measure(hour):
    """Runs a round, and returns its requests."""
    before, processes, slowest, is_over = requests(), set(), [0], threading.Event()

    def ask():
        while not is_over.wait(0.2):
            began = time.monotonic()
            cluster.command("mon stat")
            slowest[0] = max(slowest[0], time.monotonic() - began)

    def has_ended():
        running = children()
        processes.update(running)
        return not running

    asker = threading.Thread(target=ask, daemon=True)
    asker.start()
    clock.set(hour)
    processes.update(until("the round begins", children, pause=0.01))
    began = time.monotonic()
    until("the round ends", has_ended, seconds=3600, pause=0.05)
    seconds = time.monotonic() - began
    is_over.set()
    asker.join()
    assert len(processes) == 1, processes
    count = requests() - before
    print(f"hour {hour}: {count} requests in {seconds:.1f} s; the slowest reply of the leader took {slowest[0]:.2f} s")
    return count


with Cluster(DIR, "--port", os.environ["PORT"], "--osds", 1, "--osd-size", "4GiB", "--pool", "rbd:1:8") as cluster:
    clock = Clock(cluster)
    run(KERMES, "rbd", "pool", "init", "rbd")
    run(KERMES, "rbd", "snap", "schedule", "add", "rbd/", "--every=1h", "--keep=1")
    io, costs = cluster.client.open_ioctx("rbd"), []
    for hour, numbers in (1, range(IMAGES)), (3, range(IMAGES, 10 * IMAGES)):
        with ThreadPoolExecutor(16) as threads:
            list(threads.map(lambda number: rbd.RBD().create(io, f"disk{number}", 1 << 20), numbers))
        measure(hour)
        # This round also removes a snapshot of each image.
        costs.append(measure(hour + 1))
        for number in numbers[:: IMAGES // 10]:
            with rbd.Image(io, f"disk{number}", read_only=True) as image:
                [snapshot] = image.list_snaps()
                assert snapshot["name"].startswith(clock.stem(hour + 1))
    assert costs[1] <= 10 * costs[0], costs
