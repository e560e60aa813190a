"""`mon alone` on a survivor that missed a split, a new pool and a snapshot.

The OSDs and a client keep running throughout. No object may be lost and no ID given twice.
"""

import os

from harness import KERMES, Cluster, run, until

LAYOUT = ["--osds", 3, "--mons", 3, "--osd-size", "512MiB", "--pool", "p:3:4"]
cluster = Cluster("stale", "--port", os.environ["PORT"], *LAYOUT)
command = cluster.command
OBJECTS = {f"object-{n}": b"%d" % n for n in range(100)}


def is_clean(pgs):
    states = command("status")["pgmap"].get("pgs_by_state")
    return states == [{"state_name": "active+clean", "count": pgs}]


def pool_ids():
    return {pool["poolname"]: pool["poolnum"] for pool in command("osd lspools")}


with cluster:
    cluster.client = cluster.connect(rados_osd_op_timeout="120", rados_mon_op_timeout="120")
    io = cluster.client.open_ioctx("p")
    for name, data in OBJECTS.items():
        io.write_full(name, data)
    cluster.kill("mon.c")
    command("osd pool set", pool="p", var="pg_num", val="8")
    command("osd pool create", pool="missed", pg_num=1, autoscale_mode="off")
    missed = cluster.client.open_ioctx("missed")
    snapshot = missed.create_self_managed_snap()
    missed.write_full("o", b"kept")
    until("all PGs are clean", lambda: is_clean(9))

    cluster.kill("mon.a")
    cluster.kill("mon.b")
    survivor = ["--name", "c", "--data", cluster.directory / "mon.c"]
    run(KERMES, "mon", "alone", *survivor, "--others-are-lost")
    cluster.start("mon.c", [KERMES, "mon", *survivor, "--conf", cluster.conf])
    with io, missed:
        command("osd pool create", pool="later", pg_num=1, autoscale_mode="off")
        assert pool_ids() == {"p": 1, "missed": 2, "later": 3}, pool_ids()
        until("all PGs are clean", lambda: is_clean(10))
        assert {name: io.read(name) for name in OBJECTS} == OBJECTS
        assert missed.read("o") == b"kept"
        assert missed.create_self_managed_snap() > snapshot
        with cluster.client.open_ioctx("later") as later:
            later.write_full("o", b"new")
