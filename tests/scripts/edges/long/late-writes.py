"""On every server of images, a write whose sender has given it up never lands after its repeat.

The TCP connection that carries the write to its OSD loses all packets for a while. The sender leaves meanwhile, repeats
the write on a new path, and writes newer data.
"""

import contextlib
import os
import re
import subprocess
import sys
import threading
import time
from pathlib import Path

import rbd
from harness import Cluster, run, skip, until

sys.path.append(str(Path(__file__).parent.parent / "images"))
import _machine
import _nvme
from _clients import WRITE, Nbd, Server

BLOCK, STALL = 4096, 3


class NbdPaths:
    def __init__(self, stack):
        self.second = stack.enter_context(Nbd("nbd", "--threads", 2))
        self.first, self.pid = self.second.another(), self.second.process.pid
        self.second.write(b"warm", 0)

    def send(self, data):
        self.first.send(WRITE, 0, len(data), data)

    def wait(self):
        self.first.reply()

    def give_up(self):
        self.first.socket.close()

    def write_again(self, data):
        self.second.write(data, 0)


class VhostPaths:
    """The machine ends, and another one takes its socket."""

    def __init__(self, stack):
        self.server = stack.enter_context(Server("vhost", "--vhost-user-blk", "--threads", 2))
        self.machine, self.pid = _machine.Machine(), self.server.process.pid
        self.machine.attach(self.server)

    def send(self, data):
        self.number = self.machine.submit(_machine.WRITE, sector=0, data=data[:512])

    def wait(self):
        until("the write is complete", lambda: self.number in self.machine.completed())

    def give_up(self):
        self.server.socket.close()
        self.machine = None

    def write_again(self, data):
        if not self.machine:
            self.server.connect()
            self.machine = _machine.Machine()
            self.machine.attach(self.server)
        self.send(data)
        self.wait()


class NvmePaths:
    def __init__(self, _stack):
        target = _nvme.Target(cluster.client)
        self.pid = int(run("pgrep", "--parent", os.getpid(), "--full", "nvmeof --gateway a"))
        target.start("b", "profile rbd pool=rbd")
        target.nvmeof("listener add", host_name="b", traddr="127.0.0.1", trsvcid=_nvme.PORT + 1)
        nsid = target.serve("nvme")
        self.first, self.second = _nvme.Disk(nsid), _nvme.Disk(nsid, _nvme.PORT + 1)

    def send(self, data):
        self.first.io.send(_nvme.WRITE, [0], data, nsid=self.first.nsid)

    def wait(self):
        self.first.io.receive()

    def give_up(self):
        for queue in self.first.io, self.first.admin:
            queue.socket.shutdown(2)

    def write_again(self, data):
        assert self.second.write(0, data) == 0


def bytes_sent(pid):
    """By the local port of each connection of a process."""
    found = re.findall(rf":(\d+) +\S+ +users:\S+pid={pid},.*\n.*bytes_sent:(\d+)", run("ss", "-tinpH"))
    return {int(port): int(count) for port, count in found}


def check(name, paths):
    def write(text):
        paths.send(text.ljust(BLOCK))
        paths.wait()

    # A further thread of the server first needs its own sessions and a loan.
    for _ in range(3):
        write(b"first")
        time.sleep(0.5)
    before = bytes_sent(paths.pid)
    for _ in range(4):
        write(b"first")
    port = max(bytes_sent(paths.pid).items(), key=lambda it: it[1] - before.get(it[0], 0))[0]

    chain = "add table ip late; add chain ip late in { type filter hook input priority 0; }"
    run("nft", f"{chain}; add rule ip late in tcp sport {port} drop")
    paths.send(b"older".ljust(BLOCK))
    time.sleep(0.2)
    paths.give_up()
    repeat = threading.Thread(target=lambda: [paths.write_again(it.ljust(BLOCK)) for it in (b"older", b"newer")])
    repeat.start()
    repeat.join(STALL)
    assert name != "nbd" or not repeat.is_alive(), "Linux would fail the disk at a second timeout"
    run("nft", "delete table ip late")
    repeat.join()

    # TCP has doubled its pause all along.
    time.sleep(2 * STALL)
    with rbd.Image(pool, name, read_only=True) as image:
        assert image.read(0, 5) == b"newer", name


if sys.argv[1:] != ["isolated"]:
    if subprocess.run(["unshare", "--net", "nft", "list", "tables"], check=False).returncode:
        skip("needs nft and a network namespace")
    os.execvp("unshare", ["unshare", "--net", sys.executable, __file__, "isolated"])

run("ip", "link", "set", "lo", "up")
with Cluster("own", "--port", _nvme.PORT + 10, "--osd-size", "256MiB", "--pool", "rbd:3:8") as cluster:
    os.environ["CEPH_CONF"] = cluster.conf
    with cluster.client.open_ioctx("rbd") as pool:
        for name, kind in ("nbd", NbdPaths), ("vhost", VhostPaths), ("nvme", NvmePaths):
            rbd.RBD().create(pool, name, 1 << 20)
            with contextlib.ExitStack() as stack:
                check(name, kind(stack))
