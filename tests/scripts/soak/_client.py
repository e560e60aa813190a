"""A client that checks its data, on the library that its argument names: `ceph` or `kermes`.

It answers each line of its input with the number of writes of each workload. When the input ends, it checks all its data
and exits. Any error or wrong byte ends it at once.
"""

import collections
import json
import os
import random
import subprocess
import sys
import threading
import time
import traceback
from array import array
from pathlib import Path

import rados
import rbd
from harness import KERMES, run

SECTOR = 512
BLOCK_SECTORS = 8
OBJECT_ORDER = 20
OBJECT_SECTORS = (1 << OBJECT_ORDER) // SECTOR
# The template, eight clones and their snapshots fill the OSDs to 80%.
IMAGE_SECTORS = 49 * OBJECT_SECTORS
# The pool of each disk.
DISKS = ["rbd", "rbd", "rbd", "coded"]
WRITES_PER_SECOND = 20
# Lifetimes are counted in writes, so the used space does not depend on the machine's speed.
SNAPSHOT_WRITES = 200
SNAPSHOTS_KEPT = 3
CLONE_WRITES = 6000


def template_stamps():
    """The model of an image has a *stamp* for each sector: the 8 bytes that the sector repeats."""
    return array("Q", range(1, IMAGE_SECTORS + 1))


def content(stamps):
    return b"".join([stamp.to_bytes(8, "big") * (SECTOR // 8) for stamp in stamps])


def compare(name, data, stamps, first, count):
    if data == content(stamps[first : first + count]):
        return
    assert len(data) == count * SECTOR, f"{name}: {len(data)} bytes instead of {count * SECTOR}"
    for index, stamp in enumerate(stamps[first : first + count]):
        found = data[index * SECTOR : (index + 1) * SECTOR]
        assert found == content([stamp]), f"{name}: sector {first + index} has {found[:8].hex()}, not {stamp:016x}"


def create_template(pool):
    rbd.RBD().create(pool, "template", IMAGE_SECTORS * SECTOR, order=OBJECT_ORDER, old_format=False)
    with rbd.Image(pool, "template") as image:
        image.write(content(template_stamps()), 0)
        image.create_snap("base")
        image.protect_snap("base")


class Disk:
    """A clone of the template with rotating snapshots. It is replaced regularly, so that copy-ups never end."""

    def __init__(self, pool, library, number):
        self.pool, self.name = pool, f"{library}-{number}"
        self.spec = f"{pool.name}/{self.name}"
        self.other_rbd = ["rbd"] if library == "kermes" else [KERMES, "rbd"]
        self.random = random.Random(self.name)
        # Disks take their snapshots and are replaced at different times.
        self.age = self.random.randrange(CLONE_WRITES)
        self.create()

    def create(self):
        run(*self.other_rbd, "clone", "rbd/template@base", self.spec)
        self.image = rbd.Image(self.pool, self.name)
        self.stamps = template_stamps()
        self.snapshots = collections.deque()

    def step(self):
        self.write()
        self.age += 1
        if self.age % CLONE_WRITES == 0:
            self.replace()
        elif self.age % SNAPSHOT_WRITES == 0:
            self.rotate_snapshots()

    def write(self):
        """Reads a range before it overwrites it, so that no write can hide the loss of an earlier one."""
        (count,) = self.random.choices([3, BLOCK_SECTORS, 32, 128, OBJECT_SECTORS], weights=[50, 850, 80, 19, 1])
        first = self.random.randrange(IMAGE_SECTORS // count) * count
        compare(self.name, self.image.read(first * SECTOR, count * SECTOR), self.stamps, first, count)
        if self.random.random() < 0.02:
            stamps = array("Q", [0] * count)
            self.image.write_zeroes(first * SECTOR, count * SECTOR)
        else:
            stamps = array("Q", self.random.randbytes(8 * count))
            self.image.write(content(stamps), first * SECTOR)
        self.stamps[first : first + count] = stamps

    def rotate_snapshots(self):
        self.image.create_snap(str(self.age), rbd.RBD_SNAP_CREATE_SKIP_QUIESCE)
        self.snapshots.append((str(self.age), self.stamps[:]))
        if len(self.snapshots) > SNAPSHOTS_KEPT:
            snapshot, stamps = self.snapshots.popleft()
            with rbd.Image(self.pool, self.name, snapshot, read_only=True) as image:
                for first in self.random.sample(range(0, IMAGE_SECTORS, OBJECT_SECTORS), 2):
                    data = image.read(first * SECTOR, OBJECT_SECTORS * SECTOR)
                    compare(f"{self.name}@{snapshot}", data, stamps, first, OBJECT_SECTORS)
            self.image.remove_snap(snapshot)

    def check_export(self, name, stamps):
        """Reads a whole image or snapshot with the implementation that has not written it."""
        with subprocess.Popen([*self.other_rbd, "export", "--no-progress", name, "-"], stdout=subprocess.PIPE) as export:
            for first in range(0, IMAGE_SECTORS, OBJECT_SECTORS):
                data = export.stdout.read(OBJECT_SECTORS * SECTOR)
                compare(f"the export of {name}", data, stamps, first, OBJECT_SECTORS)
        assert export.returncode == 0, f"the export of {name} ended with {export.returncode}"

    def replace(self):
        self.check_export(self.spec, self.stamps)
        for snapshot, _ in self.snapshots:
            self.image.remove_snap(snapshot)
        self.image.close()
        self.remove()
        self.create()

    def remove(self):
        """The watch of a connection that has been cut keeps an image busy until it expires."""
        while True:
            try:
                return rbd.RBD().remove(self.pool, self.name)
            except rbd.ImageBusy:
                time.sleep(1)

    def finish(self):
        self.image.close()
        self.check_export(self.spec, self.stamps)
        for snapshot, stamps in self.snapshots:
            self.check_export(f"{self.spec}@{snapshot}", stamps)


class Appends:
    """Appends to objects, which also show a write that has run twice. Only Ceph's library has that call."""

    def __init__(self, pool):
        self.pool, self.name = pool, "appends"
        self.random = random.Random(self.name)
        self.objects = collections.defaultdict(bytes)

    def step(self):
        name, data = f"appends-{self.random.randrange(32)}", self.random.randbytes(500)
        self.pool.append(name, data)
        self.objects[name] += data
        if len(self.objects[name]) >= 8000:
            self.check(name)
            self.pool.remove_object(name)
            del self.objects[name]

    def check(self, name):
        found, expected = self.pool.read(name, 1 << 16), self.objects[name]
        assert found == expected, f"{name} differs, and has {len(found)} of {len(expected)} bytes"

    def finish(self):
        for name in self.objects:
            self.check(name)


def work(workload, writes, stopping):
    """Runs a workload at the fixed rate. After a wait it makes up for at most ten seconds."""
    due = time.monotonic()
    while not stopping.wait(due - time.monotonic()):
        workload.step()
        writes[workload.name] += 1
        due = max(due + 1 / WRITES_PER_SECOND, time.monotonic() - 10)
    workload.finish()


def abort(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main(library):
    threading.excepthook = abort
    # The programs that this one starts keep their own libraries.
    os.environ.pop("LD_PRELOAD", None)
    with rados.Rados(conffile=os.environ["CEPH_CONF"], conf={"rbd_cache": "false"}) as client:
        is_ceph = any("msgr-worker" in path.read_text() for path in Path("/proc/self/task").glob("*/comm"))
        assert is_ceph == (library == "ceph"), f"this process does not run on the library of {library}"
        pools = {name: client.open_ioctx(name) for name in set(DISKS)}
        workloads = [Disk(pools[name], library, number) for number, name in enumerate(DISKS)]
        workloads += [Appends(pools["rbd"])] if is_ceph else []
        writes, stopping = {workload.name: 0 for workload in workloads}, threading.Event()
        threads = [threading.Thread(target=work, args=(workload, writes, stopping)) for workload in workloads]
        for thread in threads:
            thread.start()
        for _ in sys.stdin:
            print(json.dumps(writes), flush=True)
        stopping.set()
        for thread in threads:
            thread.join()
        for pool in pools.values():
            pool.close()


if __name__ == "__main__":
    main(sys.argv[1])
