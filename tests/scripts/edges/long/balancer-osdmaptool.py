"""Ceph's programs work with swaps of primaries: librados reads from replicas, and osdmaptool plans moves."""

import shutil
from pathlib import Path

from _balancer import Balanced
from harness import run, skip, until

if not shutil.which("osdmaptool"):
    skip("osdmaptool is not installed")

with Balanced(4) as cluster:
    cluster.create_pool(64)
    cluster.balance()
    data = "swap" * 65536
    run("rbd", "import", "--object-size", "4K", "-", "p/image", input=data)
    assert run("rbd", "export", "--rbd-read-from-replica-policy", "balance", "p/image", "-") == data

    cluster.command("osd crush reweight-subtree", name="default", weight=1.0)
    cluster.command("osd crush reweight", name="osd.0", weight=1.2)
    assert cluster.command("osd dump")["pg_upmap"]
    run("ceph", "osd", "getmap", "-o", "map")
    run("osdmaptool", "map", "--upmap", "commands", "--upmap-deviation", 1, "--upmap-max", 100)
    for line in Path("commands").read_text().splitlines():
        run(*line.split())
    until("the PGs have moved", cluster.is_clean)
    for osd in cluster.osds():
        assert abs(osd["pgs"] - 192 * osd["crush_weight"] / 4.2) < 2, osd
