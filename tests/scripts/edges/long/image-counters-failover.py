"""Requests that are made while no monitor leads are in the next leader's `ceph_rbd_*`, once."""

import os
import urllib.request

import rbd
from harness import Cluster, until

PORT = int(os.environ["PORT"])
SERIES = 'ceph_rbd_write_ops{pool="rbd",namespace="",image="disk"} '


def writes(rank):
    with urllib.request.urlopen(f"http://127.0.0.1:{PORT + 90 + rank}/metrics") as reply:
        lines = reply.read().decode().splitlines()
    return next((int(line.removeprefix(SERIES)) for line in lines if line.startswith(SERIES)), None)


def write(count):
    for _ in range(count):
        image.write(b"x", 0)


with Cluster("three", "--mons", 3, "--osds", 3, "--pool", "rbd:3:4", "--port", PORT, "--web-port", PORT + 90) as cluster:
    io = cluster.connect(rbd_cache="false").open_ioctx("rbd")
    rbd.RBD().create(io, "disk", 1 << 20, features=rbd.RBD_FEATURE_LAYERING)
    cluster.command("config set", who="mgr", name="mgr/prometheus/rbd_stats_pools", value="rbd")
    [leader] = until("the image has counters", lambda: [rank for rank in range(3) if writes(rank) == 0], 60)
    with rbd.Image(io, "disk") as image:
        write(30)
        until("the leader has the writes", lambda: writes(leader) == 30, 60)
        cluster.kill(f"mon.{'abc'[leader]}")
        write(12)
        until("the next leader has the others", lambda: 12 in [writes(rank) for rank in {0, 1, 2} - {leader}], 60)
