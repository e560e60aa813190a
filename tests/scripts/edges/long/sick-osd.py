"""One OSD of three has a disk that hangs, and another then runs for 4 ms in every 104. Each is set aside, and returns by itself."""

import contextlib
import itertools
import os
import signal
import threading
import time
from pathlib import Path

from harness import Cluster, run, until

versions = itertools.count()


def write_and_read():
    """Returns True, so that it can be part of a condition."""
    for name in map(str, range(16)):
        data = b"%8d" % next(versions) * 512
        pool.write_full(name, data)
        assert pool.read(name) == data
    return True


def health_says(code, *texts):
    details = cluster.command("health", detail="detail")["checks"].get(code, {}).get("detail", [])
    return any(all(text in line["message"] for text in texts) for line in details)


def is_well():
    return write_and_read() and not cluster.checks() and cluster.states() == {"active+clean"}


def limp(pid, ends):
    while not ends.is_set():
        os.kill(pid, signal.SIGSTOP)
        time.sleep(0.1)
        os.kill(pid, signal.SIGCONT)
        time.sleep(0.004)


with contextlib.ExitStack() as cleanup:
    Path("outer").mkdir()
    run("mkfs.ext4", "-q", "outer.img", "1500M")
    run("mount", "-o", "loop", "outer.img", "outer")
    cleanup.callback(run, "umount", "outer")
    run("truncate", "--size=1G", "outer/disk")
    disk = run("losetup", "--find", "--show", "outer/disk").strip()
    cleanup.callback(run, "losetup", "--detach", disk)
    options = ["--port", os.environ["PORT"], "--osd-size", "1GiB", "--device", disk, "--pool", "p:3:8"]
    cluster = cleanup.enter_context(Cluster("three", *options))
    pool = cleanup.enter_context(cluster.client.open_ioctx("p"))
    pool.application_enable("rados")
    write_and_read()

    run("fsfreeze", "--freeze", "outer")
    try:
        write_and_read()
        until("health names the disk", lambda: health_says("OSD_STUCK", "osd.0 ", "its device", "it is set aside"))
        assert not cluster.is_up(0)
    finally:
        run("fsfreeze", "--unfreeze", "outer")
    until("osd.0 has returned", is_well)

    ends = threading.Event()
    limper = threading.Thread(target=limp, args=(cluster.pid("osd.2"), ends))
    limper.start()
    try:
        until("osd.2 is set aside", lambda: write_and_read() and not cluster.is_up(2))
        # A device request that outlasts the 4 ms is seen 100 ms late.
        codes = ["OSD_SLOW_PING_TIME_BACK", "OSD_SLOW_DEVICE"]
        assert any(health_says(code, "osd.2 ", "it is set aside") for code in codes), cluster.checks()
    finally:
        ends.set()
        limper.join()
    until("osd.2 has returned", is_well)
