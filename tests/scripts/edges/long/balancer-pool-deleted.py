"""The only pool in the balancer's list is deleted and created again. The list is then empty, which means all pools."""

from _balancer import Balanced


def spread():
    counts = [osd["pgs"] for osd in cluster.osds()]
    return max(counts) - min(counts)


with Balanced(4) as cluster:
    cluster.create_pool(8, size=2)
    cluster.command("balancer pool add", pools=["p"])
    cluster.command("osd pool rm", pool="p", pool2="p", yes_i_really_really_mean_it=True)
    cluster.create_pool(128, size=2)
    assert spread() > 2 and not cluster.command("balancer pool ls")
    cluster.balance()
    assert spread() <= 1
