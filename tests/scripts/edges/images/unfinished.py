"""Commands that end halfway, or whose image changes under them, leave no wrong data. Arguments name the checks to run.

A key that may not change the image's header stops a command at that step."""
import json
import os
import resource
import socket
import struct
import subprocess
import sys
import traceback

import rbd
from _clients import PATIENCE, WRITE, Nbd, Refused, command, connect, kermes
from _drivers import Kermes
from _state import RBD

OBJECT, SIZE = 16 << 10, 64 << 10
DATA = os.urandom(SIZE)
cluster = connect()
io = cluster.open_ioctx("rbd")
failed = []


def check(function):
    """Runs the decorated function at once, with a name for its image."""
    name = function.__name__
    try:
        if name in sys.argv or len(sys.argv) == 1:
            function(f"{name}-{os.getpid()}")
            print("PASS", name, flush=True)
    except (AssertionError, Refused, rbd.Error):
        failed.append(name)
        print("FAIL", name, traceback.format_exc(), flush=True)


def errno_of(*words):
    return subprocess.run(command(*words), capture_output=True, timeout=PATIENCE, check=False).returncode


def create(name):
    RBD.create(io, name, SIZE, order=14)
    with rbd.Image(io, name) as image:
        image.write(DATA, 0)
        image.create_snap("base")
        return image.id()


def clone(parent, pool, name, version):
    cluster.conf_set("rbd_default_clone_format", str(version))
    RBD.clone(io, parent, "base", pool, name)


def key(name, capabilities):
    """Returns the options for a new key."""
    request = {"prefix": "auth get-or-create", "entity": f"client.{name}", "caps": ["mon", "profile rbd", "osd", capabilities]}
    code, keyring, message = cluster.mon_command(json.dumps(request), b"")
    assert code == 0, message
    with open(f"{name}.keyring", "wb") as file:
        file.write(keyring)
    return "--id", name, "--keyring", f"{name}.keyring"


def key_without_header(name, parent_id):
    others = [f"allow rwx object_prefix {prefix}" for prefix in ("rbd_data", "rbd_object_map", f"rbd_header.{parent_id}")]
    return key(name, ", ".join(["allow rw", "allow class-read", "allow class lock", *others]))


def text(value):
    return struct.pack("<I", len(value)) + value.encode()


@check
def flatten(name):
    """The parent's hidden snapshot stays for as long as the clone's header names it."""
    parent_id = create(f"{name}-parent")
    clone(f"{name}-parent", io, name, 2)
    kermes("snap", "rm", f"{name}-parent@base")
    assert errno_of(*key_without_header(name, parent_id), "flatten", name) == 1
    assert kermes("export", name, "-") == DATA
    kermes("flatten", name)
    with rbd.Image(io, f"{name}-parent") as parent:
        assert not list(parent.list_snaps())


@check
def flatten_before_release(name):
    """A key that may not change the parent's header ends it after the clone's. Its repeat or a removal releases the parent."""
    for last in "flatten", "rm":
        parent, child = f"{name}-{last}-parent", f"{name}-{last}"
        create(parent)
        clone(parent, io, child, 2)
        with rbd.Image(io, child) as image:
            others = [f"allow rwx object_prefix {it}" for it in ("rbd_data", "rbd_object_map", f"rbd_header.{image.id()}")]
        assert errno_of(*key(child, ", ".join(["allow rw", "allow class-read", *others])), "flatten", child) == 1
        kermes("snap", "rm", f"{parent}@base")
        with rbd.Image(io, child) as image, rbd.Image(io, parent) as former:
            assert image.overlap() == 0 and len(list(former.list_snaps())) == 1
        kermes(last, child)
        with rbd.Image(io, parent) as former:
            assert not list(former.list_snaps())


@check
def shrink_of_clone(name):
    """Diffs have the parent's data where it shows through again."""
    parent_id = create(f"{name}-parent")
    clone(f"{name}-parent", io, name, 2)
    with rbd.Image(io, name) as image:
        image.create_snap("one")
    assert errno_of(*key_without_header(name, parent_id), "resize", "--allow-shrink", "-s", "16K", name) == 1
    assert Kermes(io).backup(name, "one", None) == kermes("export", name, "-")


@check
def shrink(name):
    """Diffs have the objects that were removed."""
    create(name)
    assert errno_of(*key_without_header(name, "none"), "resize", "--allow-shrink", "-s", "16K", name) == 1
    assert Kermes(io).backup(name, "base", None) == kermes("export", name, "-") != DATA


@check
def repeated_shrink(name):
    """The second one copies objects up that snapshots have changed."""
    parent_id = create(f"{name}-parent")
    clone(f"{name}-parent", io, name, 2)
    with rbd.Image(io, name) as image:
        image.create_snap("one")
        image.write(b"changed", OBJECT)
        image.create_snap("two")
    words = "resize", "--allow-shrink", "-s", "16K", name
    assert errno_of(*key_without_header(name, parent_id), *words) == 1
    kermes(*words)
    assert b"changed" in kermes("export-diff", "--from-snap", "one", f"{name}@two", "-")


@check
def flatten_after_rollback(name):
    """The rollback has removed an object for which the parent has zeros. Its copy differs from the snapshot."""
    RBD.create(io, f"{name}-parent", OBJECT, order=14)
    with rbd.Image(io, f"{name}-parent") as parent:
        parent.write(bytes(OBJECT), 0)
        parent.create_snap("base")
    clone(f"{name}-parent", io, name, 2)
    with rbd.Image(io, name) as image:
        image.create_snap("one")
        image.write(b"changed", 0)
        image.create_snap("two")
        image.rollback_to_snap("one")
        image.remove_snap("one")
    kermes("flatten", name)
    assert Kermes(io).backup(name, "two", None) == bytes(OBJECT)


@check
def rename(name):
    """The new name that an interrupted one has left does not remove the image."""
    image_id = create(name)
    kermes("snap", "purge", name)
    io.write_full(f"rbd_id.{name}-new", text(image_id))
    assert errno_of("rm", f"{name}-new") == errno_of("trash", "mv", f"{name}-new") == 2
    kermes("trash", "mv", name)
    assert errno_of("rm", f"{name}-new") == 2
    kermes("trash", "restore", image_id)
    assert errno_of("mv", name, name) == 17
    kermes("mv", name, f"{name}-new")
    assert kermes("export", f"{name}-new", "-") == DATA


@check
def unprotect(name):
    """A pool that the key cannot read may have clones."""
    create(name)
    kermes("snap", "protect", f"{name}@base")
    cluster.create_pool(name)
    with cluster.open_ioctx(name) as other:
        clone(name, other, "child", 1)
    options = key(name, "allow rwx pool=rbd")
    assert subprocess.run(["rbd", *options, "snap", "unprotect", f"{name}@base"], capture_output=True, check=False).returncode == 1
    assert errno_of(*options, "snap", "unprotect", f"{name}@base") == 1
    assert errno_of("snap", "rm", f"{name}@base") == 16
    kermes(*options, "children", name)


@check
def damaged_map(name):
    """A diff does not leave out the changes of a snapshot whose object map cannot be read."""
    image_id = create(name)
    with rbd.Image(io, name) as image:
        image.write(b"changed", 0)
        image.create_snap("middle")
        io.write(f"rbd_object_map.{image_id}.{image.snap_get_id('middle'):016x}", b"\0", 18)
    assert b"changed" in kermes("export-diff", "--from-snap", "base", name, "-")


@check
def flagged_map(name):
    """The lock's owner does not shrink by a map that was flagged as invalid after it was loaded."""
    RBD.create(io, name, SIZE, order=14)
    with Nbd(name) as disk, rbd.Image(io, name, read_only=True) as image:
        disk.write(b"x", 0)
        io.write(f"{image.block_name_prefix()}.{1:016x}", b"unlisted")
        io.execute("rbd_header." + image.id(), "rbd", "set_flags", struct.pack("<QQ", 3, 3))
        for size in "16K", "64K":
            kermes("resize", "--allow-shrink", "-s", size, name)
        assert disk.read(OBJECT, 8) == bytes(8)


@check
def removed_source(name):
    """An export fails if its source is removed, and does not go on with zeros."""
    for verb, source, removal in ("export", "@s", "snap rm"), ("export-diff", "@s", "snap rm"), ("export", "", "rm"):
        if name not in RBD.list(io):
            RBD.create(io, name, 48 << 20)
        with rbd.Image(io, name) as image:
            for offset in range(0, 48 << 20, 4 << 20):
                image.write(DATA * 2, offset)
            if source:
                image.create_snap("s")
                image.discard(44 << 20, 4 << 20)
        # The pipe holds it up.
        export = subprocess.Popen(command(verb, name + source, "-"), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        export.stdout.read(1000)
        kermes(*removal.split(), name + source)
        rest, _ = export.communicate(timeout=PATIENCE)
        assert export.returncode == 2, f"{verb} has ended with {export.returncode}, and {rest.count(DATA[-100:])} of 24 blocks"


@check
def terminated_server(name):
    """Its client gets no error, and so sends the open requests to the next server."""
    create(name)
    disk = Nbd(name, "--threads", 2)
    connections = [disk, disk.another()]
    disk.write(b"x", 0)
    kermes("config", "image", "set", name, "rbd_qos_write_bps_limit", "1")
    disk.read(0, 1)
    disk.write(DATA, 0)
    for connection in connections:
        connection.send(WRITE, 0, 1, b"y")
        connection.read(0, 1)
    disk.process.terminate()
    replies = [connection.socket.recv(8) for connection in connections]
    assert (replies, disk.process.wait(PATIENCE)) == ([b"", b""], 0), replies


@check
def failed_accept(name):
    """A server without free descriptors keeps its clients, and accepts the new one later."""
    create(name)
    with Nbd(name, "--threads", 1) as disk, socket.socket(socket.AF_UNIX) as late:
        assert disk.read(0, 8) == DATA[:8]
        limits = resource.prlimit(disk.process.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(disk.process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        late.settimeout(PATIENCE)
        late.connect(disk.socket.getpeername())
        assert disk.read(0, 8) == DATA[:8]
        resource.prlimit(disk.process.pid, resource.RLIMIT_NOFILE, limits)
        assert late.recv(8) == b"NBDMAGIC"


sys.exit(bool(failed))
