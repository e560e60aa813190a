"""`kermes rbd serve --vhost-user-blk` with many queues, across a crash of the server and a resize, and with a dirty log.

This script plays the virtual machine, so that it can
kill the server while chosen requests are in flight. If QEMU is installed, it also has to accept the device."""
import os
import select
import shutil
import struct
import subprocess

import rbd
from _clients import PATIENCE, Server, connect, kermes
from _machine import (
    FEATURES,
    GET_VRING_BASE,
    LOG_ALL,
    MEMORY,
    QUEUE,
    READ,
    REQUESTS,
    SET_FEATURES,
    USED,
    WRITE,
    Machine,
)
from harness import until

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
    # cloud-hypervisor before 51 asks at the second offset.
    assert machine.capacity() == machine.capacity(0x100) == 1 << 20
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
