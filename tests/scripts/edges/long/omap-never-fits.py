"""On a full cluster, omap requests that rewrite more pages than fit get an error. No OSD exits, and deletes go on."""

import errno
import os

import rados
from harness import Cluster, until

KEYS = 24 << 10
# LIBRADOS_OPERATION_FULL_TRY: without it, the client holds back even a delete.
FULL_TRY = 64


def attempt(name, build):
    """Returns the error number of a write, or 0."""
    with rados.WriteOpCtx() as op:
        build(op)
        try:
            pool.operate_write_op(op, name, flags=FULL_TRY)
        except rados.OSError as error:
            return error.errno
    return 0


def set_keys(name, numbers, length):
    keys = tuple(f"{number:06}" for number in numbers)
    return attempt(name, lambda op: pool.set_omap(op, keys, (bytes(length),) * len(keys)))


def remove_keys(numbers):
    return attempt("index", lambda op: pool.remove_omap_keys(op, tuple(f"{number:06}" for number in numbers)))


layout = ["--osds", 3, "--osd-size", "256MiB", "--cores-per-osd", 1, "--pool", "p:3:1"]
cluster = Cluster("small", "--port", os.environ["PORT"], *layout)
cluster.up()
pool = cluster.connect(rados_osd_op_timeout="120").open_ioctx("p")

for first in range(0, KEYS, 256):
    assert set_keys("index", range(first, first + 256), 1 << 10) == 0
written = 0
while attempt(f"filler{written}", lambda op: op.write_full(bytes(64 << 10))) == 0:
    written += 1

scattered = range(0, KEYS, 3)
assert remove_keys(scattered) == errno.ENOSPC
assert set_keys("index", scattered, 0) == errno.ENOSPC
assert remove_keys(scattered[:100]) == 0
for number in range(written):
    assert attempt(f"filler{number}", lambda op: op.remove()) == 0
until("the request fits", lambda: remove_keys(scattered) == 0)
cluster.check()
