"""Each of three hosts of 5, 8 and 8 TiB has every PG. The disk of 1 TiB gets a fifth of its host's."""

from _balancer import Balanced

with Balanced(6) as cluster:
    for osd, weight in enumerate([4.0, 1.0, 4.0, 4.0, 4.0, 4.0]):
        cluster.command("osd crush set", id=osd, weight=weight, args=["root=default", f"host=h{osd // 2}"])
    cluster.command("osd crush rule create-replicated", name="by-host", root="default", type="host")
    cluster.create_pool(128, rule="by-host")
    cluster.balance()
    fills = [osd["pgs"] / osd["crush_weight"] for osd in cluster.osds()]
    assert max(fills) <= 26, fills
