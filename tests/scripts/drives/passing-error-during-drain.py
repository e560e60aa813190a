"""The only copy of a block is unreadable for 20 s of a longer drain, and is not given up."""

import os
import subprocess
import sys
import time

import _store
from _rig import Rig, verify, write_all
from harness import run, skip, until

# The slow link is the loopback device of a network namespace.
if sys.argv[1:] != ["isolated"]:
    if subprocess.run(["unshare", "--net", "true"], check=False).returncode != 0:
        skip("this user may not create a network namespace")
    os.execvp("unshare", ["unshare", "--net", sys.executable, __file__, "isolated"])
run("ip", "link", "set", "lo", "up")

with Rig(osds=1, has_spare=True) as rig:
    pool = rig.pool("p")
    objects = {f"o{n}": os.urandom(128 << 10) for n in range(300)}
    write_all(pool, [(name, 0, data) for name, data in objects.items()])
    rig.pass_checkpoints(pool)
    pool.remove_object("scratch")
    first = next(iter(pool.list_objects())).key
    rig.stop_osd()
    offsets = _store.offsets_of(rig.device(), objects[first][8192:12288])
    drive = rig.drive()
    rig.start_osd()
    rig.await_clean()

    run("tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "8mbit", "burst", "128kb", "latency", "50ms")
    drive.tell(unreadable=offsets)
    rig.command("osd in", ids=["1"])
    rig.command("osd out", ids=["0"])
    until("a read fails", lambda: drive.tell()["failed_reads"], 60)
    time.sleep(20)
    drive.tell(unreadable=[])
    run("tc", "qdisc", "del", "dev", "lo", "root")

    rig.await_states("the PG has moved", lambda state: state.startswith("active+clean") and "remapped" not in state)
    verify(pool, objects)
