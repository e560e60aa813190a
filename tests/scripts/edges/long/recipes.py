"""Runs the recipes of the manual's pages about disasters from their own text, on one cluster with a past.

Every object and snapshot is checked after each disaster. A block of commands that is neither run nor in `ELSEWHERE` fails the test.
"""

import os
import re
import shlex
import shutil
import signal
from pathlib import Path

from harness import KERMES, Cluster, run, until

DOCS = Path(__file__).resolve().parents[4] / "docs"
PAGES = ["monitors", "rescue", "troubleshooting"]
# Blocks that need a special state of a store, by the script that makes it.
ELSEWHERE = {
    ("rescue", "PGs in the wrong shard", 0): "drives/move-osd-with-split-pools.py",
    ("troubleshooting", "Reads fail with EIO", 1): "edges/long/quarantined-block.py",
}
# These need systemd or a terminal.
NOT_RUN = ("journalctl ", "rbd perf image iotop")

LAYOUT = ["--mons", 3, "--osds", 4, "--osd-size", "256MiB", "--pool", "first:4:2", "--pool", "second:4:2"]
cluster = Cluster("cluster", "--port", os.environ["PORT"], *LAYOUT)
DIR = cluster.directory
os.environ["CEPH_CONF"] = cluster.conf
Path("bin").mkdir()
Path("bin/kermes").symlink_to(KERMES)
os.environ["PATH"] = f"{Path('bin').absolute()}:{os.environ['PATH']}"


def read_blocks():
    """Returns each block of commands by its page, its heading and its number under that heading."""
    blocks = {}
    for page in PAGES:
        for section in re.split(r"^#+ ", (DOCS / f"{page}.md").read_text(), flags=re.MULTILINE):
            for number, block in enumerate(section.split("```\n")[1::2]):
                blocks[page, section.partition("\n")[0], number] = block
    return blocks


BLOCKS = read_blocks()
left = set(BLOCKS) - set(ELSEWHERE)
# What the manual's examples stand for in this cluster.
examples = {
    "/var/lib/kermes": str(DIR),
    "/etc/ceph/ceph.conf": cluster.conf,
    "/dev/nvme0n1": f"{DIR}/osd.0/block",
    "/dev/nvme1n1": "new",
    "3.1f": "1.1",
}


def start_monitor(name):
    cluster.start(f"mon.{name}", [KERMES, "mon", "--name", name, "--data", DIR / f"mon.{name}", "--conf", cluster.conf])


def follow(page, heading, number=0):
    """Runs a block. A line that starts a monitor is the last of its block, and becomes a daemon of the cluster."""
    left.discard((page, heading, number))
    text = BLOCKS[page, heading, number]
    for example, real in examples.items():
        text = text.replace(example, real)
    assert not re.search(r"/dev/nvme|/etc/ceph|/var/lib/kermes|10\.0\.0\.", text), text
    lines = [line for line in text.splitlines() if not line.startswith(NOT_RUN)]
    daemon = re.match(r"(?:kermes mon --name |systemctl start kermes-mon@)(\w+)", lines[-1])
    last = lines.pop() if daemon else ""
    print(f"{page}.md: {heading}", flush=True)
    output = run("bash", "-e", "-c", "\n".join(lines), timeout=600)
    if last.startswith("kermes"):
        cluster.start(f"mon.{daemon[1]}", shlex.split(last))
    elif daemon:
        start_monitor(daemon[1])
    return output


def reconnect():
    cluster.client.shutdown()
    cluster.client = cluster.connect(rados_osd_op_timeout="300", rados_mon_op_timeout="300")


# The contents of each object, by its pool, its snapshot and its name.
expected = {}


def write_and_snapshot(name):
    for pool in "first", "second":
        with cluster.client.open_ioctx(pool) as io:
            head = expected.setdefault((pool, None), {})
            for key in [f"{name}-{n}" for n in range(10)] + ["overwritten"]:
                head[key] = os.urandom(5000)
                io.write_full(key, head[key])
            io.create_snap(name)
            # A map that no OSD has received is lost with its monitor. This request waits for the map.
            io.stat("overwritten")
            expected[pool, name] = dict(head)


def check_data(name):
    """Reads everything, and adds to the past."""
    for (pool, snapshot), objects in expected.items():
        with cluster.client.open_ioctx(pool) as io:
            if snapshot:
                io.set_read(io.lookup_snap(snapshot).snap_id)
            else:
                assert {found.key for found in io.list_objects()} == set(objects), pool
            assert {key: io.read(key) for key in objects} == objects, (pool, snapshot)
    write_and_snapshot(name)


def await_quorum(count):
    until(f"{count} monitors are in quorum", lambda: len(cluster.command("quorum_status")["quorum"]) == count)


def await_clean():
    until("all PGs are clean", lambda: cluster.states() == {"active+clean"})


def give_up_the_lost_site():
    reconnect()

    def waits_for_two():
        check = cluster.command("health")["checks"].get("MON_CATCHING_UP")
        return check and check["summary"]["count"] == 2

    until("the monitor waits only for the lost OSDs", waits_for_two)
    follow("monitors", "Catching up with the OSDs")


def make_a_past():
    for pool in "first", "second":
        cluster.command("osd pool set", pool=pool, var="min_size", val="2")
    write_and_snapshot("early")
    cluster.command("osd pool set", pool="first", var="pg_num", val="4")
    cluster.stop("osd.3")
    write_and_snapshot("degraded")
    cluster.up()


def troubleshoot():
    for heading in "Troubleshooting", "I/O hangs", "I/O is slow", "PGs do not become clean", "Reads fail with EIO":
        follow("troubleshooting", heading)
    check_data("inspected")


def replace_a_monitor():
    cluster.stop("mon.b")
    cluster.command("mon rm", name="b")
    shutil.rmtree(DIR / "mon.b")
    follow("monitors", "Add a monitor")
    await_quorum(3)
    cluster.kill("mon.b")
    (DIR / "mon.b/store.redb").write_bytes(b"damaged")
    follow("monitors", "Replace a lost or damaged store")
    start_monitor("b")
    await_quorum(3)
    check_data("replaced")


def new_device():
    Path("new").unlink(missing_ok=True)
    run("truncate", "--size=256M", "new")


def rescue_an_osd():
    os.environ["UUID"] = cluster.command("osd dump")["osds"][0]["uuid"]
    command = cluster.stop("osd.0")
    follow("rescue", "Find out what is damaged")
    new_device()
    follow("rescue", "Move a PG to another device")
    old, new = (run(KERMES, "store", "list", "--device", path, "--pg", "1.1") for path in (DIR / "osd.0/block", "new"))
    assert "early-" in old and old == new, (old, new)
    new_device()
    Path("1.1.export").unlink()
    follow("rescue", "Move a whole OSD")
    Path("new").rename(DIR / "osd.0/block")
    cluster.start("osd.0", command)
    until("osd.0 is up", lambda: cluster.is_up(0))
    await_clean()
    check_data("rescued")


def lose_the_site_with_most_monitors():
    # The site fails in stages. The last map begins intervals that cannot peer, and nothing marks osd.3 down.
    os.kill(cluster.pid("osd.3"), signal.SIGSTOP)
    cluster.kill("osd.2")
    until("osd.2 is down", lambda: not cluster.is_up(2), pause=0.1)
    for name in "mon.b", "mon.c", "osd.3":
        cluster.kill(name)
    cluster.stop("mon.a")
    follow("monitors", "Recover from the permanent loss of a majority")
    give_up_the_lost_site()
    check_data("alone")


def restore_a_backup():
    cluster.stop("mon.a")
    shutil.copytree(DIR / "mon.a", "backup")
    start_monitor("a")
    check_data("missed")
    cluster.kill("mon.a")
    shutil.copytree("backup", DIR / "mon.a", dirs_exist_ok=True)
    start_monitor("a")
    give_up_the_lost_site()
    check_data("restored")
    follow("monitors", "Catching up with the OSDs", 1)


def lose_all_monitors():
    commands = {name: cluster.stop(name) for name in ("osd.0", "osd.1")}
    cluster.kill("mon.a")
    shutil.rmtree(DIR / "mon.a")
    examples["/dev/nvme1n1"] = f"{DIR}/osd.1/block"
    follow("monitors", "Recover from the loss of all monitors")
    for name, command in commands.items():
        cluster.start(name, command)
    reconnect()
    check_data("rebuilt")


with cluster:
    reconnect()
    addresses = [mon["public_addrs"]["addrvec"][0]["addr"] for mon in cluster.command("mon dump")["mons"]]
    examples["10.0.0.1:3300"], examples["10.0.0.2:3300"], _ = addresses
    examples["/etc/ceph/ceph.client.admin.keyring"] = cluster.client.conf_get("keyring")
    make_a_past()
    troubleshoot()
    replace_a_monitor()
    rescue_an_osd()
    lose_the_site_with_most_monitors()
    restore_a_backup()
    lose_all_monitors()
assert not left, left
