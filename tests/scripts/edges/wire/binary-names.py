"""A request whose names are not UTF-8 fails with EINVAL, and its client goes on."""

import ctypes
import errno
import signal

# A request that is resent forever never returns.
signal.alarm(120)
LATIN_1 = "caf\u00e9".encode("latin-1")

# Python's binding takes only text.
lib = ctypes.CDLL("librados.so.2")
client, pool = ctypes.c_void_p(), ctypes.c_void_p()
assert lib.rados_create(ctypes.byref(client), None) == 0
assert lib.rados_conf_read_file(client, None) == 0
assert lib.rados_connect(client) == 0
assert lib.rados_ioctx_create(client, b"rbd", ctypes.byref(pool)) == 0


def write_and_stat(name=b"name", namespace=b"", key=None):
    lib.rados_ioctx_set_namespace(pool, namespace)
    lib.rados_ioctx_locator_set_key(pool, key)
    return lib.rados_write_full(pool, name, b"x", ctypes.c_size_t(1)), lib.rados_stat(pool, name, None, None)


try:
    for field in ("name", "namespace", "key"):
        results = write_and_stat(**{field: LATIN_1})
        assert results == (-errno.EINVAL, -errno.EINVAL), (field, results)
    assert write_and_stat() == (0, 0)
finally:
    lib.rados_ioctx_destroy(pool)
    lib.rados_shutdown(client)
