"""A small NVMe/TCP host, and a gateway for it."""
import atexit
import contextlib
import json
import os
import socket
import struct
import subprocess
import threading
import time

from harness import KERMES, PATIENCE, until

NQN = "nqn.2026-01.com.example:disks"
PORT = int(os.environ["PORT"])
WRITE, READ, WRITE_ZEROES, DATASET_MANAGEMENT, IDENTIFY, KEEP_ALIVE, FABRICS = 1, 2, 8, 9, 6, 0x18, 0x7F
INVALID_NAMESPACE, OUT_OF_RANGE, CAPACITY_EXCEEDED, PATH_ERROR = 0x0B, 0x80, 0x81, 0x300
BLOCK, MIB = 4096, 1 << 20


class Queue:
    """An NVMe/TCP queue with one command at a time."""

    def __init__(self, port, host, number=0, controller=0xFFFF):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE)
        self.stream = self.socket.makefile("rb")
        self.socket.sendall(struct.pack("<BxBxI120x", 0, 128, 128))
        self.stream.read(128)
        data = struct.pack("<16sH238x256s256s256x", bytes([host]), controller, NQN.encode(), f"{NQN}{host}".encode())
        status, self.controller, _ = self.run(FABRICS, [number << 16, 31], data)
        assert status == 0, status

    def send(self, opcode, dwords=(), data=b"", length=0, nsid=1):
        command = struct.pack("<BBxxI24xI3xB", opcode, 0x40, nsid, length or len(data), 1 if data else 0x5A)
        command += struct.pack("<6I", *dwords, *[0] * (6 - len(dwords)))
        self.socket.sendall(struct.pack("<BxBBI", 4, 72, 72 if data else 0, 72 + len(data)) + command + data)

    def receive(self):
        """Returns the status, the result and the data."""
        data = b""
        while True:
            kind, offset, length = struct.unpack("<BxxBI", self.stream.read(8))
            body = self.stream.read(length - 8)
            if kind == 5:
                result, status = struct.unpack("<I10xH", body)
                return status >> 1 & 0x7FF, result, data
            data += body[offset - 8:]

    def run(self, *arguments, **options):
        """This host sends no keep-alives, so on a busy machine it gets commands back, and repeats them."""
        while True:
            self.send(*arguments, **options)
            if (reply := self.receive())[0] != PATH_ERROR:
                return reply


class Disk:
    """A namespace with blocks of 4 KiB, through a controller of its own. Offsets are in bytes."""

    def __init__(self, nsid, port=PORT):
        self.nsid, self.admin = nsid, Queue(port, 1)
        assert self.admin.run(FABRICS, [0, 0x14, 0x460001], nsid=0)[0] == 0
        self.io = Queue(port, 1, 1, self.admin.controller)
        self.admin_lock = threading.Lock()
        threading.Thread(target=self.keep_alive, daemon=True).start()

    def keep_alive(self):
        """A gateway submits a write only while it hears the host."""
        with contextlib.suppress(OSError, struct.error):
            while self.ask(KEEP_ALIVE, nsid=0)[0] == 0:
                time.sleep(0.25)

    def ask(self, *arguments, **options):
        with self.admin_lock:
            return self.admin.run(*arguments, **options)

    def write(self, offset, data):
        return self.io.run(WRITE, [offset // BLOCK], data.ljust(BLOCK, b"\0"), nsid=self.nsid)[0]

    def read(self, offset):
        """Returns the block without its trailing zeros, or the status of an error."""
        status, _, data = self.io.run(READ, [offset // BLOCK], length=BLOCK, nsid=self.nsid)
        return status or data.rstrip(b"\0")

    def zero(self, offset):
        return self.io.run(WRITE_ZEROES, [offset // BLOCK], nsid=self.nsid)[0]

    def send_discard(self, offset, length):
        self.io.send(DATASET_MANAGEMENT, [0, 4], struct.pack("<4xIQ", length // BLOCK, offset // BLOCK), nsid=self.nsid)

    def discard(self, offset, length):
        self.send_discard(offset, length)
        return self.io.receive()[0]

    def size(self):
        return struct.unpack_from("<Q", self.ask(IDENTIFY, length=4096, nsid=self.nsid)[2])[0] * BLOCK


class Target:
    """A gateway of one core at PORT, whose key opens only the pool `rbd`, and a subsystem that admits any host."""

    def __init__(self, cluster, *options, port=PORT):
        self.cluster, self.options = cluster, options
        self.start("a", "profile rbd pool=rbd")
        self.nvmeof("subsystem add")
        self.nvmeof("host add", host_nqn="*")
        self.nvmeof("listener add", host_name="a", traddr="127.0.0.1", trsvcid=port)

    def start(self, name, osd_caps):
        entity, caps = f"client.{name}", ["mon", 'profile rbd, allow command "nvmeof beacon"', "osd", osd_caps]
        [created] = self.command("auth get-or-create", entity=entity, caps=caps)[1]
        with open(entity, "w") as keyring:
            keyring.write(f"[{entity}]\nkey = {created['key']}\n")
        words = ["--gateway", name, "--cores", "1", "--discovery-port", "0", "--name", entity, "--keyring", entity]
        process = subprocess.Popen([KERMES, "nvmeof", *words, *self.options])
        atexit.register(process.wait)
        atexit.register(process.kill)
        self.wait_for(name, "up")
        return process

    def wait_for(self, name, state):
        def states():
            return {it["name"]: it["state"] for it in self.command("nvmeof gateway list")[1]["gateways"]}

        until(f"gateway {name} is {state}", lambda: states().get(name) == state)

    def command(self, prefix, **arguments):
        """Returns the code, the JSON output and the status line."""
        code, output, status = self.cluster.mon_command(json.dumps({"prefix": prefix, "format": "json", **arguments}), b"")
        return code, json.loads(output or "null"), status

    def nvmeof(self, words, **arguments):
        """Runs a command that must succeed, and returns its output and its status line."""
        code, output, status = self.command(f"nvmeof {words}", nqn=NQN, **arguments)
        assert code == 0, status
        return output, status

    def serve(self, image, **arguments):
        return self.nvmeof("namespace add", rbd_image_name=image, block_size=BLOCK, **arguments)[0]["nsid"]

    def refusal(self, image, **arguments):
        code, _, status = self.command("nvmeof namespace add", nqn=NQN, rbd_image_name=image, **arguments)
        assert code < 0, f"{image} is served"
        return status

    def remove(self, nsid):
        return self.nvmeof("namespace del", nsid=nsid)[1]

    def unusable(self):
        """The details of the health check NVMEOF_IMAGE_UNUSABLE, as one text."""
        check = self.command("health", detail="detail")[1]["checks"].get("NVMEOF_IMAGE_UNUSABLE", {})
        return "\n".join(line["message"] for line in check.get("detail", []))
