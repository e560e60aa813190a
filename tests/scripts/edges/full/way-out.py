"""A pool fills up: writes wait without an error, health says why, and deleting lets them continue."""


import rados
from _cluster import cluster
from harness import until

SIZE = 128 << 10
# LIBRADOS_OPERATION_FULL_TRY: without it, the client holds back even a delete.
FULL_TRY = 64

with cluster("p:3:1") as c:
    io, other = c.client.open_ioctx("p"), c.connect()

    # Low ratios keep the test short, and leave room for a write to cross them on these tiny devices.
    for name, ratio in ("nearfull", 0.3), ("backfillfull", 0.4), ("full", 0.5):
        c.command(f"osd set-{name}-ratio", ratio=ratio)

    def stats():
        return c.command("df", detail="detail")["pools"][0]["stats"]

    io.write("sparse", b"x" * 8192, 64 << 20)
    with rados.WriteOpCtx() as op:
        io.set_omap(op, ("key",), (b"v" * 997,))
        io.operate_write_op(op, "sparse")
    empty = until("the omap is counted", lambda: (now := stats())["stored_omap"] and now)
    assert (empty["stored_data"], empty["stored_omap"], empty["bytes_used"]) == (8192, 1000, 3 * 9192), empty

    writes = []

    def is_full():
        """Keeps eight writes in flight."""
        while len(writes) < 8 or writes[-8].is_complete():
            writes.append(io.aio_write_full(f"o{len(writes)}", bytes(SIZE)))
        return {"OSD_FULL", "POOL_FULL"} <= c.checks()

    until("the pool is full", is_full)
    written = [n for n, write in enumerate(writes) if write.is_complete()]
    assert len(written) < len(writes) and len(written) * SIZE < 1.05 * empty["max_avail"], (len(written), empty)
    assert stats()["max_avail"] == 0

    remover = other.open_ioctx("p")
    for n in written[::2]:
        with rados.WriteOpCtx() as op:
            op.remove()
            remover.operate_write_op(op, f"o{n}", flags=FULL_TRY)
    until("the waiting writes are done", lambda: all(write.is_complete() for write in writes))
    assert {write.get_return_value() for write in writes} == {0}
    until("the pool is not full", lambda: not {"OSD_FULL", "POOL_FULL"} & c.checks())
