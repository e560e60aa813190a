"""`kermes rbd serve --vhost-user-blk` with many queues, across a crash of the server and a resize, and with a dirty log.

This script plays the virtual machine monitor and the guest's driver (vhost-user.rst; Virtio 1.2, 2.7 and 5.2), so that it can
kill the server while chosen requests are in flight. If QEMU is installed, it also has to accept the device."""
import mmap
import os
import select
import shutil
import socket
import struct
import subprocess

import rbd
from _clients import PATIENCE, Server, connect, kermes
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

    def submit(self, kind):
        """Request N reads sector N, or fills it with the byte N + 1."""
        number, at = self.submitted, REQUESTS + 1024 * self.submitted
        self.memory[at:at + 529] = struct.pack("<IIQ", kind, 0, number) + bytes([number + 1]) * 512 + b"\xff"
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

    def capacity(self):
        reply = self.send(GET_CONFIG, struct.pack("=III8x", 0, 8, 0), has_reply=True)
        return struct.unpack_from("<Q", reply, 12)[0] * 512


cluster = connect()
io = cluster.open_ioctx("rbd")
# Without exclusive-lock, the second server need not wait for the watch of the first to expire.
rbd.RBD().create(io, "disk", 1 << 20, features=1)
kermes("config", "image", "set", "disk", "rbd_qos_write_bps_limit", "1")
machine, server = Machine(), Server("disk", "--vhost-user-blk", "--threads", 4)
machine.attach(server)
# The limit holds all writes but the first for minutes, and the read overtakes them.
writes = [machine.submit(WRITE) for _ in range(4)]
read = machine.submit(READ)
until("two requests are complete", lambda: len(machine.completed()) == 2)
server.process.kill()
server.process.wait()
assert sorted(machine.completed()) == [writes[0], read]
writes.append(machine.submit(WRITE))
os.eventfd_read(machine.kick)
with rbd.Image(io, "disk") as image:
    # The call would wait for the dead server's watch if it went through librbd.
    io.execute("rbd_header." + image.id(), "rbd", "metadata_remove", b"\x1c\0\0\0conf_rbd_qos_write_bps_limit")

with Server("disk", "--vhost-user-blk", "--threads", 4) as server:
    machine.attach(server)
    until("all requests are complete", lambda: len(machine.completed()) >= machine.submitted)
    # The image may have been resized while there was no server.
    machine.await_announcement()
    assert select.select([machine.call], [], [], PATIENCE)[0], "the guest got no interrupt"
    assert machine.send(GET_VRING_BASE, struct.pack("=II", QUEUE, 0), has_reply=True) == struct.pack("=II", QUEUE, machine.submitted)
    assert sorted(machine.completed()) == list(range(machine.submitted)), machine.completed()
    with rbd.Image(io, "disk", read_only=True) as image:
        for number in writes:
            assert machine.memory[REQUESTS + 1024 * number + 528] == 0
            assert image.read(512 * number, 512) == bytes([number + 1]) * 512

rbd.RBD().create(io, "growing", 1 << 20)
with Server("growing", "--vhost-user-blk", "--threads", 4) as server:
    machine = Machine()
    machine.attach(server)
    machine.submit(WRITE)
    until("the server holds the lock", machine.completed)
    assert machine.capacity() == 1 << 20
    with rbd.Image(io, "growing") as image:
        image.resize(2 << 20)
    # QEMU ignores the message while its guest is paused, so the server repeats it.
    for _ in range(2):
        machine.await_announcement()
    assert machine.capacity() == 2 << 20
    log = machine.new_log()
    assert machine.dirtied_by_read(log) == []
    machine.send(SET_FEATURES, struct.pack("=Q", FEATURES | LOG_ALL))
    assert machine.dirtied_by_read(log) == [USED, REQUESTS]
    assert machine.dirtied_by_read(machine.new_log()) == list(range(0, MEMORY, 4096))
    machine.send(SET_FEATURES, struct.pack("=Q", FEATURES))
    assert machine.dirtied_by_read(machine.new_log()) == []
    server.socket.close()
    if shutil.which("qemu-system-x86_64"):
        line = ("qemu-system-x86_64 -S -nodefaults -display none -monitor stdio -m 128M"
                " -object memory-backend-memfd,id=m,size=128M,share=on -numa node,memdev=m"
                f" -chardev socket,id=c,path={server.path} -device vhost-user-blk-pci,chardev=c,num-queues=256")
        subprocess.run(line.split(), input=b"quit\n", stdout=subprocess.DEVNULL, timeout=PATIENCE, check=True)
    else:
        print("QEMU is not installed: only this script has played the monitor")
print("PASS")
