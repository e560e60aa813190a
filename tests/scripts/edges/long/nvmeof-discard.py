"""A full queue of discards under a limit makes progress, ends within Linux's timeout, and delays no other namespace."""
import os
import struct
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "images"))
from _clients import connect
from _nvme import BLOCK, IDENTIFY, PATH_ERROR, Disk, Target
from harness import run, until

QUEUES, DEPTH, TIMEOUT = 8, 31, 30
target = Target(connect())
limited = target.serve("limited", create_image=True, size="200G")
other = Disk(target.serve("other", create_image=True, size="16M"))
disks = [Disk(limited) for _ in range(QUEUES)]
run("ceph", "osd", "qos", "set", "image", "rbd/limited", "iops=200")
until("the limit is in force", lambda: disks[0].read(0) == b"" and "in force" in run("ceph", "osd", "qos", "ls"))
step = struct.unpack_from("<I", disks[0].ask(IDENTIFY, [6], length=4096, nsid=0)[2], 4)[0] * BLOCK
statuses, begin = [], time.monotonic()


def receive_all(disk):
    for _ in range(DEPTH):
        statuses.append(disk.io.receive()[0])


# Together the commands need 40 s of the limit.
for index in range(QUEUES * DEPTH):
    disks[index % QUEUES].send_discard(index * step, step)
for disk in disks:
    threading.Thread(target=receive_all, args=[disk], daemon=True).start()
writes = 0
while len(statuses) < QUEUES * DEPTH:
    assert time.monotonic() - begin < TIMEOUT, f"only {len(statuses)} commands have ended"
    assert other.write(0, b"other") == 0
    writes += 1
    time.sleep(0.01)
done = statuses.count(0)
print(f"{done} discards are done, {statuses.count(PATH_ERROR)} were returned, and the other namespace had {writes} writes")
# Behind a full client, each write would take 5 s.
assert set(statuses) == {0, PATH_ERROR} and done > DEPTH and writes > 10
