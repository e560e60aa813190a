"""A rolling upgrade from each release to this build, with clients connected throughout.

The binary of a release is $KERMES_RELEASES/COMMIT/kermes. It creates the cluster. Then the monitors and the
OSDs restart one at a time with $KERMES. After every restart the same librados and librbd clients must make
progress, and they verify everything that they read.
"""

import json
import os
import random
import subprocess
import sys
import threading
import traceback
from pathlib import Path
from typing import NamedTuple

import rados
import rbd
from harness import Cluster, run, until


class Release(NamedTuple):
    commit: str
    mons: int
    has_rbd: bool
    has_erasure: bool
    # Whether its monitor must refuse a store that this build has opened.
    has_old_store: bool
    has_aes256k: bool = False


# The first release has one monitor and no object classes.
RELEASES = [
    Release("f04e123", mons=1, has_rbd=False, has_erasure=False, has_old_store=True),
    Release("f925792", mons=3, has_rbd=True, has_erasure=False, has_old_store=True),
    Release("d67eeb7", mons=3, has_rbd=True, has_erasure=True, has_old_store=False),
    Release("3076fe0", mons=3, has_rbd=True, has_erasure=True, has_old_store=False, has_aes256k=True),
    Release("11dc4f2", mons=3, has_rbd=True, has_erasure=True, has_old_store=False, has_aes256k=True),
    Release("20f9ce1", mons=3, has_rbd=True, has_erasure=True, has_old_store=False, has_aes256k=True),
]
NEW = os.environ["KERMES"]
PORT = int(os.environ["PORT"])
OSDS = 3
# Far below the hour after which a client with a refused ticket would recover by itself.
PATIENCE_SECONDS = 180
BLOCK = 4096


class Upgrade(Cluster):
    """A cluster that a release has created, and whose daemons are replaced by this build's."""

    def __init__(self, binary, directory, release):
        erasure = ["--pool", "coded:2+1:4"] if release.has_erasure else []
        layout = ["--mons", release.mons, "--osds", OSDS, "--osd-size", "512MiB", "--pool", "rbd:3:8", *erasure]
        super().__init__(directory, "--port", PORT, *layout, program=binary)
        self.mons = [f"mon.{name}" for name in "abc"[:release.mons]]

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

    def upgrade(self, name, refusing=None):
        """Restarts a daemon with the new binary and the arguments that the old one had.

        The old binary `refusing` is tried first, and must say why it cannot open the monitor's store.
        """
        before = self.up_from(name) if name.startswith("osd.") else None
        _, *arguments = self.stop(name)
        if refusing:
            tried = subprocess.run([refusing, *arguments], capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS)
            assert tried.returncode == 1 and "kermes 0.1.0 cannot read" in tried.stderr, tried
        self.start(name, [NEW, *arguments])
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


def check_versions(cluster, old_version, daemons, last_upgraded):
    new_version = f"(kermes {run(NEW, '--version').split()[1]})"
    done = daemons.index(last_upgraded) + 1
    leader = "mon." + cluster.command("quorum_status")["quorum_leader_name"]
    if leader in daemons[done:]:
        # A leader of an old release reports its own version for every monitor.
        return

    def is_reported():
        counts = cluster.command("versions")[last_upgraded[:3]]
        old = counts.pop(old_version, 0)
        return old == len(daemons) - done and [n for v, n in counts.items() if new_version in v] == [done]

    until(f"`ceph versions` counts {done} of {daemons} as {new_version}", is_reported)


def check_key_types(cluster, osds, name):
    """aes256k keys need all monitors upgraded, and aes256k secrets all OSDs too."""
    create = {"prefix": "auth get-or-create", "entity": "client.new", "key_type": "aes256k"}
    secrets = {"prefix": "mon set", "name": "auth_service_cipher", "value": "aes256k"}

    def is_accepted(request):
        return cluster.client.mon_command(json.dumps(request), b"")[0] == 0

    if name == osds[-1]:
        assert is_accepted(secrets)
        cluster.command("auth wipe-rotating-service-keys")
    else:
        assert not is_accepted(secrets)
    if name in osds or name == cluster.mons[-1]:
        until("an aes256k key is accepted", lambda: is_accepted(create))
    else:
        assert not is_accepted({"prefix": "auth get-or-create-pending", "entity": "client.admin"})


def upgrade(cluster, old, release):
    # An OSD that has not reported its version yet is listed under another.
    until("all daemons have one version", lambda: len(cluster.command("versions")["overall"]) == 1)
    (old_version,) = cluster.command("versions")["overall"]
    workloads = [Objects(cluster)] + ([Image(cluster)] if release.has_rbd else [])
    workloads += [CodedObjects(cluster)] if release.has_erasure else []
    for workload in workloads:
        workload.start()
        workload.require_progress("before the upgrade")
    osds = [f"osd.{n}" for n in range(OSDS)]
    for name in cluster.mons + osds:
        cluster.upgrade(name)
        if not release.has_aes256k:
            check_key_types(cluster, osds, name)
        for workload in workloads:
            workload.require_progress(f"after the upgrade of {name}")
        check_versions(cluster, old_version, osds if name in osds else cluster.mons, name)
        # The old release's own client, and a new session of librados, work at every stage.
        run(old, "rados", "-c", cluster.conf, "-p", "rbd", "put", name, cluster.conf)
        client = cluster.connect()
        assert client.open_ioctx("rbd").read(name) == Path(cluster.conf).read_bytes()
        client.shutdown()
        print(f"  {name} upgraded", flush=True)
    cluster.upgrade(cluster.mons[0], refusing=old if release.has_old_store else None)
    if not release.has_rbd:
        workloads.append(Image(cluster))
        workloads[-1].start()
    for workload in workloads:
        workload.require_progress("after the upgrade")
        workload.finish()
        workload.client.shutdown()
    cluster.client.shutdown()


def main():
    releases = Path(os.environ.get("KERMES_RELEASES", "/nonexistent"))
    for commit, *_ in RELEASES:
        if not (releases / commit / "kermes").exists():
            print(f"KERMES_RELEASES does not hold {commit}/kermes")
            return 77
    for release in RELEASES:
        commit = release.commit
        print(f"from {commit}", flush=True)
        old, directory = releases / commit / "kermes", Path.cwd().resolve() / f"from-{commit}"
        cluster = Upgrade(old, directory, release)
        try:
            cluster.up()
            upgrade(cluster, old, release)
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
