"""A virtual machine monitor and its guest's driver for virtio-blk (vhost-user.rst; Virtio 1.2, 2.7 and 5.2)."""

import mmap
import os
import socket
import struct

from _clients import PATIENCE
from harness import until

(GET_FEATURES, SET_FEATURES, SET_MEM_TABLE, SET_VRING_NUM, SET_VRING_ADDR, SET_VRING_BASE, GET_VRING_BASE, SET_VRING_KICK,
 SET_VRING_CALL) = 1, 2, 5, 8, 9, 10, 11, 12, 13
GET_PROTOCOL_FEATURES, SET_PROTOCOL_FEATURES, GET_QUEUE_NUM, SET_VRING_ENABLE = 15, 16, 17, 18
SET_BACKEND_REQ_FD, GET_CONFIG, GET_INFLIGHT_FD, SET_INFLIGHT_FD = 21, 24, 31, 32
SET_LOG_BASE, CONFIG_CHANGE = 6, 2
FEATURES, LOG_ALL = 1 << 32 | 1 << 30, 1 << 26
READ, WRITE = 0, 1
# The last queue that the protocol can name, and where its ring and the requests are in the guest's memory.
QUEUE, RING = 255, 32
DESCRIPTORS, AVAILABLE, USED, REQUESTS, MEMORY = 0x1000, 0x2000, 0x3000, 0x4000, 1 << 20


class Machine:
    def __init__(self):
        self.file = os.memfd_create("guest")
        os.ftruncate(self.file, MEMORY)
        self.memory = mmap.mmap(self.file, MEMORY)
        self.kick, self.call = os.eventfd(0), os.eventfd(0)
        self.inflight, self.submitted = None, 0
        self.socket, self.channel = None, None

    def send(self, request, payload=b"", files=(), has_reply=False):
        header = struct.pack("=III", request, 1 if has_reply else 9, len(payload))
        socket.send_fds(self.socket, [header + payload], files)
        header, files, _, _ = socket.recv_fds(self.socket, 12, 1)
        reply = self.socket.recv(struct.unpack("=III", header)[2])
        assert has_reply or reply == bytes(8), f"request {request} has failed"
        return (reply, files) if files else reply

    def attach(self, server):
        self.socket = server.socket
        self.send(GET_FEATURES, has_reply=True)
        protocol = self.send(GET_PROTOCOL_FEATURES, has_reply=True)
        self.socket.sendall(struct.pack("=III", SET_PROTOCOL_FEATURES, 1, 8) + protocol)
        assert self.send(GET_QUEUE_NUM, has_reply=True) == struct.pack("=Q", QUEUE + 1)
        self.channel, theirs = socket.socketpair()
        self.channel.settimeout(PATIENCE)
        self.send(SET_BACKEND_REQ_FD, files=[theirs.fileno()])
        self.send(SET_FEATURES, struct.pack("=Q", FEATURES))
        self.inflight = self.inflight or self.send(GET_INFLIGHT_FD, struct.pack("=QQHH4x", 0, 0, QUEUE + 1, RING), has_reply=True)
        self.send(SET_INFLIGHT_FD, *self.inflight)
        self.send(SET_MEM_TABLE, struct.pack("=I4xQQQQ", 1, 0, MEMORY, 0, 0), [self.file])
        self.send(SET_VRING_NUM, struct.pack("=II", QUEUE, RING))
        # After a crash, QEMU too knows only how many requests were completed.
        self.send(SET_VRING_BASE, struct.pack("=II", QUEUE, len(self.completed())))
        self.send(SET_VRING_ADDR, struct.pack("=IIQQQQ", QUEUE, 0, DESCRIPTORS, USED, AVAILABLE, 0))
        self.send(SET_VRING_KICK, struct.pack("=Q", QUEUE), [self.kick])
        self.send(SET_VRING_CALL, struct.pack("=Q", QUEUE), [self.call])
        self.send(SET_VRING_ENABLE, struct.pack("=II", QUEUE, 1))

    def submit(self, kind, sector=None, data=None):
        """By default request N reads sector N, or fills it with the byte N + 1."""
        number, at = self.submitted, REQUESTS + 1024 * self.submitted
        header = struct.pack("<IIQ", kind, 0, number if sector is None else sector)
        self.memory[at:at + 529] = header + (data or bytes([number + 1]) * 512) + b"\xff"
        for index, (offset, size, flags) in enumerate([(0, 16, 1), (16, 512, 1 if kind == WRITE else 3), (528, 1, 2)], 3 * number):
            struct.pack_into("<QIHH", self.memory, DESCRIPTORS + 16 * index, at + offset, size, flags, index + 1)
        struct.pack_into("<H", self.memory, AVAILABLE + 4 + 2 * number, 3 * number)
        self.submitted += 1
        struct.pack_into("<H", self.memory, AVAILABLE + 2, self.submitted)
        os.eventfd_write(self.kick, 1)
        return number

    def completed(self):
        count, = struct.unpack_from("<H", self.memory, USED + 2)
        return [struct.unpack_from("<I", self.memory, USED + 4 + 8 * index)[0] // 3 for index in range(count)]

    def new_log(self):
        file, size = os.memfd_create("log"), MEMORY // 4096 // 8
        os.ftruncate(file, size)
        self.send(SET_LOG_BASE, struct.pack("=QQ", size, 0), [file], has_reply=True)
        return mmap.mmap(file, size)

    def dirtied_by_read(self, log):
        """Takes the addresses of the dirty pages from the log."""
        number = self.submit(READ)
        until("the read is complete", lambda: number in self.completed())
        # As QEMU does with a running ring. The reply also shows that the server has finished with the ring.
        self.send(SET_VRING_ADDR, struct.pack("=IIQQQQ", QUEUE, 1, DESCRIPTORS, USED, AVAILABLE, USED))
        bits, log[:] = int.from_bytes(log[:], "little"), bytes(len(log))
        return [4096 * page for page in range(8 * len(log)) if bits >> page & 1]

    def await_announcement(self):
        assert struct.unpack("=III", self.channel.recv(12)) == (CONFIG_CHANGE, 1, 0)

    def capacity(self, offset=0):
        reply = self.send(GET_CONFIG, struct.pack("=III8x", offset, 8, 0), has_reply=True)
        return struct.unpack_from("<Q", reply, 12)[0] * 512
