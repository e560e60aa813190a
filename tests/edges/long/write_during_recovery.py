#!/usr/bin/python3
"""With size 3 and min_size 2, one OSD is gone and another returns after missing many writes.

Writes have to complete while it is still being recovered. The longest wait is printed.
MISSED_MIB sets how much it misses.
"""

import atexit
import json
import os
import signal
import subprocess
import time
from pathlib import Path

import rados

KERMES, PORT, HOME = (
    os.environ["KERMES"],
    int(os.environ["PORT"]),
    Path("cluster").resolve(),
)
MISSED_MIB = int(os.environ.get("MISSED_MIB", "1024"))


def status():
    _, output, _ = cluster.mon_command(
        json.dumps({"prefix": "status", "format": "json"}), b""
    )
    return json.loads(output)


def states():
    return [entry["state_name"] for entry in status()["pgmap"].get("pgs_by_state", [])]


def wait_for(condition):
    deadline = time.monotonic() + 300
    while not condition():
        assert time.monotonic() < deadline, states()
        time.sleep(0.02)


def wait_for_osds(count):
    wait_for(lambda: status()["osdmap"]["num_up_osds"] == count)


def kill(osd):
    """Kills an OSD, and returns its command line."""
    pid = int((HOME / f"pids/osd.{osd}.pid").read_text())
    command = Path(f"/proc/{pid}/cmdline").read_text().split("\0")[:-1]
    os.kill(pid, signal.SIGKILL)
    return command


options = ["--osds", "3", "--osd-size", f"{2 * MISSED_MIB + 512}MiB", "--pool", "p:3:8"]
subprocess.run(
    [KERMES, "dev", "up", "--dir", HOME, "--port", str(PORT), *options], check=True
)
returned = None
try:
    cluster = rados.Rados(
        conffile=str(HOME / "ceph.conf"), conf={"rados_osd_op_timeout": "300"}
    )
    cluster.connect()
    atexit.register(cluster.shutdown)
    pool = cluster.open_ioctx("p")
    command = kill(1)
    wait_for_osds(2)
    block = os.urandom(1 << 20)
    for n in range(MISSED_MIB):
        pool.write_full(f"object{n}", block)
    kill(2)
    wait_for_osds(1)
    returned = subprocess.Popen(command)
    wait_for_osds(2)

    waits, during_recovery = [], 0
    while len(waits) < 20 or any("remapped" in state for state in states()):
        start = time.monotonic()
        pool.write(f"object{len(waits) % MISSED_MIB}", b"new")
        waits.append(time.monotonic() - start)
        during_recovery += any(
            "active" in state and "remapped" in state for state in states()
        )
    print(
        f"{len(waits)} writes, {during_recovery} during recovery, longest {max(waits):.3f} s"
    )
    assert during_recovery > 0
    for n in range(min(len(waits), MISSED_MIB)):
        assert pool.read(f"object{n}", 1 << 20) == b"new" + block[3:], n
finally:
    if returned:
        returned.kill()
        returned.wait()
    subprocess.run([KERMES, "dev", "down", "--dir", HOME, "--wipe"], check=False)
