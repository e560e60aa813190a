"""Compare-and-write of libkermes_rbd.so has the results of Ceph's librbd, keeps its order, and is atomic among clients."""

import ctypes
import errno
import random
from concurrent.futures import ThreadPoolExecutor
from ctypes import byref, c_uint64, c_void_p

import _library
import rbd
from _library import Client, Image, completion, ok, result_of

OBJECT = 1 << 16
SIZE = 8 * OBJECT - 512
UNSET = 1 << 63
DATA = random.Random(1).randbytes(SIZE)
cluster = _library.connect_ceph()
io = cluster.open_ioctx("rbd")
KEY = _library.restricted_key(cluster)
client = Client(KEY)
ceph = ctypes.CDLL("librbd.so.1")
# The librbd of Ceph 16 compares only within one sector.
HAS_SECTOR_LIMIT = not hasattr(ceph, "rbd_aio_compare_and_writev")


class Vector(ctypes.Structure):
    _fields_ = (("start", ctypes.c_char_p), ("size", ctypes.c_size_t))


def halves(data):
    parts = data[: len(data) // 2], data[len(data) // 2 :]
    return (Vector * 2)(*((part, len(part)) for part in parts))


def compare_in_ceph(handle, offset, expected, data):
    at, size = c_uint64(UNSET), c_uint64(len(data))
    arguments = c_uint64(offset), size, expected, data, byref(at), 0
    return ceph.rbd_compare_and_write(handle, *arguments), at.value


def compare(image, offset, expected, data, form="sync"):
    """Returns the result of the synchronous form, and the offset of the mismatch."""
    at = c_uint64(UNSET)
    if form == "sync":
        arguments = offset, len(data), expected, data, byref(at), 0
        return image.call("compare_and_write", *arguments), at.value
    done = completion()
    if form == "aio":
        name, buffers = "aio_compare_and_write", (len(data), expected, data)
    else:
        name, buffers = "aio_compare_and_writev", (halves(expected), 2, halves(data), 2)
    ok(image.call(name, offset, *buffers, done, byref(at), 0))
    return result_of(done) or min(len(data), SIZE - offset), at.value


def create(name, kind):
    """Returns the contents of the new image."""
    layout = {"stripe_unit": 4096, "stripe_count": 3} if "striped" in kind else {}
    if "no-map" in kind:
        layout["features"] = rbd.RBD_FEATURE_LAYERING
    if "clone" not in kind:
        rbd.RBD().create(io, name, SIZE, order=16, **layout)
        return bytes(SIZE)
    rbd.RBD().clone(io, "parent", "base", io, name, order=16, **layout)
    if "snapshot" in kind:
        with rbd.Image(io, name) as image:
            image.create_snap("before")
    return DATA[: 6 * OBJECT].ljust(SIZE, b"\0")


def agrees_with_librbd(kind):
    seeded, theirs = random.Random(kind), c_void_p()
    initial = create(f"ours-{kind}", kind)
    model = bytearray(create(f"theirs-{kind}", kind))
    ceph_io = c_void_p()
    ok(librados.rados_ioctx_create(ceph_cluster, b"rbd", byref(ceph_io)))
    ok(ceph.rbd_open(ceph_io, f"theirs-{kind}".encode(), byref(theirs), None))
    # The first requests cover an entire object, the end of the image, and what lies beyond it.
    ranges = [(OBJECT, OBJECT), (2 * OBJECT, OBJECT), (SIZE - 100, 200), (SIZE, 512)]
    for skip, size in ((0, 512), (100, 2), (0, 512), (100, 3000), (0, 512)) * 8:
        ranges.append((seeded.randrange(0, SIZE - 4096, 512) + skip, size))
    ranges.append((3 * OBJECT - 1, 2))
    results, unit = set(), 4096 if "striped" in kind else OBJECT
    with Image(client, f"ours-{kind}") as ours:
        for step, (offset, size) in enumerate(ranges):
            expected = model[offset : offset + size].ljust(size, b"\0")
            if step % 2:
                # Ceph 20 aborts if the index of the mismatch plus the size exceeds a stripe unit.
                expected[seeded.randrange(min(size, max(unit - size, 0) + 1))] ^= 1
            request = offset, bytes(expected), seeded.randbytes(size)
            got = compare(ours, *request, ("sync", "aio", "vector")[step % 3])
            # Ceph 20 compares an entire object of a clone with zeros, and not with the parent.
            is_wrong_in_ceph = size == OBJECT and "clone" in kind
            is_refused_in_ceph = HAS_SECTOR_LIMIT and offset % 512 + size > 512
            if not is_wrong_in_ceph and not is_refused_in_ceph:
                wanted = compare_in_ceph(theirs, *request)
                assert got == wanted, (kind, offset, size, got, wanted)
            elif got[0] > 0:
                ok(
                    ceph.rbd_write(
                        theirs, c_uint64(offset), c_uint64(got[0]), request[2]
                    )
                )
            end = min(offset + size, SIZE)
            if offset // unit == (end - 1) // unit and offset < SIZE:
                is_equal = expected[: end - offset] == model[offset:end]
                assert got[0] == (end - offset if is_equal else -errno.EILSEQ), (
                    offset,
                    got,
                )
            results.add(min(got[0], 0))
            if got[0] > 0:
                model[offset : offset + got[0]] = request[2][: got[0]]
    ok(ceph.rbd_close(theirs))
    librados.rados_ioctx_destroy(ceph_io)
    assert results == {0, -errno.EILSEQ, -errno.EINVAL}, results
    # With the lock, librbd skips the objects that the object map lacks.
    with rbd.Image(io, f"ours-{kind}") as image:
        if "no-map" not in kind:
            image.lock_acquire(rbd.RBD_LOCK_MODE_EXCLUSIVE)
        assert image.read(0, SIZE) == model and image.flags() == 0
        if "snapshot" in kind:
            image.flatten()
            image.set_snap("before")
            assert image.read(0, SIZE) == initial


def keeps_its_place_among_overlapping_requests():
    value, pending = create("order", "clone")[:512], []
    with Image(client, "order") as image:
        for step in range(30):
            data, done = bytes([step + 1]) * 512, completion()
            if step % 5 == 3:
                data = bytes(512)
                ok(image.call("aio_discard", 0, OBJECT, done))
            elif step % 5 == 1:
                ok(image.call("aio_write", 0, 512, data, done))
            else:
                arguments = 0, 512, value, data, done, None, 0
                ok(image.call("aio_compare_and_write", *arguments))
            value = data
            pending.append(done)
        assert [result_of(done) for done in pending] == [0] * 30
        assert image.read(0, 512) == value
        assert (
            image.call("compare_and_write", 0, 1, b"x", b"y", None, 0) == -errno.EILSEQ
        )
        vectors = halves(b"ab"), 2, halves(b"abc"), 2
        refused = image.call(
            "aio_compare_and_writev", 0, *vectors, completion(), None, 0
        )
        assert refused == -errno.EINVAL


def counts_without_a_lock():
    """Each client races the others for the copy-up, and then for every increment."""
    first = int.from_bytes(create("counter", "clone-no-map")[:4], "little")

    def count(_):
        own, left = Client(KEY), 15
        with Image(own, "counter") as image:
            while left:
                old = image.read(0, 8)
                new = (int.from_bytes(old, "little") + 1).to_bytes(8, "little")
                result, _ = compare(image, 0, old, new)
                assert result in (8, -errno.EILSEQ), result
                left -= result == 8
        own.close()

    with ThreadPoolExecutor(3) as threads:
        list(threads.map(count, range(3)))
    with rbd.Image(io, "counter") as image:
        assert image.read(0, 512) == (first + 45).to_bytes(4, "little") + DATA[4:512]


librados, ceph_cluster = ctypes.CDLL("librados.so.2"), c_void_p()
ok(librados.rados_create(byref(ceph_cluster), None))
ok(librados.rados_conf_read_file(ceph_cluster, _library.CONF.encode()))
ok(librados.rados_conf_set(ceph_cluster, b"rbd_cache", b"false"))
ok(librados.rados_connect(ceph_cluster))
try:
    rbd.RBD().create(io, "parent", SIZE, order=16)
    with rbd.Image(io, "parent") as parent:
        parent.write(DATA[: 6 * OBJECT], 0)
        parent.create_snap("base")
        parent.protect_snap("base")
    for kind in ("plain", "striped", "clone", "clone-striped-no-map", "clone-snapshot"):
        agrees_with_librbd(kind)
        print("PASS", kind, flush=True)
finally:
    librados.rados_shutdown(ceph_cluster)
keeps_its_place_among_overlapping_requests()
counts_without_a_lock()
client.close()
