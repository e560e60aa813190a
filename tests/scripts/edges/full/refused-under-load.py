"""A recovery and a backfill are refused for lack of space. When it is back, both end while a client keeps writing."""

import os
from concurrent.futures import ThreadPoolExecutor
from threading import Event

from _cluster import cluster
from harness import until

DATA = os.urandom(256 << 10)
# A replica that misses only a few writes is recovered during peering, which may use the reserve.
OBJECTS = 16
# More than a PG's log keeps, so that a new replica needs a backfill.
BEYOND_LOG = 1500


def await_state(pool, word):
    def has_it():
        return any(word in pg["state"] for pg in c.command("pg ls-by-pool", poolstr=pool.name)["pg_stats"])

    until(f"the pool {pool.name} is {word}", has_it)


def set_size(pool, size):
    c.command("osd pool set", pool=pool.name, var="size", val=str(size))


def keep_writing():
    while not has_ended.wait(0.02):
        for pool in pools:
            pool.aio_write_full("busy", b"data")


with cluster("recovery:2:1") as c, ThreadPoolExecutor() as threads:
    c.command("osd pool create", pool="backfill", pg_num=1, size=2)
    c.client.wait_for_latest_osdmap()
    pools = recovery, backfill = [c.client.open_ioctx(name) for name in ("recovery", "backfill")]
    for pool in pools:
        for n in range(OBJECTS):
            pool.write_full(f"o{n}", DATA)
    for write in [backfill.aio_write_full(f"small{n % 16}", b"x") for n in range(BEYOND_LOG)]:
        until("a write ends", write.is_complete)

    for name in "nearfull", "backfillfull", "full":
        c.command(f"osd set-{name}-ratio", ratio=0.001)
    for pool in pools:
        set_size(pool, 3)
    for pool in pools:
        await_state(pool, f"{pool.name}_toofull")

    has_ended = Event()
    writer = threads.submit(keep_writing)
    try:
        c.command("osd set-full-ratio", ratio=0.95)
        await_state(recovery, "active+clean")
        await_state(backfill, "backfill_toofull")
        c.command("osd set-backfillfull-ratio", ratio=0.9)
        await_state(backfill, "active+clean")
    finally:
        has_ended.set()
    writer.result()

    for pool in pools:
        pool.aio_flush()
        assert all(pool.read(f"o{n}", len(DATA)) == DATA for n in range(OBJECTS))
