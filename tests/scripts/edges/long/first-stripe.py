"""The log entry before an erasure-coded PG's first stripe, beside OSDs of 0.5.0.

They get it as replicas, hold the chunks that follow it, and take the PG over, also while its first
write is in flight.
"""

import os
import random
import signal
from pathlib import Path

from harness import KERMES, Cluster, skip, until

OLD = Path(os.environ.get("KERMES_RELEASES", "/nonexistent")) / "20f9ce1/kermes"
NEW_OSDS, OLD_OSDS = [0, 1], [2, 3]
PGS = 16
OBJECT_BYTES = 512 << 10


def pgs(pool):
    return cluster.command("pg ls-by-pool", poolstr=pool)["pg_stats"]


def await_clean():
    boots = [osd["up_from"] for osd in cluster.command("osd dump")["osds"]]

    def is_clean(pg):
        is_current = all(osd < len(boots) and boots[osd] <= int(pg["reported_epoch"]) for osd in pg["acting"])
        return is_current and pg["state"] == "active+clean"

    until("all PGs are clean", lambda: all(is_clean(pg) for pool in pools for pg in pgs(pool)))


def start(osd, command):
    cluster.start(f"osd.{osd}", command)
    until(f"osd.{osd} is up", lambda: cluster.is_up(osd))
    await_clean()


def upgrade(osd):
    _, *arguments = cluster.stop(f"osd.{osd}")
    until(f"osd.{osd} is down", lambda: not cluster.is_up(osd))
    start(osd, [KERMES, *arguments])


def one_object_of_each_pg(pool):
    """Returns the acting set of each object, by its name."""
    found, number = {}, 0
    while len(found) < PGS:
        place = cluster.command("osd map", pool=pool, object=str(number))
        found.setdefault(place["pgid"], (str(number), place["acting"]))
        number += 1
    return dict(found.values())


def begin_writes(pool, names):
    for name in names:
        expected[pool, name] = random.randbytes(OBJECT_BYTES)
    return [pools[pool].aio_write_full(name, expected[pool, name]) for name in names]


def finish(writes):
    until("the writes end", lambda: all(write.is_complete() for write in writes))
    assert {write.get_return_value() for write in writes} == {0}


def verify():
    for (pool, name), data in expected.items():
        assert pools[pool].read(name, 2 * OBJECT_BYTES) == data, f"{pool}/{name} differs"


def scrub():
    def stamps():
        return {pg["pgid"]: pg["last_deep_scrub_stamp"] for pool in pools for pg in pgs(pool)}

    before = stamps()
    for pg in before:
        cluster.command("pg deep-scrub", pgid=pg)
    until("all PGs are scrubbed", lambda: not before.items() & stamps().items())
    await_clean()
    verify()


def write_first_stripes():
    objects = one_object_of_each_pg("whole")
    finish(begin_writes("whole", objects))

    def entries():
        return {(pg["acting_primary"], int(pg["version"].split("'")[1])) for pg in pgs("whole")}

    # A new primary may report its first entry before the write's.
    until("all entries are reported", lambda: all(count > (1 if osd in NEW_OSDS else 0) for osd, count in entries()))


def interrupt_first_stripes():
    """An old OSD hangs, as a replica of some logs and as a holder of the other PGs' chunks."""
    primary, hanging = NEW_OSDS[0], OLD_OSDS[0]
    objects = {name: osds for name, osds in one_object_of_each_pg("cut").items() if osds[0] in NEW_OSDS}
    assert {osds.index(hanging) for osds in objects.values() if hanging in osds} == {1, 2}, objects

    os.kill(cluster.pid(f"osd.{hanging}"), signal.SIGSTOP)
    try:
        writes = begin_writes("cut", objects)
        unhindered = [write for write, osds in zip(writes, objects.values(), strict=True) if hanging not in osds]
        finish(unhindered)
        command = cluster.kill(f"osd.{primary}")
    finally:
        os.kill(cluster.pid(f"osd.{hanging}"), signal.SIGCONT)
    until("the primary is down", lambda: not cluster.is_up(primary))
    start(primary, command)
    finish(writes)


def hand_over_to_old_osds():
    for osd in NEW_OSDS:
        cluster.command("osd primary-affinity", id=osd, weight=0.0)
        command = cluster.kill(f"osd.{osd}")
        until(f"osd.{osd} is down", lambda osd=osd: not cluster.is_up(osd))
        verify()
        start(osd, command)
    finish(begin_writes("whole", [name for pool, name in expected if pool == "whole"]))


if not OLD.exists():
    skip("KERMES_RELEASES does not hold 20f9ce1/kermes")

layout = ["--osds", 4, "--osd-size", "512MiB", "--pool", f"whole:2+1:{PGS}", "--pool", f"cut:2+1:{PGS}"]
with Cluster("mixed", "--port", os.environ["PORT"], *layout, program=OLD) as cluster:
    pools = {name: cluster.client.open_ioctx(name) for name in ("whole", "cut")}
    expected = {}
    # The steps depend on which release has each PG's primary.
    cluster.command("balancer off")
    for number in NEW_OSDS:
        upgrade(number)

    for step in (write_first_stripes, interrupt_first_stripes, hand_over_to_old_osds):
        step()
        scrub()
        print(step.__name__, flush=True)
    for number in OLD_OSDS:
        upgrade(number)
    scrub()

    for log in cluster.directory.glob("log/osd.*.log"):
        assert "are kept because" not in log.read_text(), log.read_text()
