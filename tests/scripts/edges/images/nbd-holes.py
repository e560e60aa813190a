"""QEMU and libnbd learn from `kermes rbd serve --nbd` where an image has holes, and that it prefers blocks of 4 KiB."""
import json
import struct

import rbd
from _clients import Nbd, Refused, connect
from harness import run

UNIT, BLOCK_STATUS = 1 << 16, 7
LAYERING, STRIPING, DEFAULT = 1, 2, 61


def uri(server):
    return f"nbd+unix:///?socket={server.path}"


def check(server, expected):
    """QEMU asks for one extent at a time, and libnbd for all. Both must find data in exactly these units."""
    of_qemu = json.loads(run("qemu-img", "map", "-f", "raw", "--output=json", uri(server)))
    of_libnbd = json.loads(run("nbdinfo", "--map", "--json", uri(server)))
    for data in ([(e["start"], e["length"]) for e in of_qemu if not e["zero"]],
                 [(e["offset"], e["length"]) for e in of_libnbd if e["type"] != 3]):
        units = [at // UNIT for start, length in data for at in range(start, start + length, UNIT)]
        assert units == expected, (units, expected)


def write_and_seal(name, units):
    with rbd.Image(io, name) as image:
        for unit in units:
            image.write(b"data", unit * UNIT + 100)
        image.create_snap("s")
        image.protect_snap("s")


io = connect().open_ioctx("rbd")
# The images are larger than what one query covers. With one thread the owner replies, and with two a borrower.
for features, units, threads in ((DEFAULT, 5000, 2), (LAYERING, 40, 1)):
    base, middle, top = (f"{name}{features}" for name in ("base", "middle", "top"))
    rbd.RBD().create(io, base, units * UNIT, order=16, features=features)
    write_and_seal(base, [1, 2, units - 5, units - 1])
    rbd.RBD().clone(io, base, "s", io, middle, features=features, order=17, stripe_unit=2 * UNIT, stripe_count=1)
    with rbd.Image(io, middle) as image:
        # This hides the last unit of the parent.
        image.resize((units - 2) * UNIT)
        image.resize(units * UNIT)
    write_and_seal(middle, [20])
    rbd.RBD().clone(io, middle, "s", io, top, features=features, order=16, stripe_unit=UNIT, stripe_count=1)
    with Nbd(top, "--threads", threads) as server, Nbd(top, "--read-only") as reader:
        check(reader, [1, 2, 20, 21, units - 5])
        server.write(b"new", 7 * UNIT)
        for each in (server, reader):
            check(each, [1, 2, 7, 20, 21, units - 5])
        run("qemu-io", "-f", "raw", "-c", f"read -P {ord('n')} {7 * UNIT} 1", uri(server))

rbd.RBD().create(io, "striped", 8 * UNIT, order=17, features=DEFAULT | STRIPING, stripe_unit=UNIT, stripe_count=2)
write_and_seal("striped", [1])
with Nbd("striped@s") as server:
    check(server, [1, 3])
    (export,) = json.loads(run("nbdinfo", "--json", "--no-content", uri(server)))["exports"]
    assert (export["block_size_preferred"], export["contexts"]) == (4096, ["base:allocation"]), export
    # This connection has not negotiated block status.
    server.send(BLOCK_STATUS, 0, UNIT)
    try:
        server.reply()
        raise AssertionError("the request has succeeded")
    except Refused:
        pass

# An object map decides nothing once it is flagged as invalid, also for a server that is not notified.
with Nbd("striped", "--read-only") as reader, rbd.Image(io, "striped", read_only=True) as image:
    io.execute(f"rbd_header.{image.id()}", "rbd", "set_flags", struct.pack("<QQq", 3, 3, -2))
    io.write(f"{image.block_name_prefix()}.{2:016x}", b"data")
    check(reader, [1, 3, 4, 6])
