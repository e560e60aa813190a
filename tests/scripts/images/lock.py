#!/usr/bin/python3
"""The exclusive lock of an image between two writers, and of one that dies.

lock.py           in the pool rbd of the cluster that CEPH_CONF names
lock.py hold      takes the lock of the image "locked", says so, and waits to be killed"""

import os
import subprocess
import sys
import time

import rados
import rbd


def connected():
    cluster = rados.Rados(conffile="")
    cluster.connect()
    return cluster, cluster.open_ioctx("rbd")


def hold():
    _, ioctx = connected()
    image = rbd.Image(ioctx, "locked")
    image.write(b"held", 0)
    print("held", flush=True)
    time.sleep(600)


def main():
    (one, first), (two, second) = connected(), connected()
    rbd.RBD().create(first, "locked", 1 << 20, old_format=False)
    a, b = rbd.Image(first, "locked"), rbd.Image(second, "locked")
    for turn in range(10):
        for image in a, b:
            image.write(b"%04d" % turn, 0)
            assert image.is_exclusive_lock_owner(), "a writer has the lock"
    assert not a.is_exclusive_lock_owner(), "one writer at a time has the lock"
    assert a.read(0, 4) == b"0009"
    a.close()
    b.close()
    holder = subprocess.Popen([sys.executable, __file__, "hold"], stdout=subprocess.PIPE)
    assert holder.stdout.readline() == b"held\n"
    holder.kill()
    holder.wait()
    begin = time.monotonic()
    image = rbd.Image(first, "locked")
    image.write(b"next", 0)
    waited = time.monotonic() - begin
    image.close()
    listed = subprocess.run(["ceph", "osd", "blocklist", "ls"], capture_output=True, text=True, check=True)
    assert len(listed.stdout.splitlines()) >= 1, "the dead one is blocklisted"
    rbd.RBD().remove(first, "locked")
    print(f"the lock went 20 times between two writers; a dead holder's was broken after {waited:.0f} s")
    os._exit(0)


hold() if sys.argv[1:] == ["hold"] else main()
