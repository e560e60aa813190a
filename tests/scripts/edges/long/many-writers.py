#!/usr/bin/python3
"""500 clients write 4 MiB each to one primary at once. No lease lapses, no OSD is marked down, and memory stays bounded.

WRITERS sets the number of clients, each of which takes 16 MiB. The peak memory of each OSD is printed.
"""

import json
import os
import resource
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import rados
from harness import KERMES, Cluster, run, until

WRITERS = int(os.environ.get("WRITERS", "500"))
DATA = os.urandom(4 << 20)
# Twice the shared budget of a core. The allocator keeps some of what is free.
GROWTH_MIB_MAX = 512


def ask(send, prefix):
    code, output, error = send(json.dumps({"prefix": prefix, "format": "json"}), b"")
    assert code == 0, f"{prefix}: {error}"
    return json.loads(output)


def peaks_mib():
    pids = [daemons.pid(f"osd.{osd}") for osd in range(3)]
    lines = [Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1] for pid in pids]
    return [int(line.split()[0]) >> 10 for line in lines]


def acting():
    return ask(admin.mon_command, "pg ls")["pg_stats"][0]["acting"]


def boots():
    return [(osd["up"], osd["up_from"]) for osd in ask(admin.mon_command, "osd dump")["osds"]]


def start_writer(name):
    """Starts a client that has all of its data but the last byte. 500 clients of librados would have 6,000 threads."""
    # The clients share the machine with the OSDs, and must not take their CPU time.
    command = ["nice", "-n", "19", KERMES, "rados", "--connect-timeout", "300", "-p", "p", "append", name, "-"]
    writer = cleanup.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE))
    cleanup.callback(writer.kill)
    writer.stdin.write(DATA[:-1])
    writer.stdin.flush()
    return writer


def watch_lease():
    """Keeps a read in flight. It waits if the primary's lease has lapsed, and the list of operations then shows that."""
    while not is_over.is_set():
        read = probe.aio_stat("probe", lambda *_: None)
        time.sleep(0.05)
        while not read.is_complete():
            ops = ask(lambda *message: admin.osd_command(primary, *message), "dump_ops_in_flight")
            lapses.extend(op for op in ops["ops"] if "waiting for readable" in json.dumps(op))
            time.sleep(0.05)
        reads.append(read.get_return_value())


signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
with ExitStack() as cleanup:
    layout = ["--osds", 3, "--cores-per-osd", 1, "--osd-size", f"{4 * WRITERS + 1024}MiB", "--pool", "p:3:1"]
    daemons = cleanup.enter_context(Cluster("cluster", "--port", os.environ["PORT"], *layout))
    os.environ["CEPH_CONF"] = daemons.conf
    admin = cleanup.enter_context(rados.Rados(conffile=os.environ["CEPH_CONF"]))
    probe = cleanup.enter_context(admin.open_ioctx("p"))
    run("ceph", "osd", "pool", "set", "p", "pg_autoscale_mode", "off")
    probe.write_full("probe", b"x")
    until("the PG has three replicas", lambda: len(acting()) == 3)
    primary = acting()[0]
    with ThreadPoolExecutor(4) as threads:
        writers = list(threads.map(start_writer, (f"o{number}" for number in range(WRITERS))))
    idle, booted = peaks_mib(), boots()

    lapses, reads, is_over = [], [], threading.Event()
    watcher = threading.Thread(target=watch_lease)
    watcher.start()
    cleanup.callback(watcher.join)
    cleanup.callback(is_over.set)
    for writer in writers:
        writer.stdin.write(DATA[-1:])
        writer.stdin.close()
    until("all writes are acknowledged", lambda: all(writer.poll() is not None for writer in writers))

    growth = [peak - before for peak, before in zip(peaks_mib(), idle)]
    print(f"{WRITERS} writers: the OSDs grew by {growth} MiB; osd.{primary} is the primary; {len(reads)} reads meanwhile")
    assert {writer.returncode for writer in writers} == {0} == set(reads) and watcher.is_alive()
    assert not lapses, lapses[0]
    assert boots() == booted, "an OSD was marked down"
    assert all(probe.read(f"o{number}", len(DATA)) == DATA for number in range(0, WRITERS, 25))
    assert max(growth) <= GROWTH_MIB_MAX
