"""One bit flips in both copies of an omap page of the primary: clients get their data, health reports it, and all is back
when the bits are."""

import os
import subprocess

import rados
from _cluster import cluster
from harness import KERMES, until

OBJECTS = 60


def value(n):
    """It is too long for a delta, so it is stored in its page."""
    return b"<value %03d>" % n * 150


def read(io, n):
    with rados.ReadOpCtx() as op:
        pairs, _ = io.get_omap_vals(op, "", "", 10)
        io.operate_read_op(op, f"o{n}")
        return dict(pairs)


def places_of(path, text):
    """Where `text` is in omap pages."""
    with open(path, "rb") as device:
        pages = ((at, os.pread(device.fileno(), 4096, at)) for at in range(0, os.path.getsize(path), 4096))
        return [at + page.index(text) for at, page in pages if page[:4] == b"KSpg" and page[8] == 3 and text in page]


def flip(path, places):
    with open(path, "r+b") as device:
        for at in places:
            os.pwrite(device.fileno(), bytes([os.pread(device.fileno(), 1, at)[0] ^ 1]), at)
        os.fsync(device.fileno())


with cluster("p:3:1") as c:
    io = c.client.open_ioctx("p")
    for n in range(OBJECTS):
        with rados.WriteOpCtx() as op:
            io.set_omap(op, ("key",), (value(n),))
            io.operate_write_op(op, f"o{n}")
    # These writes cause checkpoints, after which the journal no longer changes the omap pages.
    for _ in range(50):
        io.write_full("churn", bytes(1 << 20))
    primary = c.command("osd map", pool="p", object="o0")["acting_primary"]

    def is_back():
        return c.states() == {"active+clean"} and c.command("osd map", pool="p", object="o0")["acting_primary"] == primary

    command = c.kill(f"osd.{primary}")
    until("the OSD is down", lambda: not c.is_up(primary))
    device = f"{c.directory}/osd.{primary}/block"
    places = places_of(device, b"<value 030>")
    assert len(places) >= 2
    flip(device, places)
    c.start(f"osd.{primary}", command)
    until("the OSD is up", lambda: c.is_up(primary))
    until("the OSD is the primary again", is_back)

    assert read(io, 30) == {"key": value(30)}
    until("health reports the damage", lambda: "OSD_METADATA_DAMAGED" in c.checks())
    assert all(read(io, n) == {"key": value(n)} for n in range(OBJECTS))
    io.write_full("meanwhile", b"written")

    flip(device, places)
    until("the copy is back", lambda: is_back() and "OSD_METADATA_DAMAGED" not in c.checks())
    assert io.read("meanwhile") == b"written"
    assert all(read(io, n) == {"key": value(n)} for n in range(OBJECTS))
    assert is_back(), "the primary has read them itself"

subprocess.run([KERMES, "store", "fsck", "--deep", "--device", device], check=True)
