"""A drive that fails on command. It is served through FUSE in the place of a file, which needs root.

`Drive.tell` takes these, and returns the counts so far:

  unreadable=[OFFSET]   these blocks give EIO until they are written
  reads_fail=True       every read gives EIO
  read_takes=SECONDS    reads are answered that much later
  flush_takes=SECONDS   flushes are answered that much later
  forget=[OFFSET]       the next write to each of these blocks is acknowledged, and the block keeps its contents
  cut_after=[OFFSET]    the power fails just after a write to one of these blocks
  power=False           the power fails now, and returns with `power=True`

Without power all requests fail. Of what was neither flushed nor written with O_DSYNC, each sector keeps any of its versions.
"""

import ctypes
import errno
import json
import os
import random
import select
import struct
import subprocess
import sys
import threading
from pathlib import Path

BLOCK = 4096
WRITE_MAX = 1 << 20
MNT_DETACH = 2
# The opcodes of FUSE.
GETATTR, SETATTR, OPEN, READ, WRITE, STATFS, RELEASE, FSYNC, FLUSH, INIT = 3, 4, 14, 15, 16, 17, 18, 20, 25, 26
UNANSWERED = {2, 36, 42}
# Asynchronous direct requests of up to 256 pages, which bypass the page cache and run in parallel.
INIT_REPLY = struct.pack("<IIIIHHIIH34x", 7, 38, 0, 0x408021, 512, 512, WRITE_MAX, 1, 256)
FIXED_REPLIES = {INIT: INIT_REPLY, OPEN: struct.pack("<QII", 0, 0x41, 0), STATFS: bytes(80), RELEASE: b"", FLUSH: b""}


class Drive:
    """Takes the place of the file `path`, which becomes its `medium`."""

    def __init__(self, path, seed=0):
        self.path = Path(path)
        self.medium = self.path.rename(f"{path}.medium")
        self.path.touch()
        command = [sys.executable, "-B", __file__, self.medium, self.path, str(seed)]
        self.server = subprocess.Popen(command, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.lock = threading.Lock()
        self.tell()

    def tell(self, **faults):
        with self.lock:
            print(json.dumps(faults), file=self.server.stdin, flush=True)
            return json.loads(self.server.stdout.readline())

    def draw(self, count):
        """Returns the offsets of some blocks that have been written."""
        return self.tell(draws=count)["drawn"]

    def has_read(self, offsets):
        """Whether one of these blocks has been read since the last call, and so may be cached."""
        return self.tell(sought=offsets)["has_read"]

    def remove(self):
        ctypes.CDLL(None).umount2(bytes(self.path), MNT_DETACH)
        self.server.kill()
        self.server.wait()


class Server:
    def __init__(self, medium, seed):
        self.file = os.open(medium, os.O_RDWR)
        self.random = random.Random(seed)
        # The earlier contents of each block that is not durable.
        self.versions = {}
        self.written = set()
        self.blocks_read = set()
        self.counts = {"failed_reads": 0, "forgotten": 0, "cuts": 0}

        self.unreadable = []
        self.reads_fail = False
        self.read_takes = 0
        self.flush_takes = 0
        self.forget = []
        self.cut_after = []
        self.power = True

    def obey(self, orders):
        if "sought" in orders:
            blocks, self.blocks_read = self.blocks_read, set()
            return {"has_read": not blocks.isdisjoint(orders["sought"])}

        draws = min(orders.pop("draws", 0), len(self.written))
        if self.power and orders.get("power") is False:
            self.cut()
        assert orders.keys() <= vars(self).keys(), f"an unknown order is among {orders}"
        vars(self).update(orders)
        return self.counts | {"drawn": self.random.sample(sorted(self.written), draws) if draws else []}

    def read(self, at, size):
        if not self.power or self.reads_fail or any(at <= bad < at + size for bad in self.unreadable):
            self.counts["failed_reads"] += 1
            return None
        self.blocks_read.update(range(at, at + size, BLOCK))
        return os.pread(self.file, size, at)

    def write(self, at, data, is_durable):
        if not self.power:
            return None
        blocks = range(at, at + len(data), BLOCK)
        for block in blocks:
            if is_durable:
                self.versions.pop(block, None)
            else:
                self.versions.setdefault(block, []).append(os.pread(self.file, BLOCK, block))

        data = bytearray(data)
        for block in [block for block in self.forget if block in blocks]:
            data[block - at : block - at + BLOCK] = os.pread(self.file, BLOCK, block)
            self.forget.remove(block)
            self.counts["forgotten"] += 1

        os.pwrite(self.file, data, at)
        self.written.update(blocks)
        self.unreadable = [bad for bad in self.unreadable if bad not in blocks]
        if any(block in blocks for block in self.cut_after):
            return self.cut()
        return struct.pack("<II", len(data), 0)

    def flush(self):
        if not self.power:
            return None
        self.versions.clear()
        return b""

    def cut(self):
        unit = self.random.choice([512, BLOCK])
        share = self.random.choice([0.05, 0.5, 1])
        for block, older in self.versions.items():
            for at in range(0, BLOCK, unit):
                if self.random.random() < share:
                    os.pwrite(self.file, self.random.choice(older)[at : at + unit], block + at)

        self.counts["cuts"] += 1
        self.versions = {}
        self.cut_after = []
        self.power = False

    def answer(self, code, body):
        """Returns the reply's body, None for EIO, or NotImplemented."""
        if code == READ:
            return self.read(*struct.unpack_from("<8xQI", body))
        if code == WRITE:
            at, size, flags = struct.unpack_from("<8xQI12xI", body)
            return self.write(at, body[40 : 40 + size], flags & os.O_DSYNC)
        if code == FSYNC:
            return self.flush()
        if code in (GETATTR, SETATTR):
            size = os.fstat(self.file).st_size
            return struct.pack("<QQQQQ36xII12xII", 86400, 0, 1, size, size >> 9, 0o100600, 1, BLOCK, 0)
        return FIXED_REPLIES.get(code, NotImplemented)

    def serve(self, kernel, request):
        size = os.readv(kernel, [request])
        code, number = struct.unpack_from("<IQ", request, 4)
        if code in UNANSWERED:
            return

        body = self.answer(code, request[40:size])
        error = errno.EIO if body is None else errno.ENOSYS if body is NotImplemented else 0
        body = b"" if error else body
        reply = kernel, [struct.pack("<IiQ", 16 + len(body), -error, number), body]
        if delay := {READ: self.read_takes, FSYNC: self.flush_takes}.get(code):
            threading.Timer(delay, os.writev, reply).start()
        else:
            os.writev(*reply)

    def run(self, path):
        kernel = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
        options = f"fd={kernel},rootmode=100000,user_id=0,group_id=0"
        assert ctypes.CDLL(None).mount(b"drive", path.encode(), b"fuse", 0, options.encode()) == 0
        request = memoryview(bytearray(BLOCK + WRITE_MAX))
        try:
            while True:
                if sys.stdin in select.select([sys.stdin, kernel], [], [])[0]:
                    print(json.dumps(self.obey(json.loads(input()))), flush=True)
                    continue
                try:
                    self.serve(kernel, request)
                except (BlockingIOError, FileNotFoundError):
                    # The request has been withdrawn.
                    continue
        except (EOFError, OSError):
            ctypes.CDLL(None).umount2(path.encode(), MNT_DETACH)


if __name__ == "__main__":
    Server(sys.argv[1], int(sys.argv[3])).run(sys.argv[2])
