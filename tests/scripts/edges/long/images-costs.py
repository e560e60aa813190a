"""No operation of Kermes's clients takes more requests or bytes than that of librbd without its cache.

Both run the same steps on images of their own. The OSDs count, so what they fetch for a copy-up counts too."""
import json
import os
import random
import sys
from pathlib import Path

import rados
import rbd
from harness import KERMES, run, until

sys.path.insert(0, str(Path(__file__).absolute().parent.parent / "images"))
from _clients import Nbd, connect
from _nvme import Disk, Target

OBJECT, FILLED, SIZE = 64 << 10, 32, 32 << 20
# Headers and notifications differ by some bytes, and a watch pings its OSD now and then.
SLACK_BYTES, SLACK_REQUESTS = 8192, 3
# librbd's scheduler holds writes back to merge them, as a cache does.
UNCACHED = {"rbd_cache": "false", "rbd_io_scheduler": "none"}
# The gateway also renews its lease, and gets a token for its fence from each PG.
GATEWAY_REQUESTS = 28
# Snapshots are removed from an empty image, because the OSDs would count their own trimming.
COMMANDS = """
    create --size 1T X-large
    snap create X-large@a
    resize --size 2T X-large
    create --size 32M X-new
    snap create X-new@a
    snap create X-new@b
    snap rm X-new@a
    snap purge X-new
    info X-new
    resize --allow-shrink --size 1M X-new
    feature disable X-new object-map
    feature enable X-new object-map
    image-meta set X-new key value
    mv X-new X-moved
    trash mv X-moved
    clone layer3@s X
    snap create X@a
    snap create X@b
    snap ls X
    snap protect X@a
    children X@a
    snap unprotect X@a
    snap rename X@b X@c
    export X X.head
    export X@a X.raw
    export-diff X@a X.diff
    import --object-size 64K X.raw X-imported
    import-diff X.diff X-imported
    deep cp --flatten X X-deep
    flatten X
    cp X@a X-copy
    du X
    export-diff --from-snap a X X.later
    snap rollback X@a
    rm X-copy
"""


def at_once(image, offsets):
    if isinstance(image, Nbd):
        return image.write_together([(b"x" * 512, offset) for offset in offsets])
    for write in [image.aio_write(b"x" * 512, offset, lambda _: None) for offset in offsets]:
        write.wait_for_complete_and_cb()


def each(action, count=4):
    return lambda image: [action(image, index * OBJECT) for index in range(count)]


IO = {
    "reads through layers": each(lambda image, at: image.read(at, 4096), 2 * FILLED),
    "first writes": each(lambda image, at: image.write(b"x", at), 16),
    "first writes under snapshots": each(lambda image, at: image.write(b"x", at)),
    "overwrites": each(lambda image, at: image.write(b"x", at // OBJECT), 32),
    "whole objects": each(lambda image, at: image.write(b"x" * OBJECT, at)),
    "writes to one object": lambda image: at_once(image, range(0, 4096, 512)),
    "thin writes": lambda image: at_once(image, range(FILLED * OBJECT, SIZE, 3 * OBJECT)),
    "zeros": each(lambda image, at: image.write_zeroes(at + 512, 512)),
    "discard of everything": lambda image: image.discard(0, SIZE),
}
# The library's discards zero every byte.
SERVER = {"small discards": each(lambda image, at: image.discard(at + 4096, 4096))}
LIBRARY = {
    "block status": each(lambda image, at: image.diff_iterate(at, OBJECT, None, lambda *_: 0, whole_object=True), 16),
    "exact diff": lambda image: image.diff_iterate(0, SIZE, None, lambda *_: 0),
    "snapshot": lambda image: (image.create_snap("s"), image.rollback_to_snap("s"), image.remove_snap("s")),
    "resize": lambda image: image.resize(SIZE // 2),
}
LOADS = IO | SERVER | LIBRARY


def on_library(name, load):
    with rados.Rados(conffile=os.environ["CEPH_CONF"], conf=UNCACHED) as own, own.open_ioctx("rbd") as io, rbd.Image(io, name) as image:
        image.write(b"lock", SIZE - 4)
        LOADS[load](image)


def on_our_library(name, load):
    run(KERMES, "run", "--", sys.executable, __file__, name, load)


def on_server(name, load):
    with Nbd(name, "--threads", 1) as image:
        image.write(b"lock", SIZE - 4)
        LOADS[load](image)


def counters():
    dumps = [json.loads(cluster.osd_command(osd, '{"prefix": "perf dump"}', b"")[1])["osd"] for osd in range(3)]
    return sum(dump["op"] for dump in dumps), sum(dump["op_in_bytes"] + dump["op_out_bytes"] for dump in dumps)


def cost(work, *arguments):
    before = counters()
    work(*arguments)
    return [now - then for now, then in zip(counters(), before)]


def cost_of_load(client, load):
    name = f"{client.__name__} {load}"
    rbd.RBD().clone(pool, "layer3", "s", pool, name)
    if "under snapshots" in load:
        with rbd.Image(pool, name) as image:
            for snapshot in "abc":
                image.create_snap(snapshot)
    return cost(client, name, load)


def judge(what, theirs, ours, extra=0):
    is_right = ours[0] <= theirs[0] + extra + SLACK_REQUESTS and ours[1] <= theirs[1] + SLACK_BYTES
    print(f"{what:48} requests {ours[0]:5} of {theirs[0]:5}, bytes {ours[1]:8} of {theirs[1]:8}", "" if is_right else "TOO MANY")
    return is_right


def make_layers():
    rbd.RBD().create(pool, "layer0", SIZE, order=16)
    for depth in range(4):
        if depth:
            rbd.RBD().clone(pool, f"layer{depth - 1}", "s", pool, f"layer{depth}")
        with rbd.Image(pool, f"layer{depth}") as image:
            image.write(random.randbytes(1 if depth else FILLED * OBJECT), depth * OBJECT)
            image.create_snap("s")
            image.protect_snap("s")


def gateway_verdicts():
    """The gateway's images have no lock and no map, and stay open."""
    for name in "theirs-shared", "ours-shared":
        rbd.RBD().clone(pool, "layer3", "s", pool, name, features=rbd.RBD_FEATURE_LAYERING)
    disk, block = Disk(Target(cluster).serve("ours-shared")), b"x" * 4096
    until("the gateway serves the image", lambda: disk.write(SIZE - 4096, block) == 0)
    with rbd.Image(pool, "theirs-shared") as image:
        write = lambda it, at: it.write(block, at), lambda it, at: it.write(at, block)
        for load, (theirs, ours) in {
            "reads": (lambda it, at: it.read(at, 4096), Disk.read),
            "first writes": write,
            "overwrites": write,
            "zeros": (lambda it, at: it.write_zeroes(at, 4096), Disk.zero),
            "discards": [lambda it, at: it.discard(at, OBJECT)] * 2,
        }.items():
            yield judge(f"{load} on the gateway", cost(each(theirs, FILLED), image), cost(each(ours, FILLED), disk), GATEWAY_REQUESTS)


def verdicts():
    for line in map(str.strip, COMMANDS.strip().splitlines()):
        theirs = cost(run, "rbd", *(f"--{key}={value}" for key, value in UNCACHED.items()), *line.replace("X", "theirs").split())
        yield judge(line, theirs, cost(run, KERMES, "rbd", *line.replace("X", "ours").split()))
    for load in LOADS:
        theirs = cost_of_load(on_library, load)
        for client, loads in (on_our_library, IO | LIBRARY), (on_server, IO | SERVER):
            if load in loads:
                yield judge(f"{load} {client.__name__}", theirs, cost_of_load(client, load))


if sys.argv[1:]:
    on_library(*sys.argv[1:])
else:
    cluster = connect()
    pool = cluster.open_ioctx("rbd")
    make_layers()
    sys.exit(False in [*verdicts(), *gateway_verdicts()])
