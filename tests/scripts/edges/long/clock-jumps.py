"""Ceph's own clients and metadata server keep working when the monitor's clock jumps. Needs libfaketime."""

import glob
import os
import subprocess
import sys
import time
from pathlib import Path

import cephfs
import rados
from harness import Cluster

KERMES, PORT = os.environ["KERMES"], int(os.environ["PORT"])
DIR = Path("jumps").absolute()
CONF, CLOCK = DIR / "ceph.conf", Path("clock").absolute()
FAKETIME = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
if not FAKETIME:
    print("libfaketime is not installed")
    sys.exit(77)


def run(*command):
    subprocess.run(command, check=True, timeout=300, stdout=subprocess.DEVNULL)


def set_clock(offset):
    CLOCK.with_suffix(".new").write_text(offset + "\n")
    CLOCK.with_suffix(".new").rename(CLOCK)


def start(name, *arguments, **environment):
    cluster.start(name, [KERMES, *arguments, "--conf", CONF], **environment)


def restart_monitor(offset):
    cluster.stop("mon.a")
    set_clock(offset)
    start(
        "mon.a", "mon", "--data", str(DIR / "mon.a"),
        LD_PRELOAD=FAKETIME[0], FAKETIME_TIMESTAMP_FILE=str(CLOCK), FAKETIME_CACHE_DURATION="1",
        FAKETIME_DONT_FAKE_MONOTONIC="1", NO_FAKE_STAT="1",
    )  # fmt: skip


with Cluster(DIR, "--port", PORT, "--fs", "--osds", 1, "--osd-size", "1GiB", "--pool", "p:1:4") as cluster:
    # The monitor starts a month ahead, which voids the client's OSD ticket. The restarted OSD asks for it.
    with rados.Rados(conffile=str(CONF), conf={"rados_osd_op_timeout": "120"}) as client, client.open_ioctx("p") as pool:
        pool.write_full("before", b"x")
        restart_monitor("+30d")
        cluster.stop("osd.0")
        osd = DIR / "osd.0"
        start("osd.0", "osd", "--device", str(osd / "block"), "--keyring", str(osd / "keyring"), "--cpu-latency", "off",
              "--listen", f"127.0.0.1:{PORT + 60}")  # fmt: skip
        pool.write_full("after", b"x")

    # The metadata server holds secrets that end in a month by its clock, so it will not ask for the next ones.
    set_clock("+0")
    run("ceph", "-c", str(CONF), "config", "set", "mon", "auth_service_ticket_ttl", "8")
    time.sleep(30)
    files = cephfs.LibCephFS(conffile=str(CONF), conf={"client_mount_timeout": "120"})
    try:
        files.mount()
        files.mkdir("/after", 0o755)
    finally:
        files.shutdown()
