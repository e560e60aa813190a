"""PostgreSQL runs on a group of two disks through a migration and a night of scheduled snapshots.

Each snapshot that is kept restores to a sound database with all that was committed before its hour. The steps are
those of docs/backups.md. Needs root, PostgreSQL, nbdfuse, loop devices and libfaketime.
"""

import contextlib
import glob
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from _clock import Clock
from harness import KERMES, PATIENCE, Cluster, run, skip, until

POSTGRES = sorted(glob.glob("/usr/lib/postgresql/*/bin/pg_amcheck"))
if not (POSTGRES and shutil.which("nbdfuse") and os.access("/dev/loop-control", os.W_OK) and os.geteuid() == 0):
    skip("it needs root, PostgreSQL, nbdfuse and loop devices")
DIR = Path("night").absolute()
os.environ["CEPH_CONF"] = str(DIR / "ceph.conf")
DISKS = ("data", "wal")
HOURS = range(18, 31)
# The first snapshots of both days, and those of the last four hours.
KEPT = (18, 24, 27, 28, 29, 30)
# Each step of the migration of the disk `data`, by the hour after whose snapshot it runs.
MIGRATION = {20: ("prepare", "rbd/data", "other/data"), 26: ("execute", "other/data"), 28: ("commit", "other/data")}
# Each transaction of pgbench adds the same amount to all four tables.
BALANCES = """select (select sum(abalance) from pgbench_accounts), (select sum(tbalance) from pgbench_tellers),
    (select sum(bbalance) from pgbench_branches), (select coalesce(sum(delta), 0) from pgbench_history)"""


def kermes(*words):
    return run(KERMES, "rbd", "--no-progress", *words)


def postgres(program, *words):
    return run(Path(POSTGRES[-1]).with_name(program), *words, user="postgres", cwd="/")


def query(text):
    return postgres("psql", "--no-align", "--tuples-only", "--command", text).strip()


def transactions():
    return int(query("select count(*) from pgbench_history"))


@contextlib.contextmanager
def process(*command, **options):
    child = subprocess.Popen([str(word) for word in command], stdout=subprocess.DEVNULL, **options)
    try:
        yield child
    finally:
        child.terminate()
        child.wait(PATIENCE)


@contextlib.contextmanager
def mounted(image, disk, is_new):
    """Mounts an image through NBD, FUSE and a loop device, which needs no module for block devices."""
    socket, fuse, mount = (root / f"{disk}{suffix}" for suffix in (".sock", ".fuse", ""))
    for directory in fuse, mount:
        directory.mkdir(exist_ok=True)
    socket.unlink(missing_ok=True)
    with contextlib.ExitStack() as stack:
        stack.enter_context(process(KERMES, "rbd", "serve", image, "--nbd", socket, "--threads=1", "--busy-poll-us=0"))
        until(f"{image} is served", socket.exists)
        stack.enter_context(process("nbdfuse", "--connections=1", fuse / "disk", "--unix", socket))
        until(f"{image} is a file", (fuse / "disk").exists)
        stack.callback(run, "umount", "--lazy", fuse)
        if is_new:
            run("mkfs.ext4", "-q", "-E", "nodiscard,assume_storage_prezeroed=1", fuse / "disk")
        run("mount", "-o", "loop", fuse / "disk", mount)
        stack.callback(run, "umount", mount)
        shutil.chown(mount, "postgres")
        yield


@contextlib.contextmanager
def database(prefix, is_new=False):
    data = root / "data/pg"
    with contextlib.ExitStack() as stack:
        for disk in DISKS:
            stack.enter_context(mounted(prefix + disk, disk, is_new))
        if is_new:
            postgres("initdb", "--data-checksums", "--wal-segsize=1", "--waldir", root / "wal/pg", data)
        (data / "postmaster.pid").unlink(missing_ok=True)
        # Frequent checkpoints make each disk depend on the other.
        settings = f"-c listen_addresses= -k {root} -c min_wal_size=2MB -c max_wal_size=8MB -c shared_buffers=2MB"
        postgres("pg_ctl", "start", "-D", data, "-t", PATIENCE, "-l", root / "log", "-o", settings)
        stack.callback(postgres, "pg_ctl", "stop", "-D", data, "-m", "immediate")
        yield


def check(prefix, committed):
    with database(prefix):
        postgres("pg_amcheck", "--install-missing", "--heapallindexed", "--parent-check", "postgres")
        assert len(set(query(BALANCES).split("|"))) == 1
        found = transactions()
        assert found >= committed, (prefix, found, committed)
        print(f"{prefix}: sound, with {found} transactions, of which {committed} were committed before its hour")


def snapshots():
    rows = json.loads(kermes("group", "snap", "ls", "db", "--format=json"))
    return [row["snapshot"] for row in rows if row["state"] == "complete"]


def run_night():
    """Returns the number of transactions that were committed before each hour."""
    committed = {}
    pgbench = Path(POSTGRES[-1]).with_name("pgbench")
    with database("", is_new=True):
        postgres("pgbench", "--initialize")
        with process(pgbench, "--no-vacuum", "--client=2", "--time=86400", user="postgres", cwd="/") as load:
            for hour in HOURS:
                until("the load goes on", lambda: transactions() > max(committed.values(), default=0) + 50)
                committed[hour] = transactions()
                clock.set(hour)
                if hour == HOURS[0]:
                    kermes("group", "snap", "schedule", "add", "db", "--every=1d", "--keep=7")
                    kermes("group", "snap", "schedule", "add", "db", "--every=1h", "--keep=4")
                until(f"hour {hour} has a snapshot", lambda hour=hour: clock.stem(hour) in " ".join(snapshots()))
                if hour in MIGRATION:
                    kermes("migration", *MIGRATION[hour])
                assert load.poll() is None, "the load has failed"
    return committed


options = ("--port", os.environ["PORT"], "--osds", 1, "--osd-size", "4GiB", "--pool", "rbd:1:4", "--pool", "other:1:4")
# The user postgres has to reach it.
with Cluster(DIR, *options) as cluster, tempfile.TemporaryDirectory(dir="/tmp") as directory:
    root, clock = Path(directory), Clock(cluster)
    shutil.chown(root, "postgres")
    os.environ["PGHOST"] = directory
    # The schedule is added in the first hour of the night.
    clock.set(HOURS[0])
    for pool in "rbd", "other":
        kermes("pool", "init", pool)
    kermes("group", "create", "db")
    for disk in DISKS:
        kermes("create", "--size=256M", "--object-size=256K", disk)
        kermes("group", "image", "add", "db", disk)

    committed = run_night()
    stems = [clock.stem(hour) for hour in KEPT]
    until(f"only {stems} are kept", lambda: [name[: len(stems[0])] for name in snapshots()] == stems)
    kept = snapshots()
    for hour, snapshot in zip(KEPT, kept):
        kermes("group", "clone", f"db@{snapshot}", f"hour{hour}")
        check(f"hour{hour}-", committed[hour])

    # A chain of files leads from before the migration to after it.
    kermes("group", "export", "--diff", f"db@{kept[0]}", "evening")
    kermes("group", "export", "--from-snap", kept[0], f"db@{kept[-1]}", "morning")
    for disk in DISKS:
        files = [f"{directory}/{disk}.diff" for directory in ("evening", "morning")]
        kermes("check-diff", *files)
        kermes("create", "--size=1", f"files-{disk}")
        for file in files:
            kermes("import-diff", file, f"files-{disk}")
    check("files-", committed[KEPT[-1]])
