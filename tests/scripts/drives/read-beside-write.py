"""Reads of bad blocks succeed although a write to the same object follows each at once."""

import os

import _store
from harness import Cluster, until

BLOCK = 4096

options = "--port", os.environ["PORT"], "--osds", 3, "--osd-size", "256MiB", "--pool", "p:3:1"
with Cluster("own", *options) as c:
    pool, snapshot = c.client.open_ioctx("p"), c.client.open_ioctx("p")
    primary = c.command("pg ls")["pg_stats"][0]["acting"][0]
    objects = {f"o{n}": os.urandom(16 * BLOCK) for n in range(90)}
    for name, data in objects.items():
        pool.write_full(name, data)
    pool.create_snap("s")
    snapshot.set_read(pool.lookup_snap("s").snap_id)

    command = c.stop(f"osd.{primary}")
    device = c.directory / f"osd.{primary}/block"
    for data in objects.values():
        for offset in _store.offsets_of(device, data[:BLOCK]):
            _store.flip_bit(device, offset + 100)
    c.start(f"osd.{primary}", command)
    until("the primary is back", lambda: c.command("pg ls")["pg_stats"][0]["acting"][0] == primary)
    pool.write_full("other", b"other")

    # Each write makes a clone, which shares the bad block.
    cases = [
        (pool, lambda name: pool.aio_write(name, bytes(BLOCK), 8 * BLOCK)),
        (snapshot, lambda name: pool.aio_write(name, bytes(BLOCK), 0)),
        (snapshot, pool.aio_remove),
    ]
    replies = []
    for n, (name, data) in enumerate(objects.items()):
        reader, start_write = cases[n % len(cases)]
        pool.stat(name)
        read = reader.aio_read(name, BLOCK, 0, lambda _, reply: replies.append(reply))
        write = start_write(name)
        read.wait_for_complete_and_cb()
        write.wait_for_complete()
        assert (read.get_return_value(), write.get_return_value()) == (BLOCK, 0), name
        assert replies.pop() == data[:BLOCK], name

    for name, data in objects.items():
        assert snapshot.read(name, len(data)) == data, name
    assert "is replaced by the copy" in (c.directory / f"log/osd.{primary}.log").read_text()
