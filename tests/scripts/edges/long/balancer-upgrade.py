"""The swaps of 0.5.0 are converted while OSDs and monitors of that release run, and no PG moves or changes its primary."""

import os
from pathlib import Path

from _balancer import Balanced
from harness import KERMES, skip, until

OLD = Path(os.environ.get("KERMES_RELEASES", "/nonexistent")) / "20f9ce1/kermes"
if not OLD.exists():
    skip("KERMES_RELEASES does not hold 20f9ce1/kermes")


def has_holes():
    return "2147483647" in str(cluster.command("osd dump")["pg_upmap_items"])


def placement():
    return {pg["pgid"]: pg["acting"] for pg in cluster.pgs()}


with Balanced(4, "--mons", 3, program=OLD) as cluster:
    cluster.create_pool(64)
    cluster.balance()
    before = placement()
    assert has_holes()
    for name in "mon.a", "mon.b", "mon.c":
        _, *arguments = cluster.stop(name)
        until(f"{name} has left", lambda: len(cluster.command("status")["quorum"]) == 2)
        cluster.start(name, [KERMES, *arguments])
        until(f"{name} is back", lambda: len(cluster.command("status")["quorum"]) == 3 and cluster.is_clean())
        assert placement() == before
    until("the swaps are converted", lambda: not has_holes() and cluster.is_clean())
    assert placement() == before
