"""What the tests of images share: `kermes rbd` as a command and as an NBD server, and a connection for librbd."""
import atexit
import copy
import os
import socket
import struct
import subprocess
import tempfile

import rados

PATIENCE = 120
READ, WRITE, TRIM, WRITE_ZEROES = 0, 1, 4, 6


class Refused(Exception):
    """A command or a request has failed with this positive errno."""

    def __init__(self, errno, message=""):
        super().__init__(f"errno {errno}: {message}")
        self.errno, self.message = errno, message


def connect():
    options = {"rbd_cache": "false", "log_to_stderr": "false", "err_to_stderr": "false", "log_file": ""}
    cluster = rados.Rados(conffile=os.environ["CEPH_CONF"], conf=options)
    cluster.connect()
    atexit.register(cluster.shutdown)
    return cluster


def command(*words):
    return [os.environ["KERMES"], "rbd", "--no-progress", *map(str, words)]


def kermes(*words):
    """Runs `kermes rbd` and returns its output."""
    done = subprocess.run(command(*words), capture_output=True, timeout=PATIENCE, check=False)
    if done.returncode:
        raise Refused(done.returncode, done.stderr.decode().strip())
    return done.stdout


class Server:
    """A running `kermes rbd serve`."""

    def __init__(self, image, protocol, *options):
        self.path = os.path.join(tempfile.mkdtemp(), "socket")
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        self.process = subprocess.Popen(command("serve", image, protocol, self.path, *options), **pipes)
        if not self.process.stdout.readline():
            message = self.process.communicate()[1].decode()
            raise Refused(self.process.returncode, message)
        self.connect()

    def connect(self):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(PATIENCE)
        self.socket.connect(self.path)

    def receive(self, size):
        data = bytearray()
        while len(data) < size:
            more = self.socket.recv(size - len(data))
            assert more, f"the server has disconnected: {self.process.poll()}"
            data += more
        return bytes(data)

    def close(self):
        self.socket.close()
        self.process.terminate()
        errors = self.process.communicate(timeout=PATIENCE)[1]
        assert self.process.returncode == 0, errors

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if failure:
            self.process.kill()
        else:
            self.close()


class Nbd(Server):
    """An image behind an NBD socket, with the methods of librbd's images."""

    def __init__(self, image, *options):
        super().__init__(image, "--nbd", *options)

    def another(self):
        """One more connection to the same server."""
        other = copy.copy(self)
        other.connect()
        return other

    def connect(self):
        super().connect()
        self.receive(18)
        self.socket.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, 0))
        self.receive(10)

    def send(self, kind, offset, size, data=b""):
        self.socket.sendall(struct.pack(">IHHQQI", 0x25609513, 0, kind, 0, offset, size) + data)

    def reply(self, size=0):
        _, errno, _ = struct.unpack(">IIQ", self.receive(16))
        if errno:
            raise Refused(errno)
        return self.receive(size)

    def read(self, offset, size):
        self.send(READ, offset, size)
        return self.reply(size)

    def write(self, data, offset):
        self.send(WRITE, offset, len(data), data)
        self.reply()

    def write_together(self, writes):
        for data, offset in writes:
            self.send(WRITE, offset, len(data), data)
        for _ in writes:
            self.reply()

    def write_zeroes(self, offset, size):
        self.send(WRITE_ZEROES, offset, size)
        self.reply()

    def discard(self, offset, size):
        self.send(TRIM, offset, size)
        self.reply()
