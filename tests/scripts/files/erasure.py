"""Files in an erasure-coded data pool are overwritten, truncated and snapshotted, and read while an OSD is down."""

import os

from harness import until

from _fs import FileSystem, read, write

cluster = FileSystem("coded", "--port", os.environ["PORT"], "--osds", 4, "--osd-size", "1GiB", "--pool", "bulk:2+2:4")
cluster.command("osd pool application disable", pool="bulk", app="rbd", yes_i_really_mean_it=True)
cluster.command("fs add_data_pool", fs_name="cephfs", pool="bulk")
key = cluster.authorize("user", "/", "rwps")
first = os.urandom(9 << 20)
second = first[:5000] + b"changed" + first[5007 : 5 << 20] + bytes(1 << 20)

with cluster.mount(**key) as fs:
    fs.mkdir("/bulk", 0o755)
    fs.setxattr("/bulk", "ceph.dir.layout.pool", b"bulk", 0)
    write(fs, "/bulk/file", first)
    fs.mkdir("/bulk/.snap/first", 0o755)
    file = fs.open("/bulk/file", os.O_WRONLY)
    fs.write(file, b"changed", 5000)
    fs.fsync(file, 0)
    fs.ftruncate(file, 5 << 20)
    fs.ftruncate(file, 6 << 20)
    fs.close(file)
until("the pool has the file", lambda: cluster.pool("bulk")["objects"] >= 3)
cluster.kill("osd.0")
with cluster.mount(**key) as fs:
    assert read(fs, "/bulk/file") == second
    assert read(fs, "/bulk/.snap/first/file") == first
