"""A rolling upgrade from the previous release to this build, with clients connected throughout.

The binary of that release is $KERMES_RELEASES/COMMIT/kermes. It creates the cluster. Then the monitors and the
OSDs restart one at a time with $KERMES. After every restart the same librados and librbd clients must make
progress, and they verify everything that they read. Daemons of an older release are refused.
"""

import json
import os
import random
import subprocess
import sys
import threading
import traceback
from pathlib import Path

import rados
import rbd
from harness import Cluster, run, until

OLD = Path(os.environ.get("KERMES_RELEASES", "/nonexistent")) / "2462514/kermes"
# In the OSDMap's flags: all daemons run this release.
IS_UPGRADED = 1 << 27
NEW = os.environ["KERMES"]
PORT = int(os.environ["PORT"])
OSDS = 3
# Far below the hour after which a client with a refused ticket would recover by itself.
PATIENCE_SECONDS = 180
BLOCK = 4096


class Upgrade(Cluster):
    """A cluster that a release has created, and whose daemons are replaced by this build's."""

    def __init__(self, binary, directory, mons):
        layout = ["--mons", mons, "--osds", OSDS, "--osd-size", "512MiB", "--pool", "rbd:3:8", "--pool", "coded:2+1:4"]
        super().__init__(directory, "--port", PORT, *layout, program=binary)
        self.mons = [f"mon.{name}" for name in "abc"[:mons]]

    def up_from(self, name):
        osd = self.command("osd dump")["osds"][int(name.removeprefix("osd."))]
        return osd["up_from"] if osd["up"] else 0

    def is_healthy(self):
        status = self.command("status")
        states = [state["state_name"] for state in status["pgmap"].get("pgs_by_state", [])]
        return (states == ["active+clean"] and status["osdmap"]["num_up_osds"] == OSDS
                and len(status["quorum"]) == len(self.mons))

    def answers(self, mon):
        socket = self.directory / f"ceph-{mon}.asok"
        done = subprocess.run([NEW, "daemon", socket, "mon_status"], capture_output=True, check=False)
        return done.returncode == 0 and json.loads(done.stdout)["state"] in ("leader", "peon")

    def restart(self, name):
        """Restarts a daemon with the new binary and the arguments that the old one had."""
        _, *arguments = self.stop(name)
        self.start(name, [NEW, *arguments])

    def await_log(self, name, text):
        (log,) = self.directory.glob(f"log/*{name}.log")
        until(f"{name} logs '{text}'", lambda: text in log.read_text())

    def upgrade(self, name):
        before = self.up_from(name) if name.startswith("osd.") else None
        self.restart(name)
        if before is None:
            until(f"{name} joins the quorum", lambda: self.answers(name))
        else:
            until(f"{name} boots", lambda: self.up_from(name) > before)
        until(f"the cluster is clean after {name}", self.is_healthy)


class Workload(threading.Thread):
    """Calls `step` until it is stopped. One connection to the cluster serves for its whole life."""

    def __init__(self, cluster, pool="rbd"):
        super().__init__(daemon=True)
        self.client = cluster.connect(rbd_cache="false")
        self.pool = self.client.open_ioctx(pool)
        self.random = random.Random(1)
        self.steps = 0
        self.error = None
        self.stopping = threading.Event()

    def run(self):
        try:
            while not self.stopping.wait(0.05):
                self.step()
                self.steps += 1
        except (AssertionError, rados.Error, rbd.Error):
            self.error = traceback.format_exc()

    def require_progress(self, when):
        # Enough steps to reach every placement group, and so every OSD.
        target = self.steps + 32
        until(f"{type(self).__name__} works {when}", lambda: self.error or self.steps >= target)
        assert not self.error, f"{when}: {self.error}"

    def finish(self):
        self.stopping.set()
        self.join(PATIENCE_SECONDS)
        assert not self.is_alive() and not self.error, self.error
        self.verify_all()


class Objects(Workload):
    """Appends show a write that was lost as well as one that was applied twice."""

    def __init__(self, cluster):
        super().__init__(cluster)
        self.expected = {f"object-{n}": b"" for n in range(32)}

    def step(self):
        name = f"object-{self.steps % len(self.expected)}"
        data = self.random.randbytes(self.random.randrange(1, 2000))
        self.pool.append(name, data)
        self.expected[name] += data
        self.verify(name)

    def verify(self, name):
        assert self.pool.read(name, 1 << 24) == self.expected[name], f"{name} differs"

    def verify_all(self):
        for name in self.expected:
            self.verify(name)


class CodedObjects(Objects):
    """Overwrites of all sizes in an erasure-coded pool, so that daemons of both releases encode and store chunks."""

    def __init__(self, cluster):
        Workload.__init__(self, cluster, "coded")
        self.expected = {f"object-{n}": bytearray(self.random.randbytes(512 << 10)) for n in range(8)}
        for name, data in self.expected.items():
            self.pool.write_full(name, bytes(data))

    def step(self):
        name = f"object-{self.steps % len(self.expected)}"
        data = self.random.randbytes(BLOCK << self.random.randrange(7))
        at = self.random.randrange(64) * BLOCK
        self.pool.write(name, data, at)
        self.expected[name][at:at + len(data)] = data
        self.verify(name)


class Image(Workload):
    """Holds the exclusive lock and a watch. A snapshot from before the upgrade must keep its content."""

    def __init__(self, cluster):
        super().__init__(cluster)
        self.expected = bytearray(self.random.randbytes(2 << 20))
        rbd.RBD().create(self.pool, "image", len(self.expected), order=16, old_format=False)
        self.image = rbd.Image(self.pool, "image")
        self.snapshot = bytes(self.expected)
        self.image.write(self.snapshot, 0)
        self.image.create_snap("before")

    def step(self):
        at, other = (self.random.randrange(len(self.expected) // BLOCK) * BLOCK for _ in range(2))
        data = self.random.randbytes(BLOCK)
        self.image.write(data, at)
        self.expected[at:at + BLOCK] = data
        assert self.image.read(other, BLOCK) == self.expected[other:other + BLOCK], f"block at {other} differs"

    def verify_all(self):
        assert self.image.read(0, len(self.expected)) == self.expected, "the image differs"
        self.image.set_snap("before")
        assert self.image.read(0, len(self.snapshot)) == self.snapshot, "the snapshot differs"
        self.image.close()


def upgrade_under_load(cluster):
    workloads = [Objects(cluster), Image(cluster), CodedObjects(cluster)]
    for workload in workloads:
        workload.start()
        workload.require_progress("before the upgrade")

    # A host may restart out of turn, so one OSD comes before the monitors.
    for name in ["osd.0", *cluster.mons, "osd.1", "osd.2"]:
        assert not cluster.command("osd dump")["flags_num"] & IS_UPGRADED
        cluster.upgrade(name)
        for workload in workloads:
            workload.require_progress(f"after the upgrade of {name}")
        # The old release's own client, and a new session of librados, work at every stage.
        run(OLD, "rados", "-c", cluster.conf, "-p", "rbd", "put", name, cluster.conf)
        client = cluster.connect()
        assert client.open_ioctx("rbd").read(name) == Path(cluster.conf).read_bytes()
        client.shutdown()
        print(f"  {name} upgraded", flush=True)
    assert cluster.command("osd dump")["flags_num"] & IS_UPGRADED

    cluster.upgrade(cluster.mons[0])
    for workload in workloads:
        workload.require_progress("after the upgrade")
        workload.finish()
        workload.client.shutdown()


def skip_a_release(cluster):
    """No daemon serves beside one that is too old, and the cluster works once all are upgraded."""
    objects = Objects(cluster)
    objects.step()

    cluster.restart("osd.0")
    cluster.await_log("osd.0", "does not boot: a monitor runs Kermes 0.5")
    cluster.restart("mon.a")
    cluster.await_log("mon.a", "boot of osd.1 refused: it runs Kermes 0.5")
    until("only osd.0 is up", lambda: [bool(cluster.up_from(f"osd.{n}")) for n in range(OSDS)] == [True, False, False])

    cluster.restart("osd.1")
    cluster.restart("osd.2")
    until("the cluster is clean", cluster.is_healthy)
    objects.verify("object-0")
    objects.client.shutdown()


def too_old():
    """Returns a copy of the previous release that reports the version before it."""
    path = Path("too-old").resolve()
    path.write_bytes(OLD.read_bytes().replace(b"(kermes 0.6.0)", b"(kermes 0.5.0)"))
    path.chmod(0o755)
    return path


def main():
    if not OLD.exists():
        print(f"there is no {OLD}")
        return 77
    for test, binary, mons in (upgrade_under_load, OLD, 3), (skip_a_release, too_old(), 1):
        print(test.__name__, flush=True)
        directory = Path.cwd().resolve() / test.__name__
        cluster = Upgrade(binary, directory, mons)
        try:
            cluster.up()
            test(cluster)
            cluster.client.shutdown()
            cluster.check()
        except (AssertionError, rados.Error, rbd.Error):
            for log in sorted(directory.glob("log/*.log")):
                print(*log.read_text().splitlines()[-5:], sep="\n")
            traceback.print_exc()
            return 1
        finally:
            subprocess.run([NEW, "dev", "down", "--dir", directory, "--wipe"], check=False)
    return 0


if __name__ == "__main__":
    code = main()
    sys.stdout.flush()
    # A client that hangs would keep the interpreter from exiting.
    os._exit(code)
