"""The disk of the leading monitor of three hangs, and an OSD dies. Clients continue, and health names the monitor."""

import contextlib
import os
import shutil
from pathlib import Path

from harness import PATIENCE, Cluster, run, until

DIR = Path("three").absolute()
cluster = Cluster(DIR)


def quorum():
    return cluster.command("quorum_status")


def stuck():
    return cluster.command("health")["checks"].get("MON_DISK_STUCK", {}).get("summary", {}).get("message")


with contextlib.ExitStack() as cleanup:
    with Cluster(DIR, "--mons", 3, "--pool", "p:3:8", "--port", os.environ["PORT"]):
        pass
    for name in "abc":
        data = DIR / f"mon.{name}"
        shutil.move(data, f"{name}.saved")
        data.mkdir()
        run("mkfs.ext4", "-q", f"{name}.img", "256M")
        run("mount", "-o", "loop", f"{name}.img", data)
        cleanup.callback(run, "umount", data)
        shutil.copytree(f"{name}.saved", data, dirs_exist_ok=True)
    cleanup.enter_context(cluster)
    client = cluster.connect(rados_osd_op_timeout=str(PATIENCE))
    pool = cleanup.enter_context(client.open_ioctx("p"))
    until("all monitors are in quorum", lambda: len(quorum()["quorum"]) == 3)
    leader = quorum()["quorum_leader_name"]

    run("fsfreeze", "--freeze", DIR / f"mon.{leader}")
    try:
        cluster.kill("osd.2")
        # Each write needs the map in which that OSD is down.
        for number in range(16):
            pool.write_full(str(number), b"data")
        assert quorum()["quorum_leader_name"] != leader
        until("health names the monitor", lambda: stuck() == f"mon {leader} is waiting for a stuck disk")
        assert leader not in quorum()["quorum_names"]
    finally:
        run("fsfreeze", "--unfreeze", DIR / f"mon.{leader}")
    until("the monitor is back", lambda: leader in quorum()["quorum_names"] and not stuck())
