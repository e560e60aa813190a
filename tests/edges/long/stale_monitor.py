"""`mon alone` on a survivor that missed a split, a new pool and a snapshot.

The OSDs and a client keep running throughout. No object may be lost and no ID given twice.
"""

import json
import os
import signal
import subprocess

import rados
from harness import until

KERMES, DIR = os.environ["KERMES"], os.path.abspath("stale")
OBJECTS = {f"object-{n}": b"%d" % n for n in range(100)}


def kermes(*words):
    subprocess.run([KERMES, *words], check=True, timeout=300)


def command(prefix, **args):
    request = json.dumps({"prefix": prefix, "format": "json", **args})
    code, output, status = cluster.mon_command(request, b"")
    assert code == 0, (prefix, status)
    return json.loads(output) if output else None


def is_clean(pgs):
    states = command("status")["pgmap"].get("pgs_by_state")
    return states == [{"state_name": "active+clean", "count": pgs}]


def kill(name):
    with open(f"{DIR}/pids/{name}.pid") as file:
        pid = int(file.read())
    os.kill(pid, signal.SIGKILL)
    store = f"{DIR}/{name}/store.redb"
    subprocess.run(["flock", "--wait", "60", store, "true"], check=True)


def pool_ids():
    return {pool["poolname"]: pool["poolnum"] for pool in command("osd lspools")}


layout = ["--osds", "3", "--mons", "3", "--osd-size", "512MiB", "--pool", "p:3:4"]
kermes("dev", "up", "--dir", DIR, "--port", os.environ["PORT"], "--cpu-latency", "off", *layout)
conf = {"rados_osd_op_timeout": "120", "rados_mon_op_timeout": "120"}
with rados.Rados(conffile=f"{DIR}/ceph.conf", conf=conf) as cluster:
    io = cluster.open_ioctx("p")
    for name, data in OBJECTS.items():
        io.write_full(name, data)
    kill("mon.c")
    command("osd pool set", pool="p", var="pg_num", val="8")
    command("osd pool create", pool="missed", pg_num=1, autoscale_mode="off")
    missed = cluster.open_ioctx("missed")
    snapshot = missed.create_self_managed_snap()
    missed.write_full("o", b"kept")
    until("all PGs are clean", lambda: is_clean(9))

    kill("mon.a")
    kill("mon.b")
    survivor = ["--name", "c", "--data", f"{DIR}/mon.c"]
    kermes("mon", "alone", *survivor, "--others-are-lost")
    monitor = subprocess.Popen([KERMES, "mon", *survivor, "--conf", f"{DIR}/ceph.conf"])
    try:
        command("osd pool create", pool="later", pg_num=1, autoscale_mode="off")
        assert pool_ids() == {"p": 1, "missed": 2, "later": 3}, pool_ids()
        until("all PGs are clean", lambda: is_clean(10))
        assert {name: io.read(name) for name in OBJECTS} == OBJECTS
        assert missed.read("o") == b"kept"
        assert missed.create_self_managed_snap() > snapshot
        with cluster.open_ioctx("later") as later:
            later.write_full("o", b"new")
    finally:
        monitor.kill()
        monitor.wait()
        io.close()
        missed.close()
