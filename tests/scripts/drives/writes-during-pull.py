"""Writes that arrive while the primary pulls an object for a read are kept, and each read is answered."""

import os
import random
import time

import _store
from harness import Cluster, until

BLOCK, BLOCKS = 4096, 4096


def start_write(name, data):
    offset, block = random.randrange(2, BLOCKS) * BLOCK, os.urandom(BLOCK)
    data[offset : offset + BLOCK] = block
    return pool.aio_write(name, block, offset)


def start_read(name, _data):
    return pool.aio_read(name, BLOCK, 0, lambda *_: None)


def start_comparison(name, data):
    """Starts a request that holds the object while it reads an intact block."""
    return pool.aio_cmpext(name, bytes(data[BLOCK : 2 * BLOCK]), BLOCK)


def pg():
    return c.command("pg ls")["pg_stats"][0]


options = "--port", os.environ["PORT"], "--osds", 3, "--osd-size", "512MiB", "--pool", "p:3:1"
with Cluster("own", *options) as c:
    pool = c.client.open_ioctx("p")
    primary = pg()["acting"][0]
    objects = {f"o{n}": bytearray(os.urandom(BLOCKS * BLOCK)) for n in range(12)}
    for name, data in objects.items():
        pool.write_full(name, bytes(data))

    command = c.stop(f"osd.{primary}")
    device = c.directory / f"osd.{primary}/block"
    for data in objects.values():
        for offset in _store.offsets_of(device, bytes(data[:BLOCK])):
            _store.flip_bit(device, offset + 100)
    c.start(f"osd.{primary}", command)
    until("the primary is back", lambda: pg()["acting"][0] == primary)
    pool.write_full("other", b"other")

    for n, (name, data) in enumerate(objects.items()):
        pool.stat(name)
        last = start_comparison if n < 10 else start_read
        requests = [start(name, data) for start in (start_write, start_read, last)]
        requests[0].wait_for_complete()
        time.sleep(0.002 * (n % 5 + 1))
        for _ in range(20):
            requests += [start_write(name, data) for _ in range(4)]
            requests[-1].wait_for_complete()
        until(f"all requests for {name} are answered", lambda sent=requests: all(r.is_complete() for r in sent))
        assert all(request.get_return_value() >= 0 for request in requests), name
        assert pool.read(name, len(data)) == data, f"{name} lacks writes"

    stamp = pg()["last_deep_scrub_stamp"]
    c.command("pg deep-scrub", pgid=pg()["pgid"])
    until("the PG is scrubbed", lambda: pg()["last_deep_scrub_stamp"] != stamp)
    assert pg()["state"] == "active+clean"
    assert "is replaced by the copy" in (c.directory / f"log/osd.{primary}.log").read_text()
