"""libkermes_rbd.so keeps librbd's promises, also to a client of Ceph's librbd on the same image."""

import contextlib
import ctypes
import errno
import os
import random
import select
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from ctypes import byref, c_uint64, c_void_p

import rados
import rbd
from _library import (
    CALLBACK,
    PATIENCE,
    Client,
    Image,
    command,
    completion,
    connect_ceph,
    library,
    lockers,
    ok,
    restricted_key,
    result_of,
    stopped_osds,
)
from harness import until

OBJECT = 1 << 16
SIZE = 16 * OBJECT
DATA = random.Random(1).randbytes(SIZE)
PIPE, EVENTFD = 1, 2
cluster = connect_ceph()
io = cluster.open_ioctx("rbd")
KEY = restricted_key(cluster)
client = Client(KEY)
tests = []
test = tests.append


@test
def a_flush_completes_after_earlier_writes():
    order = []
    callbacks = [
        CALLBACK(lambda *_, name=name: order.append(name))
        for name in ("write", "write", "flush")
    ]
    with client.create("flush", SIZE) as image:
        image.write(0, b"takes the lock")
        small, large, flush = handles = [completion(callback) for callback in callbacks]
        with stopped_osds():
            ok(image.call("aio_write", 0, 512, DATA, small))
            ok(image.call("aio_write", OBJECT, 2 * OBJECT, DATA, large))
            ok(image.call("aio_flush", flush))
            assert not library.rbd_aio_is_complete(flush)
        assert [result_of(handle) for handle in reversed(handles)] == [0, 0, 0]
        assert order == ["write", "write", "flush"]


@test
def a_write_copies_its_data_before_it_returns():
    data, size = DATA[: 4 * OBJECT], c_uint64(4 * OBJECT)
    buffer = ctypes.create_string_buffer(data, len(data))
    vector = (c_uint64 * 2)(ctypes.addressof(buffer), len(data))
    handles = [completion() for _ in range(3)]
    with client.create("copied", SIZE, order=20) as image:
        # The writes to the image wait for its lock, so nothing of them is sent yet.
        with stopped_osds():
            ok(image.call("aio_write", 0, size, buffer, handles[0]))
            ok(image.call("aio_writev", vector, 1, size, handles[1]))
            ok(library.rados_aio_write_full(client.io, b"o", handles[2], buffer, size))
            ctypes.memset(buffer, 0, len(data))
        assert [result_of(handle) for handle in handles] == [0, 0, 0]
        assert image.read(0, 2 * len(data)) == 2 * data
        assert io.read("o", len(data)) == data


@test
def the_parts_of_a_large_read_arrive_in_their_places():
    data, start = DATA * 3, 12345
    expected = data[start:] + bytes(SIZE)
    with client.create("parts", 4 * SIZE, order=21) as image:
        image.write(0, data)
        assert image.read(start, 4 * SIZE) == expected
        sizes = [7, SIZE + 1, 0, len(expected) - SIZE - 8]
        buffers = [ctypes.create_string_buffer(size) for size in sizes]
        pairs = [n for b in buffers for n in (ctypes.addressof(b), len(b))]
        vector, done = (c_uint64 * len(pairs))(*pairs), completion()
        ok(image.call("aio_readv", vector, len(sizes), start, done))
        assert result_of(done) == len(expected)
        assert b"".join(buffer.raw for buffer in buffers) == expected


@test
def a_large_read_that_has_failed_leaves_its_buffer_alone():
    data, zeros = DATA * 4, bytes(4 * SIZE)
    with client.create("in-place", 2 * len(data), order=22) as image:
        image.write(0, data + DATA)
        assert image.read(0, len(data)) == data
        assert image.read(len(data), len(data)) == DATA + zeros[SIZE:]
    hasty, handle = Client(KEY, rados_osd_op_timeout="2"), c_void_p()
    until(
        "it opens",
        lambda: (
            library.rbd_open_read_only(hasty.io, b"in-place", byref(handle), None) == 0
        ),
    )
    size, start = c_uint64(len(data)), c_uint64(0)
    reads = [(completion(), ctypes.create_string_buffer(len(data))) for _ in range(12)]
    for done, buffer in reads:
        ok(library.rbd_aio_read(handle, start, size, buffer, done))
    library.rbd_aio_wait_for_complete(reads[0][0])
    # The OSD has more replies than its socket holds, so it stops in the middle of one.
    with stopped_osds():
        for done, buffer in reads:
            result = result_of(done)
            assert result == -errno.ETIMEDOUT or buffer.raw == data
            ctypes.memset(buffer, 0, len(data))
    last = ctypes.create_string_buffer(len(data))
    until("it reads again", lambda: library.rbd_read(handle, start, size, last) > 0)
    assert last.raw == data
    assert all(buffer.raw == zeros for _, buffer in reads)
    ok(library.rbd_close(handle))
    hasty.close()


@test
def closing_waits_for_requests_and_callbacks():
    done = []
    callback = CALLBACK(
        lambda handle, _: done.append(
            library.rbd_aio_get_return_value(c_void_p(handle))
        )
    )
    with client.create("close", SIZE) as image:
        for index in range(16):
            handle = completion(callback)
            ok(image.call("aio_write", index * OBJECT, 100, DATA, handle))
            library.rbd_aio_release(handle)
    assert done == [0] * 16


@test
def a_callback_may_wait_for_io():
    found = []
    with client.create("nested", SIZE) as image:
        callback = CALLBACK(lambda *_: found.append(image.read(0, 100)))
        handle = completion(callback)
        ok(image.call("aio_write", 0, 100, DATA, handle))
        assert (result_of(handle), found) == (0, [DATA[:100]])


@test
def a_lone_request_does_not_wait_for_the_callback_that_has_woken_its_program():
    woken, may_return = threading.Event(), threading.Event()
    callback = CALLBACK(lambda *_: (woken.set(), may_return.wait()))
    with client.create("lone", SIZE) as image:
        first, second = completion(callback), completion()
        ok(image.call("aio_write", 0, 5, b"first", first))
        try:
            assert woken.wait(PATIENCE)
            ok(image.call("aio_write", 0, 6, b"second", second))
            with rbd.Image(io, "lone", read_only=True) as other:
                until("it has arrived", lambda: other.read(0, 6) == b"second")
        finally:
            may_return.set()
        assert [result_of(first), result_of(second)] == [0, 0]


@test
def every_kind_of_descriptor_announces_every_completion():
    pipe = os.pipe()
    plain, semaphore = os.eventfd(0, os.EFD_NONBLOCK), os.eventfd(0, os.EFD_SEMAPHORE)
    with client.create("events", SIZE) as image:
        image.write(0, DATA)
    like_fio = Client(KEY, kermes_rbd_wait_in_poll="true")
    for user, reader, writer, kind in (
        (client, *pipe, PIPE),
        (client, plain, plain, EVENTFD),
        (client, semaphore, semaphore, EVENTFD),
        (like_fio, semaphore, semaphore, EVENTFD),
    ):
        with Image(user, "events") as image:
            ok(image.call("set_image_notification", writer, kind))
            pending = {}
            for offset in range(0, SIZE, OBJECT):
                handle, buffer = completion(), ctypes.create_string_buffer(100)
                ok(image.call("aio_read", offset, 100, buffer, handle))
                pending[handle.value] = (offset, buffer)
            counted = 0
            while counted < 16:
                assert select.select([reader], [], [], PATIENCE)[0]
                count = (
                    len(os.read(reader, 100))
                    if kind == PIPE
                    else os.eventfd_read(reader)
                )
                handles = (c_void_p * count)()
                for handle in handles[
                    : ok(image.call("poll_io_events", handles, count))
                ]:
                    offset, buffer = pending.pop(handle)
                    assert (result_of(c_void_p(handle)), buffer.raw) == (
                        100,
                        DATA[offset : offset + 100],
                    )
                    counted += 1
            assert not select.select([reader], [], [], 0)[0]
    like_fio.close()


@test
def a_count_that_was_spent_on_an_empty_wait_comes_back():
    semaphore, handles = os.eventfd(0, os.EFD_SEMAPHORE), (c_void_p * 1)()
    like_fio = Client(KEY, kermes_rbd_wait_in_poll="true")
    with like_fio.create("counts", SIZE) as image:

        def reap():
            assert select.select([semaphore], [], [], 0)[0]
            os.eventfd_read(semaphore)
            return ok(image.call("poll_io_events", handles, 1))

        ok(image.call("set_image_notification", semaphore, EVENTFD))
        # These overlap, so they complete one after the other.
        for _ in range(4):
            ok(image.call("aio_write", 0, 100, DATA, completion()))
        while not reap():
            pass
        with stopped_osds():
            reaped = 1 + reap()
        while reaped < 4:
            reaped += reap()
    like_fio.close()


@test
def a_descriptor_announces_nothing_early():
    semaphore, done = os.eventfd(0, os.EFD_SEMAPHORE), completion()
    with client.create("early", SIZE) as image:
        ok(image.call("set_image_notification", semaphore, EVENTFD))
        with stopped_osds():
            ok(image.call("aio_write", 0, 100, DATA, done))
            assert not select.select([semaphore], [], [], 0)[0]
        assert os.eventfd_read(semaphore) == 1
        assert library.rbd_aio_is_complete(done)
        assert result_of(done) == 0


@test
def overlapping_requests_take_effect_in_order():
    seeded, model, pending = random.Random(2), bytearray(SIZE), []
    with client.create("order", SIZE) as image:
        for step in range(200):
            # Whole objects are removed by a discard, which makes it wait for the object map.
            offset = seeded.randrange(6) * OBJECT // 2
            size, done = seeded.choice((100, OBJECT, 2 * OBJECT)), completion()
            kind = seeded.choice(("write", "discard", "read"))
            data = bytes([step + 1 if kind == "write" else 0]) * size
            buffer = ctypes.create_string_buffer(data, size)
            if kind != "read":
                model[offset : offset + size] = data
            buffers = () if kind == "discard" else (buffer,)
            ok(image.call(f"aio_{kind}", offset, size, *buffers, done))
            pending.append((done, buffer, bytes(model[offset : offset + size])))
        results = [ok(result_of(done)) for done, _, _ in pending]
        assert all(buffer.raw == data for _, buffer, data in pending), results
        assert image.read(0, SIZE) == model


@test
def a_removed_snapshot_cannot_be_read():
    with client.create("removed", SIZE) as head:
        head.write(0, b"old")
        ok(head.call("snap_create", b"snapshot"))
        head.write(0, b"new")
        with Image(client, "removed", "snapshot") as snapshot:
            assert snapshot.read(0, 3) == b"old"
            ok(head.call("snap_remove", b"snapshot"))
            buffer = ctypes.create_string_buffer(3)
            assert snapshot.call("read", 0, 3, buffer) == -errno.ENOENT


@test
def a_key_that_may_only_read_opens_a_snapshot():
    with client.create("public", SIZE) as head:
        head.write(0, b"data")
        ok(head.call("snap_create", b"snapshot"))
    caps = ["mon", "profile rbd", "osd", "profile rbd-read-only pool=rbd"]
    (entry,) = command(cluster, "auth get-or-create", entity="client.reader", caps=caps)
    reader = Client(entry["key"], "reader")
    with Image(reader, "public", "snapshot") as snapshot:
        assert snapshot.read(0, 4) == b"data"
    reader.close()


@test
def threads_share_an_image():
    nothing = CALLBACK(lambda *_: None)

    def work(index):
        for step in range(40):
            data, handle = (
                DATA[step : step + 1000],
                completion(nothing if index % 2 else None),
            )
            ok(image.call("aio_write", index * OBJECT, 1000, data, handle))
            assert (result_of(handle), image.read(index * OBJECT, 1000)) == (0, data)

    with client.create("threads", SIZE) as image, ThreadPoolExecutor(6) as threads:
        list(threads.map(work, range(6)))


@test
def the_lock_moves_between_the_libraries():
    with client.create("lock", SIZE) as ours, rbd.Image(io, "lock") as theirs:
        ours.write(0, b"ours")
        assert ours.get("is_exclusive_lock_owner") == 1
        # This program makes no call of our library while librbd asks it for the lock.
        theirs.write(b"theirs", OBJECT)
        assert (ours.get("is_exclusive_lock_owner"), ours.read(OBJECT, 6)) == (
            0,
            b"theirs",
        )
        ours.write(2 * OBJECT, b"again")
        assert (theirs.is_exclusive_lock_owner(), theirs.read(2 * OBJECT, 5)) == (
            False,
            b"again",
        )
        assert ours.extents(100, SIZE) == [
            (100, OBJECT - 100, True),
            (OBJECT, OBJECT, True),
            (2 * OBJECT, OBJECT, True),
        ]


@test
def resizes_and_snapshots_are_seen_by_both():
    with client.create("header", SIZE) as ours, rbd.Image(io, "header") as theirs:
        ours.write(0, b"first")
        theirs.create_snap("theirs")
        theirs.resize(2 * SIZE)
        assert ours.get("get_size") == 2 * SIZE
        ours.write(0, b"second")
        ours.write(SIZE, b"beyond")
        assert ours.extents(0, 2 * SIZE, b"theirs", whole=0) == [
            (0, 6, True),
            (SIZE, 6, True),
        ]
        theirs.write(b"third", 0)
        ok(ours.call("snap_create", b"ours"))
        ok(ours.call("resize", SIZE))
        theirs.write(b"fourth", 0)
        assert (
            theirs.size(),
            [snapshot["name"] for snapshot in theirs.list_snaps()],
        ) == (SIZE, ["theirs", "ours"])
    for snapshot, content in (("theirs", b"first"), ("ours", b"third")):
        with (
            Image(client, "header", snapshot) as ours,
            rbd.Image(io, "header", snapshot) as theirs,
        ):
            assert ours.read(0, 5) == theirs.read(0, 5) == content
            assert (
                ours.call("write", 0, 1, b"x") == ours.call("resize", 0) == -errno.EROFS
            )


@test
def a_clone_names_and_shows_its_parent():
    with client.create("parent", SIZE) as parent:
        parent.write(0, DATA)
    with rbd.Image(io, "parent") as parent:
        parent.create_snap("base")
        parent.protect_snap("base")
    rbd.RBD().clone(io, "parent", "base", io, "child")
    with Image(client, "child") as child:
        names = [ctypes.create_string_buffer(20) for _ in range(3)]
        ok(child.call("get_parent_info", names[0], 20, names[1], 20, names[2], 20))
        assert [name.value for name in names] == [b"rbd", b"parent", b"base"]
        child.write(10, b"own")
        assert child.read(0, SIZE) == DATA[:10] + b"own" + DATA[13:]
        assert sum(length for _, length, _ in child.extents(0, SIZE)) == SIZE


@test
def a_clone_has_the_holes_of_its_ancestors():
    client.create("layer0", SIZE).__exit__()
    for depth in range(3):
        with rbd.Image(io, f"layer{depth}") as image:
            image.write(b"data", (5 - 2 * depth) * OBJECT)
            image.create_snap("base")
            image.protect_snap("base")
        rbd.RBD().clone(io, f"layer{depth}", "base", io, f"layer{depth + 1}")
    with Image(client, "layer3") as image:
        for whole, size in ((0, 4), (1, OBJECT)):
            expected = [(index * OBJECT, size, True) for index in (1, 3, 5)]
            assert image.extents(0, SIZE, whole=whole) == expected
        assert image.extents(3 * OBJECT + 1, OBJECT, whole=0) == [
            (3 * OBJECT + 1, 3, True)
        ]


@test
def a_blocklisted_client_writes_nothing():
    victim = Client(KEY)
    with victim.create("fenced", SIZE) as ours, rbd.Image(io, "fenced") as theirs:
        ours.write(0, b"before")
        ((_, _, address),) = lockers(io, "fenced")
        command(cluster, "osd blocklist", blocklistop="add", addr=address)
        until(
            "writes fail",
            lambda: ours.call("write", 0, 6, b"before") == -errno.ESHUTDOWN,
        )
        assert (
            ours.call("write", 0, 6, b"after!")
            == ours.call("flush")
            == -errno.ESHUTDOWN
        )
        theirs.write(b"theirs", 6)
        assert theirs.read(0, 12) == b"beforetheirs"
    victim.close()


@test
def a_forked_child_does_not_hang():
    with client.create("fork", SIZE) as image:
        is_done = threading.Event()

        def keep_busy():
            while not is_done.is_set():
                image.write(OBJECT, b"parent")

        with ThreadPoolExecutor(1) as thread:
            busy = thread.submit(keep_busy)
            if (child := os.fork()) == 0:
                signal.alarm(PATIENCE)
                inherited = {
                    image.call("write", 0, 5, b"child"),
                    image.call("flush"),
                    image.call("close"),
                }
                client.close()
                with Client(KEY).create("child-own", SIZE) as own:
                    own.write(0, b"child")
                os._exit(inherited != {-errno.ESHUTDOWN})
            status = os.waitpid(child, 0)[1]
            is_done.set()
            busy.result()
        assert (status, image.read(0, 5)) == (0, bytes(5))
    with Image(client, "child-own") as image:
        assert image.read(0, 5) == b"child"


@test
def a_key_that_is_limited_to_a_namespace_works_there():
    rbd.RBD().namespace_create(io, "tenant")
    tenant = Client(
        restricted_key(cluster, "tenant", "pool=rbd namespace=tenant"), "tenant"
    )
    exists = ctypes.c_bool()
    assert (
        library.rbd_namespace_exists(tenant.io, b"tenant", byref(exists)),
        exists.value,
    ) == (0, True)
    assert (
        library.rbd_namespace_exists(client.io, b"other", byref(exists)),
        exists.value,
    ) == (0, False)
    assert library.rbd_open(tenant.io, b"lock", byref(c_void_p()), None) == -errno.EPERM
    library.rados_ioctx_set_namespace(tenant.io, b"tenant")
    with tenant.create("own", SIZE) as image:
        image.write(0, b"data")
    ok(library.rbd_remove(tenant.io, b"own"))
    tenant.close()


@test
def mistakes_are_errors():
    handle = c_void_p()
    assert library.rbd_open(client.io, b"none", byref(handle), None) == -errno.ENOENT
    assert library.rbd_open(client.io, None, byref(handle), None) == -errno.EINVAL
    assert (
        library.rados_ioctx_create(client.rados, b"none", byref(handle))
        == -errno.ENOENT
    )
    assert library.rados_connect(client.rados) == -errno.EISCONN
    with client.create("edges", SIZE) as image:
        assert (image.read(SIZE - 3, 10), image.read(SIZE, 0)) == (bytes(3), b"")
        assert (image.call("write", SIZE - 1, 2, b"xy"), image.read(SIZE - 1, 1)) == (
            1,
            b"x",
        )
        for offset in (SIZE, 2**64 - 1):
            assert (
                image.call("read", offset, 1, ctypes.create_string_buffer(1))
                == -errno.EINVAL
            )
            assert (
                image.call("write", offset, 2, b"xx")
                == image.call("discard", offset, 1)
                == -errno.EINVAL
            )
        assert image.call("snap_remove", b"none") == -errno.ENOENT
        assert image.call("resize", 2**64 - 1) == -errno.EINVAL
        assert (
            image.call("flatten")
            == image.call("encryption_load", 0, None, 0)
            == -errno.EOPNOTSUPP
        )
    # The image gains a feature that is not served.
    with rbd.Image(io, "edges") as theirs:
        theirs.update_features(rbd.RBD_FEATURE_JOURNALING, True)
    assert (
        library.rbd_open(client.io, b"edges", byref(handle), None) == -errno.EOPNOTSUPP
    )


@test
def an_operation_with_an_unsupported_step_is_not_applied():
    library.rados_create_write_op.restype = c_void_p
    operation = c_void_p(library.rados_create_write_op())
    library.rados_write_op_assert_exists(operation)
    library.rados_write_op_write(operation, b"data", c_uint64(4), c_uint64(0))
    assert (
        library.rados_write_op_operate(operation, client.io, b"guarded", None, 0)
        == -errno.EOPNOTSUPP
    )
    library.rados_release_write_op(operation)
    with contextlib.suppress(rados.ObjectNotFound):
        raise AssertionError(io.stat("guarded"))


for function in tests:
    function()
    print("PASS", function.__name__, flush=True)
client.close()
