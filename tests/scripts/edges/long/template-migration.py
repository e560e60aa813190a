"""A guest on a clone goes on while Ceph's rbd migrates one of its ancestors, and each export is right."""

import os
import signal
import sys
from functools import partial
from pathlib import Path

import rbd
from harness import Cluster, run

sys.path.append(str(Path(__file__).parent.parent / "images"))
from _clients import WRITE, Nbd, kermes

OBJECT, OBJECTS = 1 << 20, 16
cluster = Cluster()
cluster.command("osd pool create", pool="fast", pg_num=4)
run("rbd", "pool", "init", "fast")
pool = cluster.client.open_ioctx("rbd")


def create_chain(name, clone_format):
    """Returns the bytes of the last clone. Each layer has some objects, and the first has changed since."""
    expected = bytearray(OBJECTS * OBJECT)
    run("rbd", "create", "--size=16M", "--object-size=1M", f"{name}0")
    for depth, objects in enumerate([range(12), [1, 13]]):
        with rbd.Image(pool, f"{name}{depth}") as image:
            for offset in (number * OBJECT for number in objects):
                expected[offset : offset + 8192] = os.urandom(8192)
                image.write(bytes(expected[offset : offset + 8192]), offset)
            image.create_snap("s")
            image.protect_snap("s")
            image.write(b"later", 2 * OBJECT)
        run("rbd", "clone", f"--rbd-default-clone-format={clone_format}", f"{name}{depth}@s", f"{name}{depth + 1}")
    return expected


def check(name, clone_format, depth, options, ending):
    expected, target = create_chain(name, clone_format), f"fast/{name}"
    steps = [["prepare", *options, f"{name}{depth}", target], *([*step.split(), "--no-progress", target] for step in ending)]
    with Nbd(f"{name}2") as guest:
        for number, step in enumerate(steps, 3):
            # The OSDs refuse librbd's abort.
            (kermes if step[0] == "abort" else partial(run, "rbd"))("migration", *step)
            # Each write copies another object up.
            offset = number * OBJECT + 100
            guest.write(b"guest", offset)
            expected[offset : offset + 5] = b"guest"
            assert guest.read(0, len(expected)) == expected, (name, step)
            kermes("snap", "create", f"{name}2@{number}")
            assert kermes("export", f"{name}2@{number}", "-") == expected, (name, step)
    with rbd.Image(pool, f"{name}2") as image:
        assert image.read(0, len(expected)) == expected, name


COMMIT = ["execute", "commit --force"]
check("parent", 2, 1, [], COMMIT)
check("resized", 1, 1, ["--object-size=4M"], COMMIT)
check("flattened", 2, 1, ["--flatten"], COMMIT)
check("grandparent", 2, 0, [], COMMIT)
check("aborted", 2, 0, [], ["abort"])
check("undone", 2, 0, [], ["execute", "abort"])

# A guest that hears of none of the steps still names the source when it writes.
expected = create_chain("stalled", 2)
with Nbd("stalled2") as guest:
    guest.write(bytes(1), 15 * OBJECT)
    guest.process.send_signal(signal.SIGSTOP)
    for offset in range(100, 14 * OBJECT, OBJECT):
        guest.send(WRITE, offset, 5, b"guest")
        expected[offset : offset + 5] = b"guest"
    run("rbd", "migration", "prepare", "stalled1", "fast/stalled")
    for step in COMMIT:
        run("rbd", "migration", *step.split(), "--no-progress", "fast/stalled")
    guest.process.send_signal(signal.SIGCONT)
    for _ in range(14):
        guest.reply()
    assert guest.read(0, len(expected)) == expected
