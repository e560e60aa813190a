"""The disk of the leading monitor of three hangs, and an OSD dies. Clients continue, and health names the monitor."""

import contextlib
import json
import os
import shutil
import signal
from pathlib import Path

import rados
from harness import KERMES, PATIENCE, run, until

DIR = Path("three").absolute()


def command(prefix):
    code, output, status = cluster.mon_command(json.dumps({"prefix": prefix, "format": "json"}), b"")
    assert code == 0, status
    return json.loads(output)


def stuck():
    return command("health")["checks"].get("MON_DISK_STUCK", {}).get("summary", {}).get("message")


with contextlib.ExitStack() as cleanup:
    run(KERMES, "dev", "up", "--dir", DIR, "--mons", 3, "--pool", "p:3:8", "--port", os.environ["PORT"])
    run(KERMES, "dev", "down", "--dir", DIR)
    for name in "abc":
        data = DIR / f"mon.{name}"
        shutil.move(data, name)
        data.mkdir()
        run("mkfs.ext4", "-q", f"{name}.img", "256M")
        run("mount", "-o", "loop", f"{name}.img", data)
        cleanup.callback(run, "umount", data)
        shutil.copytree(name, data, dirs_exist_ok=True)
    cleanup.callback(run, KERMES, "dev", "down", "--dir", DIR)
    run(KERMES, "dev", "up", "--dir", DIR)
    limits = {"rados_osd_op_timeout": str(PATIENCE), "rados_mon_op_timeout": str(PATIENCE)}
    cluster = cleanup.enter_context(rados.Rados(conffile=str(DIR / "ceph.conf"), conf=limits))
    pool = cleanup.enter_context(cluster.open_ioctx("p"))
    until("all monitors are in quorum", lambda: len(command("quorum_status")["quorum"]) == 3)
    leader = command("quorum_status")["quorum_leader_name"]

    run("fsfreeze", "--freeze", DIR / f"mon.{leader}")
    try:
        os.kill(int((DIR / "pids" / "osd.2.pid").read_text()), signal.SIGKILL)
        # Each write needs the map in which that OSD is down.
        for number in range(16):
            pool.write_full(str(number), b"data")
        assert command("quorum_status")["quorum_leader_name"] != leader
        until("health names the monitor", lambda: stuck() == f"mon {leader} is waiting for a stuck disk")
        assert leader not in command("quorum_status")["quorum_names"]
    finally:
        run("fsfreeze", "--unfreeze", DIR / f"mon.{leader}")
    until("the monitor is back", lambda: leader in command("quorum_status")["quorum_names"] and not stuck())
