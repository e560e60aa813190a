"""Backups and running clones are right after what librbd does to an image, and where the differential test cannot compare."""
import os
import struct
import subprocess
import sys
import traceback
from pathlib import Path

import rados
import rbd
from harness import ceph, run, until

sys.path.insert(0, str(Path(__file__).absolute().parent.parent / "images"))
from _clients import PATIENCE, Nbd, Refused, command, connect, kermes
from _drivers import Kermes, Librbd
from _state import RBD

OBJECT = 16 << 10
DATA = os.urandom(4 * OBJECT)
EXISTS, PENDING = 1, 2
cluster = connect()
io = cluster.open_ioctx("rbd")
ours, theirs, failed = Kermes(io), Librbd(io), []


def check(function):
    """Runs the decorated function at once, with a name for its image."""
    try:
        function(function.__name__)
        print("PASS", function.__name__, flush=True)
    except (AssertionError, Refused, rbd.Error):
        failed.append(function.__name__)
        print("FAIL", function.__name__, traceback.format_exc(), flush=True)


def create(name, data=DATA, **shape):
    RBD.create(io, name, len(data), **{"order": 14} | shape)
    with rbd.Image(io, name) as image:
        image.write(data, 0)


def clone(parent, name):
    with rbd.Image(io, parent) as image:
        image.create_snap("origin")
        image.protect_snap("origin")
    RBD.clone(io, parent, "origin", io, name)


def remove_snapshot(name):
    """Returns when the OSDs have trimmed it. librbd's next writes then look older than the snapshot."""
    theirs.snap(name, "unprotect", "origin")
    theirs.snap(name, "rm", "origin")
    until("the trim has ended", lambda: not any(pool["snaps"] for pool in ceph("osd", "dump")["removed_snaps_queue"]))


def overwrite(name, size):
    with rbd.Image(io, name) as image:
        image.write(b"\xff" * size, 0)


def check_backups(name, *snapshots):
    assert ours.backups(name, snapshots) == theirs.backups(name, snapshots)


def errno_of(tool, *words):
    return subprocess.run([*tool, *words], capture_output=True, timeout=PATIENCE, check=False).returncode


@check
def rollback(name):
    """librbd's rollback copies the clean states of a snapshot's map."""
    create(name)
    with rbd.Image(io, name) as image:
        image.create_snap("one")
        image.create_snap("two")
        image.write(b"changed", OBJECT)
        image.create_snap("three")
        image.rollback_to_snap("two")
        image.create_snap("four")
    check_backups(name, "one", "two", "three", "four")


@check
def rollback_to_an_invalid_map(name):
    """librbd's rollback leaves an empty map that is not flagged. An export of the head does not use it, and nor does a diff."""
    create(name, features=5)
    with rbd.Image(io, name) as image:
        image.create_snap("old")
        image.update_features(24, True)
        image.rebuild_object_map()
        image.rollback_to_snap("old")
    assert ours.export(name, None) == DATA
    check_backups(name, "old")


@check
def unfinished_copy_up(name):
    """Each client marks an object in the older snapshot's map while the clone does not have it."""
    create(f"{name}-parent")
    clone(f"{name}-parent", name)
    with rbd.Image(io, name) as image:
        image.create_snap("one")
        image.create_snap("two")
        for index, state in enumerate([EXISTS, PENDING]):
            update = struct.pack("<QQBB", index, index + 1, state, 0)
            io.execute(f"rbd_object_map.{image.id()}.{image.snap_get_id('one'):016x}", "rbd", "object_map_update", update)
    check_backups(name, "one", "two")


@check
def former_ancestor(name):
    """The middle of a chain is flattened, and its base is written again, under a server and an export."""
    base, middle, data = f"{name}-base", f"{name}-middle", os.urandom(48 << 20)
    create(base, data, order=20)
    clone(base, middle)
    clone(middle, name)
    with Nbd(name, "--threads", 1) as writer, Nbd(name, "--read-only") as reader:
        # The pipe holds it up.
        export = subprocess.Popen(command("export", name, "-"), stdout=subprocess.PIPE)
        start = export.stdout.read(1)
        theirs.flatten(middle)
        remove_snapshot(base)
        overwrite(base, len(data))
        assert start + export.stdout.read() == data and export.wait() == 0
        writer.write(data[:1], 0)
        assert reader.read(1 << 20, OBJECT) == data[1 << 20:][:OBJECT]
    assert theirs.export(name, None) == data


@check
def removed_snapshot(name):
    """A client that cannot watch gets an error, and not the head's data."""
    create(name)
    clone(name, f"{name}-clone")
    theirs.remove(f"{name}-clone")
    run("ceph", "auth", "get-or-create", "client.reader", "mon", "profile rbd", "osd", "profile rbd-read-only", "-o", "reader.keyring")
    with Nbd(f"{name}@origin", "--id", "reader", "--keyring", "reader.keyring") as reader:
        assert reader.read(0, OBJECT) == DATA[:OBJECT]
        remove_snapshot(name)
        overwrite(name, len(DATA))
        try:
            raise AssertionError(reader.read(0, 4))
        except Refused:
            pass


@check
def running_guest(name):
    """The differential test closes all images before these commands."""
    for guest in ours, theirs:
        for tool in command(), ["rbd"]:
            create(name)
            theirs.snap(name, "create", "old")
            guest.write(name, 0, b"flushed")
            assert errno_of(tool, "snap", "rollback", f"{name}@old") == 30
            assert errno_of(tool, "snap", "rm", f"{name}@old") == 0
            assert errno_of(tool, "rm", name) == 16
            assert errno_of(command(), "trash", "mv", name) == 16
            assert errno_of(tool, "mv", name, "renamed") == 0
            assert guest.read(name, 0, 7) == b"flushed"
            guest.close()
            theirs.remove("renamed")


@check
def migration(name):
    """librbd aborts or fails after each of these commands. Kermes refuses them."""
    create(f"{name}-source")
    theirs.snap(f"{name}-source", "create", "old")
    theirs.migration_prepare(f"{name}-source", name)
    for words in ("resize", "-s", "1M", name), ("snap", "rollback", f"{name}@old"), ("snap", "rm", f"{name}@old"):
        assert errno_of(command(), *words) == 16, words
    theirs.migration_step(name, "execute")
    theirs.migration_step(name, "commit")
    assert theirs.export(name, None) == theirs.export(name, "old") == DATA


@check
def flatten_of_nothing(name):
    """librbd only half detaches a clone that has shrunk to nothing."""
    create(f"{name}-parent")
    clone(f"{name}-parent", name)
    theirs.resize(name, 0, True)
    kermes("flatten", name)
    theirs.snap(f"{name}-parent", "unprotect", "origin")
    theirs.snap(f"{name}-parent", "rm", "origin")
    assert theirs.export(name, None) == b""


def call(name, method, data):
    with rados.WriteOpCtx() as op:
        op.execute("rbd", method, data)
        io.operate_write_op(op, name)


@check
def pending_in_a_removed_snapshot(name):
    """A client that is killed while it marks ahead leaves a written object pending."""
    create(name)
    with rbd.Image(io, name) as image:
        image.create_snap("old")
        image.write(b"new", 0)
        object_map = f"rbd_object_map.{image.id()}"
    call(object_map, "object_map_update", struct.pack("<QQBB", 0, 1, PENDING, 0))
    changed = []
    with rbd.Image(io, name) as image:
        image.create_snap("removed")
        image.rebuild_object_map()
        image.remove_snap("removed")
        image.diff_iterate(0, len(DATA), "old", lambda offset, *_: changed.append(offset), whole_object=True)
    assert changed == [0], changed


@check
def zeros_after_a_killed_flatten(name):
    """The flatten has copied everything and released the parent, which the clone's header still names."""
    parent = f"{name}-parent"
    create(parent)
    run("rbd", "snap", "create", f"{parent}@origin")
    run("rbd", "clone", "--rbd-default-clone-format", "2", f"{parent}@origin", name)
    with rbd.Image(io, parent) as image:
        header, snapshot = f"rbd_header.{image.id()}", image.snap_get_id("origin")
        image.remove_snap("origin")
    with rbd.Image(io, name) as image:
        image.write(DATA, 0)
        child = struct.pack("<qI", io.get_pool_id(), len(image.id())) + image.id().encode() + bytes(4)
    call(header, "child_detach", struct.pack("<QBBI", snapshot, 2, 1, len(child)) + child)
    with Nbd(name) as disk:
        disk.write_zeroes(0, OBJECT)
    assert theirs.export(name, None) == bytes(OBJECT) + DATA[OBJECT:]


print(f"{len(failed)} checks failed: {failed}")
sys.exit(bool(failed))
