#!/usr/bin/python3
"""Block images that `kermes rbd serve` and librbd write in turn.

    CEPH_CONF=cluster/ceph.conf KERMES=target/release/kermes disk.py [NAME..]

Prints a line with PASS or FAIL for each check, or for those that are named. It makes images in the pool rbd, and
removes them. It needs Debian's rbd, python3-rbd, nbdcopy, nbdinfo and qemu-io."""
import os
import random
import re
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
import traceback

import rados
import rbd

KERMES = os.environ.get("KERMES", "kermes")
M = 1 << 20
READ, WRITE, FLUSH, TRIM, ZEROES = 0, 1, 3, 4, 6
os.environ["CEPH_ARGS"] = "--log-to-stderr=false --err-to-stderr=false"


def sh(command, timeout=240):
    done = subprocess.run(command, shell=True, timeout=timeout, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    text = done.stdout.decode(errors="replace")
    if done.returncode:
        raise AssertionError("%s: %d\n%s" % (command, done.returncode, text))
    return text


def same(what, expected, found):
    if expected != found:
        if isinstance(found, bytes) and len(found) == len(expected):
            at = next(i for i in range(len(found)) if found[i] != expected[i])
            raise AssertionError("%s: differs at %d: %r, not %r" % (what, at, found[at:at + 16], expected[at:at + 16]))
        raise AssertionError("%s: %.200r, not %.200r" % (what, found, expected))


def export(image):
    return subprocess.run(["rbd", "export", "--no-progress", image, "-"], check=True, timeout=240, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL).stdout


def noise(seed, size):
    return random.Random(seed).randbytes(size)


class Served:
    """An image behind a socket, and a connection to it."""

    def __init__(self, image, *options):
        self.dir = tempfile.TemporaryDirectory()
        self.path = self.dir.name + "/nbd"
        self.uri = "nbd+unix:///?socket=" + self.path
        self.process = subprocess.Popen([KERMES, "rbd", "serve", image, "--nbd", self.path, *options], stdout=subprocess.PIPE)
        if not self.process.stdout.readline():
            raise AssertionError("it does not serve " + image)
        self.socket = self.connect()
        self.handle = 0

    def connect(self):
        s = socket.socket(socket.AF_UNIX)
        s.settimeout(240)
        s.connect(self.path)
        magic = self.take(s, 18)
        assert magic[:16] == b"NBDMAGICIHAVEOPT", magic
        s.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, 0))
        self.size, self.flags = struct.unpack(">QH", self.take(s, 10))
        return s

    @staticmethod
    def take(s, size):
        data = bytearray()
        while len(data) < size:
            more = s.recv(min(size - len(data), M))
            if not more:
                raise AssertionError("the server has closed the connection")
            data += more
        return bytes(data)

    def ask(self, command, offset, size, data=b"", expect=0):
        self.handle += 1
        self.socket.sendall(struct.pack(">IHHQQI", 0x25609513, 0, command, self.handle, offset, size) + data)
        magic, error, handle = struct.unpack(">IIQ", self.take(self.socket, 16))
        same("reply", (0x67446698, expect, self.handle), (magic, error, handle))
        return self.take(self.socket, size) if command == READ and not error else b""

    def write(self, offset, data):
        self.ask(WRITE, offset, len(data), data)

    def read(self, offset, size):
        return self.ask(READ, offset, size)

    def end(self, how=signal.SIGTERM):
        self.socket.close()
        self.process.send_signal(how)
        code = self.process.wait(timeout=240)
        if how == signal.SIGTERM:
            same("exit code", 0, code)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()


class Librbd:
    def __init__(self, image, snapshot=None):
        self.cluster = rados.Rados(conffile=os.environ["CEPH_CONF"])
        self.cluster.connect(timeout=240)
        self.ioctx = self.cluster.open_ioctx("rbd")
        self.image = rbd.Image(self.ioctx, image, snapshot=snapshot)

    def __enter__(self):
        return self.image

    def __exit__(self, *_):
        self.image.close()
        self.ioctx.close()
        self.cluster.shutdown()


def checked(*images):
    """The object map says what there is."""
    for image in images:
        said = sh("rbd object-map check --no-progress %s 2>&1" % image)
        same("object map of " + image, "", said.strip())
        flags = re.search(r"flags: *(.*)", sh("rbd info " + image))
        same("flags of " + image, "", flags.group(1).strip() if flags else "")


def bytes_both_ways():
    """What one writes the other reads."""
    sh("rbd create --size 64M i")
    data = noise(1, 30 * M)
    with Served("rbd/i") as disk:
        disk.write(5 * M + 123, data)
        same("read back", data, disk.read(5 * M + 123, len(data)))
        disk.end()
    expected = bytes(5 * M + 123) + data + bytes(64 * M - 35 * M - 123)
    same("rbd export", expected, export("i"))
    checked("i")
    other = noise(2, 9 * M)
    with Librbd("i") as image:
        image.write(other, 20 * M + 7)
    expected = expected[:20 * M + 7] + other + expected[29 * M + 7:]
    with Served("rbd/i", "--read-only") as disk:
        same("read", expected, b"".join(disk.read(at, 16 * M) for at in range(0, 64 * M, 16 * M)))
        disk.ask(WRITE, 0, 1, b"x", expect=1)
        disk.end()
    sh("rbd rm --no-progress i")


def programs():
    """nbdcopy, nbdinfo and qemu-io."""
    sh("rbd create --size 64M i")
    data = noise(3, 64 * M)
    with Served("rbd/i") as disk, tempfile.NamedTemporaryFile() as file:
        file.write(data)
        file.flush()
        same("size", str(64 * M), sh("nbdinfo --size '%s'" % disk.uri).strip())
        sh("nbdcopy --connections=4 --requests=16 %s '%s'" % (file.name, disk.uri))
        sh("nbdcopy '%s' - | cmp - %s" % (disk.uri, file.name))
        same("qemu-io", 0, sh("qemu-io -f raw -c 'write -P 7 1M 3M' -c 'write -z 8M 8M' -c 'discard 20M 8M' -c flush "
                              "-c 'read -P 7 1M 3M' -c 'read -P 0 8M 8M' -c 'read -P 0 20M 8M' '%s'" % disk.uri).count("failed"))
        disk.end()
    expected = data[:M] + b"\7" * (3 * M) + data[4 * M:8 * M] + bytes(8 * M) + data[16 * M:20 * M] + bytes(8 * M) + data[28 * M:]
    same("rbd export", expected, export("i"))
    checked("i")
    sh("rbd rm --no-progress i")


def discards():
    """Zeros of any place and length, and objects that go."""
    sh("rbd create --size 32M --order 20 i")
    expected = bytearray(noise(4, 32 * M))
    chance = random.Random(5)
    with Served("rbd/i") as disk:
        disk.write(0, bytes(expected))
        for _ in range(40):
            at = chance.randrange(32 * M)
            size = min(chance.choice([1, 4096, 3 * M, M]), 32 * M - at)
            if chance.random() < 0.3:
                at = at // M * M
            if chance.random() < 0.5:
                disk.ask(chance.choice([TRIM, ZEROES]), at, size)
                expected[at:at + size] = bytes(size)
            else:
                data = chance.randbytes(size)
                disk.write(at, data)
                expected[at:at + size] = data
        disk.ask(TRIM, 8 * M, 8 * M)
        expected[8 * M:16 * M] = bytes(8 * M)
        same("read", bytes(expected), disk.read(0, 32 * M))
        disk.end()
    same("rbd export", bytes(expected), export("i"))
    checked("i")
    prefix = re.search(r"block_name_prefix: (\S+)", sh("rbd info i")).group(1)
    objects = sh("rados -p rbd ls").split()
    left = [o for o in objects if o.startswith(prefix) and 8 <= int(o.split(".")[-1], 16) < 16]
    same("objects of what was discarded", [], left)
    sh("rbd rm --no-progress i")


def striped():
    """An image whose bytes go to five objects in turn."""
    sh("rbd create --size 21M --order 20 --stripe-unit 65536 --stripe-count 5 i")
    data = noise(6, 11 * M + 17)
    with Served("rbd/i") as disk:
        disk.write(3 * M + 5, data)
        disk.ask(TRIM, 6 * M + 1, 5 * M)
        disk.end()
    expected = bytearray(21 * M)
    expected[3 * M + 5:3 * M + 5 + len(data)] = data
    expected[6 * M + 1:11 * M + 1] = bytes(5 * M)
    same("rbd export", bytes(expected), export("i"))
    checked("i")
    sh("rbd rm --no-progress i")


def turns():
    """Two writers have the exclusive lock in turn."""
    sh("rbd create --size 16M i")
    ends = time.monotonic() + 240
    counts, errors, holders = [0, 0], [], []

    def goes_on():
        return (min(counts) < 40 or len(holders) < 4) and not errors and time.monotonic() < ends

    def librbd():
        try:
            with Librbd("i") as image:
                while goes_on():
                    counts[0] += 1
                    image.write(struct.pack(">Q", counts[0]) * 512, counts[0] % 8 * 4096)
                    time.sleep(0.05)
        except Exception as e:
            errors.append(e)

    def watch():
        while goes_on():
            holder = re.findall(r"client\.\d+", sh("rbd lock ls i"))
            if holder and holder != holders[-1:]:
                holders.extend(holder)

    with Served("rbd/i") as disk:
        others = [threading.Thread(target=librbd), threading.Thread(target=watch)]
        [other.start() for other in others]
        while goes_on():
            counts[1] += 1
            disk.write(8 * M + counts[1] % 8 * 4096, struct.pack(">Q", counts[1]) * 512)
            time.sleep(0.05)
        [other.join() for other in others]
        disk.end()
    same("errors", [], errors)
    same("clients that had the lock", 2, len(set(holders)))
    data = export("i")
    for count, at in [(counts[0], 0), (counts[1], 8 * M)]:
        for n in range(count - 7, count + 1):
            place = at + n % 8 * 4096
            same("write %d" % n, struct.pack(">Q", n) * 512, data[place:place + 4096])
    checked("i")
    sh("rbd rm --no-progress i")
    return "%d writes of librbd and %d of ours, at least %d turns" % (*counts, len(holders))


def snapshots():
    """A snapshot that librbd takes between writes of ours keeps its bytes."""
    sh("rbd create --size 16M --order 20 i")
    before, after = noise(7, 16 * M), noise(8, 5 * M)
    with Served("rbd/i") as disk:
        disk.write(0, before)
        sh("rbd snap create --no-progress i@s")
        disk.write(2 * M + 99, after)
        disk.ask(TRIM, 10 * M, 2 * M)
        disk.end()
    same("the snapshot", before, export("i@s"))
    expected = before[:2 * M + 99] + after + before[7 * M + 99:10 * M] + bytes(2 * M) + before[12 * M:]
    same("the image", expected, export("i"))
    checked("i", "i@s")
    with Served("rbd/i@s") as disk:
        same("the snapshot by ours", before, disk.read(0, 16 * M))
        disk.end()
    sh("rbd snap purge --no-progress i && rbd rm --no-progress i")


def clones():
    """Objects are copied up before a part of them is written, also for snapshots of the clone."""
    sh("rbd create --size 16M --order 20 p")
    parent = noise(9, 11 * M + 300)
    with Librbd("p") as image:
        image.write(parent, 0)
    parent += bytes(16 * M - len(parent))
    sh("rbd snap create --no-progress p@s && rbd snap protect p@s && rbd clone p@s c && rbd resize --no-progress --size 20M c")
    expected = bytearray(parent + bytes(4 * M))
    with Served("rbd/c") as disk:
        same("holes", bytes(expected), disk.read(0, 20 * M))

        def write(at, data):
            disk.write(at, data)
            expected[at:at + len(data)] = data

        def zero(at, size):
            disk.ask(ZEROES, at, size)
            expected[at:at + size] = bytes(size)

        write(M + 5, b"small")
        write(2 * M, noise(10, M))
        zero(4 * M, M)
        zero(5 * M + 100, 1000)
        write(18 * M, b"beyond the parent")
        sh("rbd snap create --no-progress c@t")
        at_snapshot = bytes(expected)
        write(M + 10, b"again")
        write(6 * M + 5, b"first after the snapshot")
        write(7 * M, noise(11, M))
        zero(8 * M, M)
        zero(9 * M + 100, 1000)
        write(13 * M, b"where the parent has nothing")
        same("read", bytes(expected), disk.read(0, 20 * M))
        disk.end()
    same("rbd export", bytes(expected), export("c"))
    same("rbd export of the snapshot", at_snapshot, export("c@t"))
    checked("c", "c@t")
    sh("rbd flatten --no-progress c")
    same("flattened", bytes(expected), export("c"))
    same("the snapshot of the flattened one", at_snapshot, export("c@t"))
    checked("c", "c@t")
    sh("rbd snap purge --no-progress c && rbd rm --no-progress c")
    sh("rbd snap unprotect p@s && rbd snap purge --no-progress p && rbd rm --no-progress p")


def change_together(image, expected, order):
    """Four clients write and zero at the same time, also parts of the same objects."""
    size_each, errors = 1 << order, []

    def change(disk, me):
        chance = random.Random()
        client = Served.__new__(Served)
        client.path, client.handle = disk.path, 0
        try:
            client.socket = client.connect()
            for _ in range(250):
                item = chance.randrange(len(expected) // size_each)
                # A third of the objects is shared, a quarter for each; the others belong to one client.
                if item % 3 == 0:
                    at, size = item * size_each + me * size_each // 4, size_each // 4
                elif item % 4 == me:
                    at, size = item * size_each, size_each
                else:
                    continue
                if chance.random() < 0.5:
                    skip = chance.randrange(size)
                    at, size = at + skip, chance.randrange(size - skip) + 1
                data = bytes(size)
                if chance.random() < 0.6:
                    data = chance.randbytes(size)
                    client.write(at, data)
                else:
                    client.ask(ZEROES, at, size)
                expected[at:at + size] = data
                if chance.random() < 0.2:
                    same("read of client %d" % me, data, client.read(at, size))
        except Exception as e:
            errors.append(e)

    with Served("rbd/" + image) as disk:
        clients = [threading.Thread(target=change, args=(disk, me)) for me in range(4)]
        [client.start() for client in clients]
        [client.join() for client in clients]
        same("errors", [], errors)
        same("read", bytes(expected), disk.read(0, len(expected)))
        disk.end()
    same("rbd export", bytes(expected), export(image))


def side_by_side():
    """Several clients change an image, and a clone with a snapshot, at the same time."""
    sh("rbd create --size 4M --order 16 i")
    change_together("i", bytearray(4 * M), 16)
    checked("i")
    sh("rbd rm --no-progress i")
    parent = noise(12, 2 * M) + bytes(2 * M)
    sh("rbd create --size 4M --order 16 p")
    with Librbd("p") as image:
        image.write(parent[:2 * M], 0)
    sh("rbd snap create --no-progress p@s && rbd snap protect p@s && rbd clone p@s c")
    sh("rbd snap create --no-progress c@t")
    expected = bytearray(parent)
    change_together("c", expected, 16)
    same("the snapshot", parent, export("c@t"))
    checked("c", "c@t")
    sh("rbd flatten --no-progress c")
    same("flattened", bytes(expected), export("c"))
    same("the snapshot of the flattened one", parent, export("c@t"))
    checked("c", "c@t")
    sh("rbd snap purge --no-progress c && rbd rm --no-progress c")
    sh("rbd snap unprotect p@s && rbd snap purge --no-progress p && rbd rm --no-progress p")


def dead_holders():
    """A writer that was killed with the lock is followed by the other one."""
    sh("rbd create --size 16M i")
    with Served("rbd/i") as disk:
        disk.write(0, b"ours")
        disk.end(signal.SIGKILL)
        begin = time.monotonic()
        with Librbd("i") as image:
            image.write(b"theirs", 4 * M)
        theirs = time.monotonic() - begin
    code = "import disk, time\nwith disk.Librbd('i') as i:\n i.write(b'last', 8 << 20)\n print('ready', flush=True)\n time.sleep(600)"
    child = subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, cwd=os.path.dirname(os.path.abspath(__file__)), env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1"})
    same("a writer of librbd", b"ready\n", child.stdout.readline())
    child.kill()
    child.wait()
    begin = time.monotonic()
    with Served("rbd/i") as disk:
        disk.write(12 * M, b"ours again")
        ours = time.monotonic() - begin
        same("all", b"ourstheirslastours again", disk.read(0, 4) + disk.read(4 * M, 6) + disk.read(8 * M, 4) + disk.read(12 * M, 10))
        disk.end()
    checked("i")
    sh("rbd rm --no-progress i")
    return "librbd had it after %.0f s, ours after %.0f s" % (theirs, ours)


def lost():
    """A client that is shut out of the cluster ends its writes with an error."""
    sh("rbd create --size 16M i")
    with Served("rbd/i") as disk:
        disk.write(0, b"ours")
        address = re.search(r"[0-9.]+:\d+/\d+", sh("rbd lock ls i")).group()
        sh("ceph osd blocklist add %s 3600" % address)
        begin = time.monotonic()
        disk.handle += 1
        disk.socket.sendall(struct.pack(">IHHQQI", 0x25609513, 0, WRITE, disk.handle, 0, 1) + b"x")
        _, error, _ = struct.unpack(">IIQ", disk.take(disk.socket, 16))
        if not error:
            raise AssertionError("it was written")
        took = time.monotonic() - begin
        disk.process.wait(timeout=240)
    sh("ceph osd blocklist rm %s" % address)
    with Librbd("i") as image:
        image.write(b"theirs", 0)
    sh("rbd rm --no-progress i")
    return "error %d after %.1f s" % (error, took)


def comes_back():
    """A server that the cluster has given up goes on with its requests, and hears what has changed."""
    sh("rbd create --size 16M i && ceph config set osd osd_client_watch_timeout 3")
    with Served("rbd/i") as disk:
        disk.write(0, b"before")
        sh("ceph config rm osd osd_client_watch_timeout")
        disk.process.send_signal(signal.SIGSTOP)
        sh("until rbd status i | grep -q 'Watchers: none'; do sleep 0.5; done")
        threading.Timer(0.5, disk.process.send_signal, [signal.SIGCONT]).start()
        disk.write(8 * M, b"meanwhile")
        sh("until rbd status i | grep -q watcher=; do sleep 0.5; done; rbd snap create i@s")
        disk.write(0, b"later!")
        disk.end()
    same("snapshot", b"before", export("i@s")[:6])
    same("image", (b"later!", b"meanwhile"), (export("i")[:6], export("i")[8 * M:][:9]))
    checked("i")
    sh("rbd snap purge --no-progress i && rbd rm --no-progress i")


def limits():
    """Operations a second, from the image's metadata."""
    sh("rbd create --size 16M i && rbd config image set i rbd_qos_write_iops_limit 20")
    with Served("rbd/i") as disk:
        begin = time.monotonic()
        for n in range(81):
            disk.write(n * 4096, b"x")
        took = time.monotonic() - begin
        disk.end()
    if took < 2.5:
        raise AssertionError("81 writes took %.1f s" % took)
    sh("rbd rm --no-progress i")
    return "81 writes took %.1f s" % took


CHECKS = [bytes_both_ways, programs, discards, striped, snapshots, clones, side_by_side, turns, limits, lost, comes_back,
          dead_holders]


def main():
    failed = 0
    for check in CHECKS:
        if sys.argv[1:] and check.__name__ not in sys.argv[1:]:
            continue
        try:
            said = check()
            print("PASS %s: %s%s" % (check.__name__, check.__doc__, " (%s)" % said if said else ""), flush=True)
        except Exception as e:
            failed += 1
            print("FAIL %s: %s\n%s" % (check.__name__, e, traceback.format_exc(limit=-2)), flush=True)
            subprocess.run("for i in i c p; do rbd snap unprotect $i@s; rbd snap purge $i; rbd rm $i; done > /dev/null 2>&1", shell=True, timeout=200)
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
