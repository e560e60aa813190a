"""An object that a client keeps writing is recovered, although its chunks wait for seconds behind other PGs' writes."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from threading import Event

from harness import Cluster, run, skip, until

PORT = int(os.environ["PORT"])
# The client runs in this group, which tells its connections from those between OSDs.
CLIENT_GROUP = 65534
# A write to the other pool takes over three seconds of this link, and a chunk's first timeout is two.
RATE = "20mbit"
LARGE = os.urandom(8 << 20)
BUSY = bytearray(os.urandom(2 << 20))
# A replica that misses only a few writes is recovered during peering, while clients wait.
OBJECTS = 16


def slow_down_replication():
    """Limits what daemons send to the ports of OSDs."""
    run("tc", "qdisc", "add", "dev", "lo", "root", "handle", "1:", "htb")
    run("tc", *f"class add dev lo parent 1: classid 1:1 htb rate {RATE}".split())
    rule = f"meta skgid != {CLIENT_GROUP} tcp dport {PORT + 10}-{PORT + 99} meta priority set 1:1"
    run("nft", "--file", "-", input=f"table ip slow {{\nchain output {{\ntype filter hook output priority 0\n{rule}\n}}\n}}\n")


def fill_link():
    while not has_ended.is_set():
        other.write_full("large", LARGE)


def keep_writing():
    while not has_ended.wait(1):
        for offset in range(0, len(BUSY), 1 << 20):
            BUSY[offset : offset + 8] = word = os.urandom(8)
            pool.aio_write("busy", word, offset)


def keep_reading():
    """Chunks are small while an OSD has clients."""
    while not has_ended.wait(0.02):
        pool.stat("o0")


def is_recovered():
    [pg] = c.command("pg ls-by-pool", poolstr=pool.name)["pg_stats"]
    return pg["state"] == "active+clean" and len(pg["acting"]) == 2


if sys.argv[1:] != ["isolated"]:
    if subprocess.run(["unshare", "--net", "true"], check=False).returncode != 0:
        skip("this user may not create a network namespace")
    os.execvp("unshare", ["unshare", "--net", sys.executable, __file__, "isolated"])

run("ip", "link", "set", "lo", "up", "mtu", 1500)
options = "--port", PORT, "--osds", 2, "--osd-size", "256MiB", "--pool", "other:2:1"
with Cluster("own", *options) as c, ThreadPoolExecutor() as threads:
    os.setegid(CLIENT_GROUP)
    # Both PGs get the same primary.
    c.command("osd primary-affinity", id=1, weight=0.0)
    c.command("osd pool create", pool="recovery", pg_num=1, size=1)
    c.client.wait_for_latest_osdmap()
    other, pool = c.client.open_ioctx("other"), c.client.open_ioctx("recovery")
    for n in range(OBJECTS):
        pool.write_full(f"o{n}", b"data")
    pool.write_full("busy", bytes(BUSY))

    slow_down_replication()
    has_ended = Event()
    clients = [threads.submit(client) for client in (keep_writing, keep_reading, fill_link)]
    try:
        c.command("osd pool set", pool="recovery", var="size", val="2")
        until("the PG is recovered", is_recovered)
    finally:
        has_ended.set()
    for client in clients:
        client.result()

    # The new replica answers alone.
    pool.aio_flush()
    c.stop("osd.0")
    assert pool.read("busy", len(BUSY)) == BUSY
