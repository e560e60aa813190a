"""A cluster whose drives fail, and what an operator does about them."""

import collections
import json
import os
import re
import signal
import subprocess
import sys
import threading
import time
import traceback

import _store
import rados
from _drive import Drive
from harness import KERMES, PATIENCE, Cluster, is_running, run, skip, until

BLOCK = 4096
MIB = 1 << 20
PORT = int(os.environ["PORT"])


def ends(what, call):
    """Returns the result of a call of librados, or its error. It fails if the call does not end."""
    outcome = []

    def work():
        try:
            outcome.append(call())
        except rados.Error as error:
            outcome.append(error)

    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    thread.join(PATIENCE)
    assert outcome, f"{what} does not end"
    return outcome[0]


def write_all(pool, writes, depth=32):
    """Writes each (object, offset, data), in order."""
    flying = collections.deque()

    def drain(keep):
        while len(flying) > keep:
            until("a write ends", flying[0].is_complete)
            assert flying.popleft().get_return_value() == 0

    for name, offset, data in writes:
        flying.append(pool.aio_write(name, data, offset))
        drain(depth)
    drain(0)


def unreadable_objects(pool, objects):
    """Reads all objects, and returns those that give an error. None may be wrong or absent."""
    failed = []
    for name, data in objects.items():
        found = ends(f"a read of {name}", lambda name=name, data=data: pool.read(name, len(data) + 1))
        assert not isinstance(found, rados.ObjectNotFound), f"{name} is gone"
        if isinstance(found, rados.Error):
            failed.append(name)
        else:
            assert found == data, f"{name} has wrong bytes"
    return failed


def verify(pool, objects):
    failed = unreadable_objects(pool, objects)
    assert not failed, f"these cannot be read: {failed}"


def store(*words):
    """Runs `kermes store`, which has to end."""
    command = [KERMES, "store", *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=PATIENCE)


class Rig(Cluster):
    """A `with` block of this is the whole script: the process ends with it.

    With `has_spare` there is one more OSD, which is out until `drain` needs it.
    """

    def __init__(self, osds=1, size="256MiB", cores=1, has_spare=False):
        if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
            skip("it needs root and /dev/fuse")
        layout = ["--osds", osds + has_spare, "--osd-size", size, "--cores-per-osd", cores, "--pool", "unused:1:1"]
        super().__init__("rig", "--port", PORT, "--web-port", PORT + 90, *layout)
        self.spare = osds if has_spare else None
        self.osds = range(osds + has_spare)
        self.drives = {}
        self.command_lines = {}
        os.environ["CEPH_CONF"] = self.conf
        sys.stdout.reconfigure(line_buffering=True)

    def __enter__(self):
        super().__enter__()
        self.command_lines = {osd: self.command_line(f"osd.{osd}") for osd in self.osds}
        self.command("balancer off")
        self.configure("mon_allow_pool_delete", "true", "mon")
        self.command("osd pool delete", pool="unused", pool2="unused", yes_i_really_really_mean_it=True)
        if self.spare is not None:
            self.command("osd out", ids=[str(self.spare)])
        return self

    def __exit__(self, kind, error, trace):
        code = 1
        try:
            if error is None:
                self.check()
                self.check_no_panic()
                code = 0
            else:
                traceback.print_exception(kind, error, trace)
                print(ends("status", self.describe))
        except AssertionError:
            traceback.print_exc()
        finally:
            for osd in self.osds if code else []:
                print(f"osd.{osd}:", *self.log(osd).splitlines()[-12:], sep="\n  ")
            subprocess.run([KERMES, "dev", "down", "--dir", self.directory], check=False, capture_output=True)
            for drive in self.drives.values():
                drive.remove()
            # librados would wait at its shutdown for the requests that a stalled OSD never answers.
            os._exit(code)

    def describe(self):
        return f"{self.states()} {json.dumps(self.command('health', detail='detail')['checks'])}"

    def check_no_panic(self):
        for osd in self.osds:
            assert "panicked" not in self.log(osd), f"osd.{osd} has panicked"

    def configure(self, name, value, who="osd"):
        self.command("config set", who=who, name=name, value=str(value))

    def set_pool(self, pool, name, value):
        self.command("osd pool set", pool=pool, var=name, val=str(value))

    def pool(self, name, pgs=1, size=1, **kind):
        self.configure("osd_pool_default_size", size, "global")
        self.command("osd pool create", pool=name, pg_num=pgs, **kind)
        self.client.wait_for_latest_osdmap()
        until(f"{name} has its PGs", lambda: len(self.pgs(name)) == pgs)
        self.await_clean()
        return self.client.open_ioctx(name)

    def coded_pool(self, name, pgs=1):
        """A 2+1 pool that takes overwrites."""
        self.command("osd erasure-code-profile set", name=name, profile=["k=2", "m=1", "crush-failure-domain=osd"])
        pool = self.pool(name, pgs, pool_type="erasure", erasure_code_profile=name)
        self.set_pool(name, "allow_ec_overwrites", "true")
        self.client.wait_for_latest_osdmap()
        return pool

    def pgs(self, pool):
        return self.command("pg ls-by-pool", poolstr=pool).get("pg_stats", [])

    def place(self, pool, name):
        return self.command("osd map", pool=pool.name, object=name)

    def order(self, what, pool):
        """Orders a scrub or a repair of all PGs of a pool."""
        for pg in self.pgs(pool.name):
            self.client.mon_command(json.dumps({"prefix": f"pg {what}", "pgid": pg["pgid"]}), b"")

    def scrub(self, what, pool):
        """Does the same, and waits until each PG has been read."""

        def stamps():
            return {(pg["pgid"], pg["last_deep_scrub_stamp"]) for pg in self.pgs(pool.name)}

        before = stamps()
        self.order(what, pool)
        until(f"each {what} has ended", lambda: not before & stamps())

    def await_states(self, what, test):
        """The monitor's states lag behind a change, so they have to hold for a while."""

        def holds():
            self.check()
            return all(test(state) for state in self.states())

        until(f"all PGs are {what}", lambda: holds() and not time.sleep(2) and holds())

    def await_clean(self):
        self.await_states("clean", lambda state: state == "active+clean")

    def await_active(self):
        self.await_states("active", lambda state: state.startswith("active"))

    def device(self, osd=0):
        return self.directory / f"osd.{osd}/block"

    def drive(self, osd=0, seed=0):
        """Puts the store of a stopped OSD on a drive that can fail."""
        self.drives[osd] = Drive(self.device(osd), seed)
        return self.drives[osd]

    def log(self, osd=0):
        return (self.directory / f"log/osd.{osd}.log").read_text(errors="replace")

    def counters(self, osd=0):
        parts = json.loads(run(KERMES, "daemon", f"osd.{osd}", "perf", "dump")).values()
        return next(part for part in parts if "checkpoints" in part)

    def has_exited(self, osd=0):
        """Whether the OSD has no process. Calling this accepts its exit."""
        pid_file = self.directory / f"pids/osd.{osd}.pid"
        if pid_file.exists() and not is_running(int(pid_file.read_text())):
            pid_file.unlink()
        return not pid_file.exists()

    def stop_osd(self, osd=0, number=signal.SIGTERM):
        self.kill(f"osd.{osd}", number)

    def cut_power(self, osd):
        """Cuts the power of the OSD's drive and kills the OSD, unless it has exited for that. The power then returns."""
        pid = self.pid(f"osd.{osd}")
        (self.directory / f"pids/osd.{osd}.pid").unlink()
        self.drives[osd].tell(power=False)
        if is_running(pid):
            os.kill(pid, signal.SIGKILL)
        until(f"osd.{osd} has ended", lambda: not is_running(pid) and is_unused(self.device(osd)))
        self.drives[osd].tell(power=True)

    def try_start(self, osd=0):
        """Starts an OSD, and returns whether it has come up. Otherwise it has exited."""
        until(f"the device of osd.{osd} is free", lambda: is_unused(self.device(osd)))
        before = len(self.log(osd))

        def is_up():
            return " is up at epoch" in self.log(osd)[before:]

        self.start(f"osd.{osd}", self.command_lines[osd])
        until(f"the mount of osd.{osd} ends", lambda: is_up() or self.has_exited(osd))
        return is_up()

    def start_osd(self, osd=0):
        assert self.try_start(osd), f"osd.{osd} does not start"

    def lose(self, *osds):
        """Kills OSDs, and declares them lost."""
        for osd in osds:
            self.stop_osd(osd, signal.SIGKILL)
        for osd in osds:
            until(f"osd.{osd} is down", lambda osd=osd: not self.is_up(osd))
            self.command("osd out", ids=[str(osd)])
            self.command("osd lost", id=osd, yes_i_really_mean_it=True)

    def holder(self, osds, block):
        """Returns the first of these OSDs that has the block on its device."""
        return next(osd for osd in osds if _store.offsets_of(self.device(osd), block))

    def spoil(self, osd, block):
        """Restarts an OSD with one wrong bit wherever its device has this block."""
        self.stop_osd(osd)
        offsets = _store.offsets_of(self.device(osd), block)
        assert offsets
        for offset in offsets:
            _store.flip_bit(self.device(osd), offset + 100)
        self.start_osd(osd)

    def pass_checkpoints(self, pool, osd=0):
        """Overwrites a scratch object until a mount replays nothing that was written before."""
        wanted = self.counters(osd)["checkpoints"] + 2
        while self.counters(osd)["checkpoints"] < wanted:
            write_all(pool, [("scratch", 0, os.urandom(MIB))] * 4)

    def damaged_osds(self):
        """The OSDs that health names for lost metadata."""
        check = self.command("health", detail="detail")["checks"].get("OSD_METADATA_DAMAGED", {})
        return {int(osd) for osd in re.findall(r"osd\.(\d+)", json.dumps(check))}

    def await_damage(self, osd=0):
        until(f"osd.{osd} logs its lost page", lambda: "metadata page" in self.log(osd))
        until(f"health names osd.{osd}", lambda: osd in self.damaged_osds())

    def drain(self, osd=0):
        """Gives an OSD's PGs to the spare, and waits until all are clean."""
        self.command("osd in", ids=[str(self.spare)])
        self.command("osd out", ids=[str(osd)])
        self.await_states("moved", lambda state: state.startswith("active+clean") and "remapped" not in state)
        for pg in self.command("pg ls")["pg_stats"]:
            if "inconsistent" in pg["state"]:
                self.command("pg repair", pgid=pg["pgid"])
        self.await_clean()


def is_unused(device):
    """The kernel closes the files of an io_uring some time after its process has ended."""
    return subprocess.run(["flock", "--nonblock", device, "true"], check=False).returncode == 0


def fill_coded_pool(rig, size_of=lambda _: MIB):
    """Returns a 2+1 pool, a pool of scratch objects, and the contents of the first. osd.0 has checkpointed all of it."""
    pool = rig.coded_pool("coded", 4)
    scratch = rig.pool("scratch", 1, 3)
    objects = {f"o{n}": os.urandom(size_of(n)) for n in range(48)}
    for name, data in objects.items():
        pool.write_full(name, data)
    rig.pass_checkpoints(scratch)
    return pool, scratch, objects


def lose_leaf(rig, osd=0):
    """Stops an OSD, and flips one bit in both copies of a leaf that maps the blocks of objects."""
    rig.stop_osd(osd)
    leaves = _store.address_leaves(rig.device(osd))
    _store.damage_leaf(rig.device(osd), leaves[len(leaves) // 3])
