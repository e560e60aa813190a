"""`kermes rbd` leaves alone what it does not understand, heeds librbd's settings, and shares images with librbd."""
import contextlib
import json
import os
import struct
import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor

import rbd
from _clients import READ, WRITE, Nbd, Refused, connect, kermes
from _state import RBD, check_object_map, image_ids
from harness import until

SIZE = 64 << 10
DATA = os.urandom(SIZE)
MOVING, REMOVING, RESTORING = 1, 2, 3
cluster = connect()
io = cluster.open_ioctx("rbd")
failed = []


def check(function):
    """Runs the decorated function at once."""
    try:
        function()
        print("PASS", function.__name__, flush=True)
    except (AssertionError, Refused, rbd.Error):
        failed.append(function.__name__)
        print("FAIL", function.__name__, traceback.format_exc(), flush=True)


def refused(errno, action, *arguments):
    try:
        action(*arguments)
    except (Refused, rbd.OSError) as error:
        assert error.errno == errno, (arguments, error)
        return str(error)
    raise AssertionError(f"{arguments} was not refused")


def create(name, features=61):
    RBD.create(io, name, SIZE, order=14, features=features)
    with rbd.Image(io, name) as image:
        image.write(DATA, 0)
        return image.id()


def clone(parent, name):
    with rbd.Image(io, parent) as image:
        image.create_snap("base")
        image.protect_snap("base")
    RBD.clone(io, parent, "base", io, name)


def content(name, snapshot=None):
    with rbd.Image(io, name, snapshot, read_only=True) as image:
        return image.read(0, SIZE)


def text(value):
    return struct.pack("<I", len(value)) + value.encode()


def add_trash_entry(image_id, name, source, state):
    entry = bytes([source]) + text(name) + bytes(16) + bytes([state])
    io.execute("rbd_trash", "rbd", "trash_add", text(image_id) + struct.pack("<BBI", 2, 1, len(entry)) + entry)


def set_features(image_id, bits, mask):
    io.execute("rbd_header." + image_id, "rbd", "set_features", struct.pack("<QQ", bits, mask))
    io.notify("rbd_header." + image_id)


@check
def a_migration_keeps_what_it_needs():
    source = create("old")
    clone("old", "child")
    RBD.migration_prepare(io, "old", io, "new")
    kermes("trash", "purge")
    for words in (["trash", "rm", "--force", source], ["trash", "restore", source], ["rm", "new"], ["trash", "mv", "new"],
                  ["mv", "new", "other"], ["snap", "rollback", "new@base"], ["resize", "-s", "1M", "new"]):
        assert "being migrated" in refused(16, kermes, *words)
    assert kermes("export", "new", "-") == DATA
    # The child's data are still in the source, although it names the target as its parent.
    assert kermes("export", "child", "-") == DATA
    kermes("flatten", "child")
    RBD.migration_execute(io, "new")
    RBD.migration_commit(io, "new")
    assert kermes("export", "child", "-") == DATA


@check
def librbd_flattens_a_target_only_after_the_copy():
    create("stem")
    clone("stem", "moving")
    RBD.migration_prepare(io, "moving", io, "moved")
    with rbd.Image(io, "moved") as image:
        try:
            image.flatten()
        except rbd.ImageBusy:
            pass
        else:
            raise AssertionError("the target has lost its parent")
    RBD.migration_execute(io, "moved")
    with rbd.Image(io, "moved") as image:
        image.flatten()
    RBD.migration_commit(io, "moved")
    assert kermes("export", "moved", "-") == DATA


@check
def a_mirrored_image_stays():
    create("mirrored")
    RBD.mirror_mode_set(io, rbd.RBD_MIRROR_MODE_IMAGE)
    with rbd.Image(io, "mirrored") as image:
        image.mirror_image_enable(rbd.RBD_MIRROR_IMAGE_MODE_SNAPSHOT)
    for words in (["rm"], ["trash", "mv"]):
        assert "mirrored" in refused(95, kermes, *words, "mirrored")


@check
def interrupted_moves_are_not_purged():
    for name, state, errno in (("moving", MOVING, 117), ("restoring", RESTORING, 16)):
        image_id = create(name)
        add_trash_entry(image_id, name, 0, state)
        refused(errno, kermes, "trash", "purge")
        assert content(name) == DATA
        kermes(*(["trash", "mv", name] if state == MOVING else ["trash", "restore", image_id]))
    kermes("trash", "purge")
    assert content("restoring") == DATA and not any(name.endswith("moving") for name in image_ids(io))


@check
def an_interrupted_removal_is_listed_and_finished():
    image_id = create("half")
    add_trash_entry(image_id, "half", 3, REMOVING)
    io.remove_object("rbd_id.half")
    io.execute("rbd_directory", "rbd", "dir_remove_image", text("half") + text(image_id))
    assert "half" in json.loads(kermes("ls", "--format=json"))
    refused(22, kermes, "trash", "restore", image_id)
    kermes("rm", "half")
    assert not [entry.key for entry in io.list_objects() if image_id in entry.key]


@check
def settings_are_taken_from_the_monitors_the_file_and_the_pool():
    def order_of(name, *words):
        kermes(*words, "create", "-s", "1M", name)
        with rbd.Image(io, name, read_only=True) as image:
            return image.stat()["order"]

    setting = {"prefix": "config set", "who": "client", "name": "rbd_default_order", "value": "15"}
    assert cluster.mon_command(json.dumps(setting), b"")[0] == 0
    with open(os.environ["CEPH_CONF"]) as shared, open("own.conf", "w") as own:
        own.write(shared.read() + "\n[client.admin]\nrbd default order = 16\nrbd move to trash on remove = true\n")
    assert (order_of("central"), order_of("local", "-c", "own.conf")) == (15, 16)
    RBD.pool_metadata_set(io, "conf_rbd_default_order", "17")
    assert order_of("pooled", "-c", "own.conf") == 17
    kermes("-c", "own.conf", "rm", "local")
    assert "trash/local" in image_ids(io)


@check
def a_lock_is_broken_only_after_its_holder_is_fenced():
    create("held")
    other = connect()
    image = rbd.Image(other.open_ioctx("rbd"), "held")
    image.lock_acquire(rbd.RBD_LOCK_MODE_EXCLUSIVE)
    lock, = json.loads(kermes("lock", "ls", "held", "--format=json"))
    kermes("lock", "rm", "held", lock["id"], lock["locker"])
    blocklist = cluster.mon_command(json.dumps({"prefix": "osd blocklist ls"}), b"")[1].decode()
    assert lock["address"].split("/")[1] in blocklist, (lock, blocklist)
    with contextlib.suppress(rbd.Error):
        image.close()


@check
def librbd_runs_our_operations_and_keeps_its_lock():
    create("template")
    clone("template", "theirs")
    with rbd.Image(io, "theirs") as image:
        image.lock_acquire(rbd.RBD_LOCK_MODE_EXCLUSIVE)
        image.set_snap_limit(2)
        for words in ("snap create theirs@a", "snap create theirs@b", "resize -s 1M theirs", "flatten theirs", "feature disable theirs fast-diff"):
            kermes(*words.split())
        refused(122, kermes, "snap", "create", "theirs@c")
        kermes("snap", "rm", "theirs@a")
        assert [snapshot["name"] for snapshot in image.list_snaps()] == ["b"]
        facts = image.size(), image.overlap(), image.features()
        assert facts == (1 << 20, 0, 37), facts
        assert image.is_exclusive_lock_owner()


@check
def the_server_runs_librbds_operations_and_keeps_its_lock():
    create("golden")
    clone("golden", "ours")
    with Nbd("ours") as disk, rbd.Image(io, "ours") as image:
        disk.write(b"first", 0)
        holder = kermes("lock", "ls", "ours")
        image.create_snap("a")
        image.create_snap("b")
        image.resize(SIZE // 2)
        image.resize(2 * SIZE)
        disk.write(b"grown", SIZE + 5)
        image.flatten()
        image.remove_snap("a")
        image.update_features(rbd.RBD_FEATURE_OBJECT_MAP, False)
        image.update_features(rbd.RBD_FEATURE_OBJECT_MAP, True)
        image.rebuild_object_map()
        image.metadata_set("key", "value")
        RBD.rename(io, "ours", "renamed")
        kermes("snap", "create", "renamed@c")
        assert holder and kermes("lock", "ls", "renamed") == holder
        assert image.flags() == 0 and image.metadata_get("key") == "value"
        check_object_map(cluster, io, image, None)
        image.update_features(28, False)
        disk.write(b"later", 0)
        assert not kermes("lock", "ls", "renamed")
    assert content("renamed", "b") == b"first" + DATA[5:]
    assert content("renamed", "c") == b"first" + DATA[5:SIZE // 2] + bytes(SIZE // 2)


@check
def snapshots_have_every_acknowledged_write_of_a_busy_server():
    create("origin", features=1)
    clone("origin", "busy")
    acknowledged, stop, taken = [0], threading.Event(), {}

    def write(disk):
        # Each round writes its number to every object, with all of these writes in flight at once.
        while not stop.is_set():
            for offset in range(0, SIZE, 1 << 14):
                disk.send(WRITE, offset, 8, struct.pack(">Q", acknowledged[0] + 1))
            for _ in range(0, SIZE, 1 << 14):
                disk.reply()
            acknowledged[0] += 1

    with Nbd("busy") as disk, rbd.Image(io, "busy") as image, ThreadPoolExecutor() as threads:
        writer = threads.submit(write, disk)
        try:
            for step in (lambda: image.update_features(28, True), image.rebuild_object_map, lambda: image.resize(2 * SIZE),
                         lambda: image.resize(SIZE), image.flatten, lambda: image.update_features(28, False)):
                step()
                until("a write follows", lambda before=acknowledged[0]: acknowledged[0] > before or writer.done())
                name = f"snapshot{len(taken)}"
                taken[name] = acknowledged[0]
                image.create_snap(name)
        finally:
            stop.set()
        writer.result()
    for name, least in taken.items():
        data = content("busy", name)
        for offset in range(0, SIZE, 1 << 14):
            assert least <= struct.unpack_from(">Q", data, offset)[0] <= acknowledged[0], name
            assert data[offset + 8:offset + (1 << 14)] == DATA[offset + 8:offset + (1 << 14)], name


@check
def a_served_image_follows_its_features():
    RBD.create(io, "plain", SIZE, order=14, features=1)
    with Nbd("plain") as disk, rbd.Image(io, "plain") as image:
        disk.write(DATA[:100], 0)
        image.update_features(28, True)
        image.rebuild_object_map()
        disk.write(DATA[100:], 100)
        image.create_snap("backup")
        assert content("plain", "backup") == DATA
        # The server cannot write a journal.
        for _ in range(2):
            refused(16, image.update_features, rbd.RBD_FEATURE_JOURNALING, True)
            disk.write(DATA[:5], 0)
        # A write to a demoted image would never reach its mirror.
        set_features(image.id(), rbd.RBD_FEATURE_NON_PRIMARY, rbd.RBD_FEATURE_NON_PRIMARY)
        refused(95, disk.write, b"lost", 0)
        assert disk.read(0, SIZE) == DATA
        set_features(image.id(), 0, rbd.RBD_FEATURE_NON_PRIMARY)
        disk.write(b"again", 0)
    for verb in "disable", "enable", "disable":
        kermes("feature", verb, "plain", "object-map")
    with rbd.Image(io, "plain") as image:
        assert image.flags() == 0
        image.update_features(rbd.RBD_FEATURE_JOURNALING, True)
        image.write(b"journaled", 0)
    assert "journaling" in refused(95, kermes, "snap", "create", "plain@other")


@check
def a_rollback_does_not_trust_an_invalid_object_map():
    create("rolled", features=5)
    with rbd.Image(io, "rolled") as image:
        image.create_snap("before")
        image.update_features(24, True)
        image.rebuild_object_map()
    kermes("snap", "rollback", "rolled@before")
    with Nbd("rolled") as disk:
        disk.write(DATA[:1], 0)
        assert disk.read(0, SIZE) == DATA


@check
def the_server_replaces_only_sockets():
    create("socket")
    with open("disk.raw", "w") as file:
        file.write("precious")
    for protocol in ("--nbd", "--vhost-user-blk"):
        assert "not a socket" in refused(1, kermes, "serve", "socket", protocol, "disk.raw")
    with Nbd("socket") as disk:
        os.rename("disk.raw", disk.path)
    with open(disk.path) as file:
        assert file.read() == "precious"


@check
def replies_do_not_pile_up_for_a_slow_reader():
    size, count = 32 << 20, 12
    RBD.create(io, "slow", size, order=22)
    with Nbd("slow") as disk:
        for _ in range(count):
            disk.send(READ, 0, size)
        disk.send(WRITE, 0, 1, b"x")
        # The server takes the write only after most of the reads were written to the socket.
        for _ in range(3):
            disk.reply(size)
        assert content("slow")[:1] == b"\0"


print(f"{len(failed)} checks failed: {failed}")
sys.exit(bool(failed))
