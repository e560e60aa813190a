"""RDMA is turned on in Ceph's way where it cannot work. Health and a benchmark's result say that TCP is used."""

import json
import os

from harness import KERMES, Cluster, run, until

with Cluster("one", "--port", os.environ["PORT"], "--osds", 1, "--osd-size", "128MiB", "--pool", "rbd:1:1") as cluster:
    assert "OSD_RDMA_FALLBACK" not in cluster.checks()
    cluster.stop("osd.0")
    with open(cluster.conf, "a") as conf:
        # No card has this port.
        conf.write("\n[global]\nms_type = async+rdma\nms_async_rdma_port_num = 200\n")
    cluster.up()
    until("health warns", lambda: "OSD_RDMA_FALLBACK" in cluster.checks())
    assert "osd.0 cannot use its RDMA device" in str(cluster.command("health", detail="detail"))
    load = ["--pool", "rbd", "--workload", "randread", "--objects", 1, "--seconds", 1, "--warm-up", 0]
    bench = [KERMES, "bench", "rados", "--conf", cluster.conf, *load]
    assert "over RDMA: 0 of 1 connections" in run(*bench)
    assert json.loads(run(*bench, "--json"))["transport"] == "tcp"
