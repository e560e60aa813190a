"""Object maps that were marked ahead become exact again, and are right for librbd after a crash.

Clones inherit the object size of their template, whichever client makes them."""
import json
import random
import sys
from pathlib import Path

import rbd
from harness import run, until

sys.path.insert(0, str(Path(__file__).absolute().parent.parent / "images"))
from _clients import Nbd, connect, kermes

OBJECT, WRITES, DEPTH = 4 << 20, 3000, 32
EXISTS, PENDING = 1, 2
DATA = b"x" * 4096
cluster = connect()
pool = cluster.open_ioctx("rbd")


def requests():
    return sum(json.loads(cluster.osd_command(osd, '{"prefix": "perf dump"}', b"")[1])["osd"]["op"] for osd in range(3))


def stored_map(name):
    """Returns a function that reads the objects that the map lists, with their states. The class verifies the checksums."""
    with rbd.Image(pool, name, read_only=True) as image:
        where, size = f"rbd_object_map.{image.id()}", image.stat()["num_objs"] // 4

    def read():
        states = pool.execute(where, "rbd", "object_map_load", b"", size + 100)[1][18:18 + size]
        return {4 * at + i: state for at, byte in enumerate(states) if byte for i in range(4) if (state := byte >> 6 - 2 * i & 3)}
    return read


def write(disk, objects, size=OBJECT, depth=DEPTH):
    for first in range(0, len(objects), depth):
        disk.write_together([(DATA, index * size) for index in objects[first:first + depth]])


def thin(tib):
    name, count = f"thin{tib}", (tib << 40) // OBJECT
    kermes("create", "--size", f"{tib}T", name)
    objects = random.Random(tib).sample(range(count), WRITES)
    with Nbd(name, "--threads", 1) as disk:
        before = requests()
        write(disk, objects)
        print(f"{WRITES} first writes to {tib} TiB take {requests() - before} requests")
    assert stored_map(name)() == dict.fromkeys(objects, EXISTS)


def killed(name):
    """Kills a server in a burst of writes to a clone that has grown. Returns what the image shows."""
    kermes("clone", "template@s", name)
    kermes("resize", "--size", "8M", name)
    kermes("snap", "create", f"{name}@before")
    shown, states = bytearray(b"t" * (64 << 10)).ljust(8 << 20, b"\0"), stored_map(name)
    disk = Nbd(name, "--threads", 1)
    for first in range(8, 1600, 400):
        objects = range(first, first + 400, 2)
        write(disk, objects, len(DATA), depth=160)
        for index in objects:
            shown[index * len(DATA):(index + 1) * len(DATA)] = DATA
        if states().get(2047) == PENDING:
            break
    disk.process.kill()
    disk.process.wait()
    assert states().get(2047) == PENDING and not states().keys() & range(8)
    lock, = json.loads(run("rbd", "lock", "ls", "--format", "json", name))
    run("rbd", "lock", "rm", name, lock["id"], lock["locker"])
    return shown


def check_backups(name, shown, snapshots):
    run("rbd", "create", "--size", "8M", f"{name}-restored")
    for since, to in zip([None, *snapshots], snapshots):
        run("rbd", "export-diff", *(["--whole-object", "--from-snap", since] if since else []), f"{name}@{to}", to)
        run("rbd", "import-diff", to, f"{name}-restored")
        assert not since or kermes("export", f"{name}-restored", "-") == shown, to


def crash():
    shown = killed("guest")
    with rbd.Image(pool, "guest") as image:
        image.create_snap("debris")
        assert image.read(0, len(shown)) == shown
    states = stored_map("guest")
    with Nbd("guest") as disk:
        disk.write(DATA, 8 * len(DATA))
        until("the next owner has looked the objects up", lambda: PENDING not in states().values())
    assert states().keys() == {index for index in range(2048) if shown[index * len(DATA)] == DATA[0]}
    kermes("snap", "create", "guest@exact")
    check_backups("guest", shown, ["before", "debris", "exact"])
    run("rbd", "flatten", "guest")
    assert kermes("export", "guest", "-") == shown


def object_sizes():
    kermes("clone", "--object-size", "256K", "template@s", "chosen")
    run("rbd", "config", "pool", "set", "rbd", "rbd_default_order", "18")
    run("rbd", "create", "--size", "1M", "of-pool")
    run("rbd", "config", "pool", "remove", "rbd", "rbd_default_order")
    for parent in "chosen", "of-pool":
        kermes("snap", "create", f"{parent}@s")
        kermes("snap", "protect", f"{parent}@s")
        kermes("clone", f"{parent}@s", f"{parent}-ours")
        run("rbd", "clone", f"{parent}@s", f"{parent}-theirs")
        rbd.RBD().clone(pool, parent, "s", pool, f"{parent}-library")
        for kind in "ours", "theirs", "library":
            with rbd.Image(pool, f"{parent}-{kind}") as image:
                assert image.stat()["obj_size"] == 256 << 10, (parent, kind)


Path("template").write_bytes(b"t" * (64 << 10))
kermes("import", "--object-size", "4K", "template", "template")
kermes("snap", "create", "template@s")
kermes("snap", "protect", "template@s")
object_sizes()
crash()
thin(1)
thin(16)
