#!/usr/bin/python3
"""No event stalls a core: six OSDs with small metadata caches go through each, and report their longest turns.

The limit only makes sense for an optimised program, which `cargo xtask test --only turns` builds.

A hypervisor pauses a virtual CPU for 10 ms and more at random, and the guest counts some of those pauses as CPU time. Long
work recurs on the same OSD whenever its event does. So the events are repeated until each OSD has passed each of them once.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import rados
from harness import Cluster, run, until

OSDS = 6
# A transaction verifies all leaves of its omap ranges in one turn before it changes any. That is allowed on top of the limit.
VERIFY_MS_PER_KEY = 50e-6
WATCHER = """
import os, sys, rados
cluster = rados.Rados(conffile=os.environ["CEPH_CONF"])
cluster.connect()
pool = cluster.open_ioctx("p")
watches = [pool.watch("watched", lambda *_: None, timeout=15) for _ in range(int(sys.argv[1]))]
print("ready", flush=True)
sys.stdin.read()
os._exit(0)
"""

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
parser.add_argument("--device", default="1750GiB", help="size of each sparse file; one of eight cores has this much of 15 TB")
parser.add_argument("--objects", type=int, default=200_000, help="objects of the replicated pool")
parser.add_argument("--coded-objects", type=int, default=10_000, help="objects of 64 KiB in the 4+2 pool")
parser.add_argument("--keys", type=int, default=200_000, help="omap keys of each of two objects")
parser.add_argument("--snapshots", type=int, default=500, help="snapshots, and clones of one object")
parser.add_argument("--watchers", type=int, default=1500, help="watchers of one object")
parser.add_argument("--cache-mib", type=int, default=4, help="metadata cache of each OSD")
parser.add_argument("--limit-ms", type=float, default=5, help="the longest turn that passes")
parser.add_argument("--rounds", type=int, default=5, help="how often the events are tried at most")
sizes = parser.parse_args()


def ask(send, prefix, **arguments):
    code, output, error = send(json.dumps({"prefix": prefix, "format": "json", **arguments}), b"")
    assert code == 0, f"{prefix}: {error}"
    return json.loads(output) if output.strip() else None


def mon(prefix, **arguments):
    return ask(cluster.mon_command, prefix, **arguments)


def tell(osd, prefix, **arguments):
    return ask(lambda *message: cluster.osd_command(osd, *message), prefix, **arguments)


def osds_up():
    return [osd["osd"] for osd in mon("osd dump")["osds"] if osd["up"]]


def pgs(name):
    return mon("pg ls-by-pool", poolstr=name)["pg_stats"]


def stop(osd):
    daemons.stop(f"osd.{osd}")
    until(f"osd.{osd} is down", lambda: osd not in osds_up())
    until("the PGs serve without it",
          lambda: all("active" in pg["state"] and osd not in pg["acting"] for pg in pgs("p") + pgs("ec")))


def change(name, build):
    with rados.WriteOpCtx() as op:
        build(op)
        pool.operate_write_op(op, name)


def set_keys(name, numbers):
    keys = tuple(f"{number:08}" for number in numbers)
    change(name, lambda op: pool.set_omap(op, keys, (bytes(100),) * len(keys)))


def fill_omap(name):
    for first in range(0, sizes.keys, 1000):
        set_keys(name, range(first, min(first + 1000, sizes.keys)))


def fill():
    bench = ["bench", 3000, "write", "-t", 64, "--no-cleanup", "--no-hints", "--max-objects"]
    run("rados", "-p", "p", *bench, sizes.objects, "-b", 16, "--write-xattr")
    run("rados", "-p", "ec", *bench, sizes.coded_objects, "-b", 64 << 10)
    fill_omap("copied")
    for name in ("cloned", "watched"):
        pool.write_full(name, bytes(64 << 10))


def stop_replica():
    stop(pgs("p")[0]["acting"][-1])
    for number in range(100):
        pool.write(f"missed{number}", bytes(4096), 0)


def restart_coded():
    stop(pgs("ec")[0]["acting"][0])
    daemons.up()


def remove_range():
    change("trimmed", lambda op: pool.remove_omap_range2(op, "0", "9"))


def take_snapshot():
    snapshots.append(pool.create_self_managed_snap())
    pool.set_self_managed_snap_write(snapshots)


def write_after_snapshot():
    take_snapshot()
    set_keys("copied", [0])


def make_clones():
    for number in range(sizes.snapshots):
        take_snapshot()
        pool.write("cloned", bytes(4096), number % 16 * 4096)


def scrub():
    before = {pg["pgid"]: pg["last_deep_scrub_stamp"] for pg in pgs("p") + pgs("ec")}
    for pg in before:
        mon("pg deep-scrub", pgid=pg)
    until("all PGs are scrubbed",
          lambda: all(pg["last_deep_scrub_stamp"] != before[pg["pgid"]] for pg in pgs("p") + pgs("ec")), seconds=1800)
    assert not any("inconsistent" in pg["state"] for pg in pgs("p") + pgs("ec"))


def list_objects():
    names = run("rados", "-p", "p", "ls").splitlines()
    assert len(set(names)) == len(names) >= sizes.objects, len(names)


def remove_snapshots():
    pool.set_self_managed_snap_write([])
    while snapshots:
        pool.remove_self_managed_snap(snapshots.pop(0))
    until("the snapshots are purged", lambda: not mon("osd dump")["removed_snaps_queue"], seconds=1800)


def watch():
    """The watchers register, get notifications, ping, and expire together."""
    command = [sys.executable, "-c", WATCHER, str(sizes.watchers)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as watcher:
        assert watcher.stdout.readline() == "ready\n"
        for _ in range(6):
            pool.notify("watched", "news", timeout_ms=60_000)
            pool.write("watched", bytes(4096), 0)
            time.sleep(1)
    until("the watchers have expired", lambda: not run("rados", "-p", "p", "listwatchers", "watched"), pause=2)


def measure(name, event):
    """Prints the row of an event, and returns the OSDs that had too long a turn."""
    for osd in osds_up():
        tell(osd, "perf reset", var="all")
    begin = time.monotonic()
    event()
    seconds = time.monotonic() - begin
    # Some work follows the event in the background.
    time.sleep(2)
    turns = {osd: tell(osd, "perf dump", logger="turns-core-0")["turns-core-0"] for osd in osds_up()}
    worst = max(turns, key=lambda osd: turns[osd]["longest_seconds"])
    longest, count = turns[worst]["longest_seconds"] * 1000, sum(of["over_5ms"] for of in turns.values())
    print(f"{name:<36}{seconds:>8.1f}{longest:>12.1f}{worst:>5}{count:>12}", flush=True)
    verifies = sizes.keys if event in (remove_range, write_after_snapshot) else 0
    limit_ms = sizes.limit_ms + verifies * VERIFY_MS_PER_KEY
    return {osd for osd, of in turns.items() if of["longest_seconds"] * 1000 > limit_ms}


def run_round():
    """Returns the pairs of an event and an OSD that have failed."""
    fill_omap("trimmed")
    print(f"{'event':<36}{'seconds':>8}{'longest ms':>12}{'osd':>5}{'above 5 ms':>12}")
    return {(name, osd) for name, event in EVENTS.items() for osd in measure(name, event)}


EVENTS = {
    "a replica stops": stop_replica,
    "it starts and recovers": lambda: daemons.up(),
    "an OSD of a 4+2 pool restarts": restart_coded,
    "an uncached omap range is removed": remove_range,
    "an omap is written after a snapshot": write_after_snapshot,
    "an object gets many clones": make_clones,
    "a deep scrub": scrub,
    "a listing": list_objects,
    "the snapshots are removed": remove_snapshots,
    "many watchers": watch,
}

signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
with ExitStack() as cleanup:
    home = Path(cleanup.enter_context(tempfile.TemporaryDirectory())) / "c"
    os.environ["CEPH_CONF"] = str(home / "ceph.conf")
    # A hypervisor can take 4 ms to provide one huge page, which the guest counts as CPU time of the turn that touches it.
    os.environ["MIMALLOC_ALLOW_THP"] = "0"
    layout = ["--osds", OSDS, "--cores-per-osd", 1, "--osd-size", sizes.device, "--pool", "p:3:2", "--pool", "ec:4+2:2"]
    daemons = cleanup.enter_context(Cluster(home, "--port", os.environ["PORT"], *layout))
    cluster = cleanup.enter_context(rados.Rados(conffile=os.environ["CEPH_CONF"], conf={"rados_osd_op_timeout": "600"}))
    pool = cleanup.enter_context(cluster.open_ioctx("p"))
    snapshots = []
    for name in ("p", "ec"):
        mon("osd pool set", pool=name, var="pg_autoscale_mode", val="off")
    mon("config set", who="global", name="mgr/balancer/active", value="false")
    mon("config set", who="osd", name="seastore_max_cache_size", value=f"{sizes.cache_mib}M")
    fill()
    failed, rounds = run_round(), 1
    while failed and rounds < sizes.rounds:
        failed, rounds = failed & run_round(), rounds + 1
assert not failed, f"turns are too long in each of {rounds} rounds, by event and OSD: {sorted(failed)}"
print(f"no turn above {sizes.limit_ms:g} ms recurred, apart from the verification of large omaps; rounds: {rounds}")
