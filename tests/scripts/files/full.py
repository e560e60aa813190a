"""A client gets ENOSPC on a full cluster, can still delete its files, and can then write again."""

import os

import cephfs
from harness import until

from _fs import FileSystem, listdir, read, write

cluster = FileSystem("small", "--port", os.environ["PORT"], "--osd-size", "256MiB")
# The cluster counts as full long before its devices are, which makes the test quick.
for name, ratio in (("nearfull", 0.2), ("backfillfull", 0.25), ("full", 0.3)):
    cluster.command(f"osd set-{name}-ratio", ratio=ratio)
BLOCK = os.urandom(4 << 20)


def is_full():
    return "OSD_FULL" in cluster.command("health")["checks"]


def try_write(fs, path):
    try:
        write(fs, path, BLOCK)
    except cephfs.NoSpace:
        return False
    except cephfs.PermissionDenied:
        # That is how ceph-mds refuses a new file while its map shows a full pool.
        return False
    return True


with cluster.mount(**cluster.authorize("user", "/", "rw")) as fs:
    count = 0
    while try_write(fs, f"/{count}"):
        count += 1
        assert count < 100, "the cluster never became full"
    until("the cluster is full", is_full)
    assert read(fs, "/0") == BLOCK
    for name in listdir(fs, "/"):
        fs.unlink(f"/{name}")
    until("the space is returned", lambda: not is_full())
    until("the client writes again", lambda: try_write(fs, "/again"))
print(f"full after {count} files of 4 MiB")
