"""A read of a removed snapshot returns that snapshot's data or fails, and a quiesced client does not write."""

import errno
import struct
import threading

import rados
import rbd
from _clients import Nbd
from harness import Cluster, until

cluster = Cluster()
pool, reader = cluster.client.open_ioctx("rbd"), cluster.client.open_ioctx("rbd")


def read(name):
    try:
        return reader.read(name)
    except rados.Error as error:
        return errno.errorcode[error.errno]


def check_reads():
    assert {name: read(name) for name in expected} == expected


pool.write_full("shared", b"old")
kept = pool.create_self_managed_snap()
for name in "unchanged", "cloned", "changed":
    pool.write_full(name, b"old")
snapshot = pool.create_self_managed_snap()
pool.set_self_managed_snap_write([snapshot, kept])
pool.write_full("shared", b"new")
pool.set_self_managed_snap_write([snapshot])
pool.write_full("younger", b"new")
pool.write_full("cloned", b"new")
reader.set_read(snapshot)
expected = dict.fromkeys(["unchanged", "shared", "cloned", "changed"], b"old")
expected |= dict.fromkeys(["absent", "younger", "created"], "ENOENT")
check_reads()

cluster.command("osd set", key="nosnaptrim")
pool.remove_self_managed_snap(snapshot)
# As librbd does without snapshots, this writer names none.
with cluster.client.open_ioctx("rbd") as writer:
    writer.write_full("changed", b"new")
    writer.write_full("created", b"new")
expected |= dict.fromkeys(["cloned", "changed"], "ESTALE")
check_reads()

cluster.command("osd unset", key="nosnaptrim")
until("it is trimmed", lambda: not any(it["snaps"] for it in cluster.command("osd dump")["removed_snaps_queue"]))
cluster.client.wait_for_latest_osdmap()
check_reads()

# librbd's request to quiesce, and its end. It waits for the reply to each.
rbd.RBD().create(pool, "disk", 1 << 20, features=rbd.RBD_FEATURE_LAYERING)
with rbd.Image(pool, "disk", read_only=True) as image, Nbd("disk") as disk:

    def notify(code, fields=b""):
        payload = struct.pack("<I", code) + fields
        pool.notify(f"rbd_header.{image.id()}", (struct.pack("<BBI", 7, 1, len(payload)) + payload).decode())

    QUIESCE, UNQUIESCE, request = 18, 19, struct.pack("<3Q", 1, 1, 1)
    disk.write(b"old", 0)
    notify(QUIESCE, request)
    write = threading.Thread(target=disk.write, args=(b"new", 0))
    write.start()
    write.join(0.5)
    assert (write.is_alive(), image.read(0, 3)) == (True, b"old")
    notify(UNQUIESCE, request)
    write.join()
    assert image.read(0, 3) == b"new"
