"""What the tests of libkermes_rbd.so share: the cluster, a restricted key, and the library through ctypes."""

import atexit
import contextlib
import ctypes
import json
import os
import signal
import subprocess
from ctypes import byref, c_size_t, c_ssize_t, c_uint64, c_void_p

import rados
import rbd

PATIENCE = 120
KERMES, CONF = os.environ["KERMES"], os.environ["CEPH_CONF"]
PATH = subprocess.check_output([KERMES, "run", "--print-library"], text=True).strip()
CALLBACK = ctypes.CFUNCTYPE(None, c_void_p, c_void_p)

# It is not loaded globally, so python3-rbd keeps using Ceph's library in the same process.
library = ctypes.CDLL(PATH)
library.rbd_aio_get_return_value.restype = c_ssize_t
library.rados_get_instance_id.restype = c_uint64


def connect_ceph():
    options = {
        "rbd_cache": "false",
        "log_to_stderr": "false",
        "err_to_stderr": "false",
        "log_file": "",
    }
    cluster = rados.Rados(conffile=CONF, conf=options)
    cluster.connect()
    atexit.register(cluster.shutdown)
    return cluster


def command(cluster, prefix, **arguments):
    code, output, error = cluster.mon_command(
        json.dumps({"prefix": prefix, "format": "json", **arguments}), b""
    )
    assert code == 0, f"{prefix}: {error}"
    return json.loads(output) if output else None


def restricted_key(cluster, name="vm", limits="pool=rbd"):
    caps = ["mon", "profile rbd", "osd", f"profile rbd {limits}"]
    return command(cluster, "auth get-or-create", entity=f"client.{name}", caps=caps)[
        0
    ]["key"]


def lockers(io, name):
    """An open image of librbd remembers its lockers, so it is opened for each look."""
    with rbd.Image(io, name, read_only=True) as image:
        return dict(image.list_lockers()).get("lockers", [])


def osd_pid(osd):
    with open(f"{os.path.dirname(CONF)}/pids/osd.{osd}.pid") as file:
        return int(file.read())


@contextlib.contextmanager
def stopped_osds():
    pids = [osd_pid(osd) for osd in range(3)]
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def ok(result):
    assert result >= 0, f"errno {-result}: {os.strerror(-result)}"
    return result


class Client:
    """A connection of our library to the pool rbd."""

    def __init__(self, key, name="vm", **options):
        self.rados, self.io = c_void_p(), c_void_p()
        ok(library.rados_create(byref(self.rados), name.encode()))
        ok(library.rados_conf_read_file(self.rados, CONF.encode()))
        for option, value in {"key": key, **options}.items():
            ok(library.rados_conf_set(self.rados, option.encode(), value.encode()))
        ok(library.rados_connect(self.rados))
        ok(library.rados_ioctx_create(self.rados, b"rbd", byref(self.io)))

    def create(self, name, size, order=16):
        ok(
            library.rbd_create(
                self.io, name.encode(), c_uint64(size), byref(ctypes.c_int(order))
            )
        )
        return Image(self, name)

    def close(self):
        library.rados_ioctx_destroy(self.io)
        library.rados_shutdown(self.rados)


class Image:
    def __init__(self, client, name, snapshot=None):
        self.handle = c_void_p()
        ok(
            library.rbd_open(
                client.io,
                name.encode(),
                byref(self.handle),
                snapshot and snapshot.encode(),
            )
        )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        ok(self.call("close"))

    def call(self, name, *arguments):
        """Calls rbd_NAME. Integers are passed with 64 bits."""
        wide = [
            c_uint64(argument) if isinstance(argument, int) else argument
            for argument in arguments
        ]
        return getattr(library, f"rbd_{name}")(self.handle, *wide)

    def get(self, name):
        value = c_uint64()
        ok(self.call(name, byref(value)))
        return value.value

    def write(self, offset, data):
        assert ok(self.call("write", offset, len(data), data)) == len(data)

    def read(self, offset, size):
        buffer = ctypes.create_string_buffer(size)
        length = ok(self.call("read", offset, size, buffer))
        return buffer.raw[:length]

    def extents(self, offset, size, since=None, whole=1):
        found = []

        @ctypes.CFUNCTYPE(ctypes.c_int, c_uint64, c_size_t, ctypes.c_int, c_void_p)
        def note(start, length, exists, _):
            found.append((start, length, bool(exists)))
            return 0

        ok(self.call("diff_iterate2", since, offset, size, 1, whole, note, None))
        return found


def completion(callback=None):
    handle = c_void_p()
    ok(library.rbd_aio_create_completion(None, callback, byref(handle)))
    return handle


def result_of(handle):
    ok(library.rbd_aio_wait_for_complete(handle))
    result = library.rbd_aio_get_return_value(handle)
    library.rbd_aio_release(handle)
    return result
