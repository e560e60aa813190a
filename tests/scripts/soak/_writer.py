"""A guest that keeps one write in flight on each object of its image, and checks every block before it reuses it.

It answers each line of its input, once every object has been written again, with the longest wait since its last
answer. It checks the whole image when its input ends. A failed check ends it at once.
"""

import argparse
import mmap
import os
import sys
import threading
import time
import traceback
from pathlib import Path

import rados
import rbd

OBJECTS = 8
BLOCK_BYTES = 4096
BLOCKS = 64
OBJECT_BYTES = BLOCKS * BLOCK_BYTES
# The time between the requests to one object. A pause may be longer than the measured wait by this much.
REST = 0.1


class Disk:
    """An image whose objects are rings of numbered writes."""

    def __init__(self, pool, name, *, read_only=False):
        self.name, self.image = name, rbd.Image(pool, name, read_only=read_only)
        # All guests share the number of each object's last acknowledged write, outside the cluster's network.
        with Path(os.environ["CEPH_CONF"]).with_name(f"{name}.acknowledged").open("r+b") as file:
            self.acknowledged = memoryview(mmap.mmap(file.fileno(), 0)).cast("Q")

    def write(self, index, number):
        self.image.write(number.to_bytes(8, "little") * (BLOCK_BYTES // 8), offset(index, number))
        self.acknowledged[index] = number

    def check(self, index, number):
        """Fails unless the block of an acknowledged write holds that write or a later one."""
        data = self.image.read(offset(index, number), BLOCK_BYTES)
        found = int.from_bytes(data[:8], "little")
        is_whole = data == data[:8] * (BLOCK_BYTES // 8)
        assert is_whole and found >= number, f"object {index} of {self.name} has write {found} instead of {number}"


def offset(index, number):
    return index * OBJECT_BYTES + number % BLOCKS * BLOCK_BYTES


class Stream(threading.Thread):
    """The writes to one object."""

    def __init__(self, disk, index, waiting_since):
        super().__init__()
        self.disk, self.index, self.began = disk, index, waiting_since
        self.waits, self.is_ending = [], False

    def run(self):
        while not self.is_ending:
            number = self.disk.acknowledged[self.index] + 1
            self.disk.check(self.index, number - BLOCKS)
            self.disk.write(self.index, number)
            self.waits.append(time.monotonic() - self.began)
            time.sleep(REST)
            self.began = time.monotonic()

        for number in range(BLOCKS):
            self.disk.check(self.index, self.disk.acknowledged[self.index] - number)


def follow(disk, index, streams):
    """Reads the latest write of another guest, again and again."""
    while not streams[0].is_ending:
        disk.check(index, disk.acknowledged[index])
        time.sleep(2 * REST)


def longest_wait(streams):
    counts = [len(stream.waits) for stream in streams]
    while any(len(stream.waits) == count for stream, count in zip(streams, counts, strict=True)):
        time.sleep(REST)
    return max(stream.waits.pop(0) for stream in streams for _ in range(len(stream.waits)))


def fail(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("image")
    parser.add_argument("options", nargs="*", metavar="OPTION=VALUE")
    parser.add_argument("--follow", metavar="IMAGE", help="also check that reads of this image are never old")
    parser.add_argument("--since", type=float, help="when the first writes were due, by the monotonic clock")
    args = parser.parse_args()
    threading.excepthook = fail

    options = {"rbd_cache": "false"} | dict(option.split("=", 1) for option in args.options)
    with rados.Rados(conffile=os.environ["CEPH_CONF"], conf=options) as client, client.open_ioctx("rbd") as pool:
        disks = [Disk(pool, args.image)]
        streams = [Stream(disks[0], index, args.since or time.monotonic()) for index in range(OBJECTS)]
        threads = [*streams]
        if args.follow:
            disks.append(Disk(pool, args.follow, read_only=True))
            threads += [threading.Thread(target=follow, args=(disks[1], index, streams)) for index in range(OBJECTS)]
        for thread in threads:
            thread.start()

        for _ in sys.stdin:
            print(longest_wait(streams), flush=True)

        for stream in streams:
            stream.is_ending = True
        for thread in threads:
            thread.join()
        for disk in disks:
            disk.image.close()


if __name__ == "__main__":
    main()
