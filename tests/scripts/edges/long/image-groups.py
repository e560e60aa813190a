"""`kermes rbd group` shares its groups with Ceph's `rbd`, and their snapshots show one moment of a running guest."""
import errno
import json
import os
import sys
import threading
from pathlib import Path

import rbd
from harness import run

sys.path.append(str(Path(__file__).parent.parent / "images"))
from _clients import Nbd, Refused, connect, kermes

CEPH = [f"{os.environ['CEPH_20']}/bin/rbd"] if "CEPH_20" in os.environ else []
DISKS = ("log", "data")
io = connect().open_ioctx("rbd")


def refused(code, *words):
    try:
        kermes(*words)
    except Refused as refusal:
        assert refusal.errno == code, refusal
    else:
        raise AssertionError(f"{words} has succeeded")


def listed(*words):
    return json.loads(kermes(*words, "--format=json"))


def number(name, snapshot=None):
    with rbd.Image(io, name, read_only=True) as image:
        if snapshot is not None:
            image.set_snap_by_id(snapshot)
        return int(image.read(0, 512))


def parts(name):
    return [row["id"] for row in listed("snap", "ls", "--all", name)]


def take_beside_guest(group, disks, count):
    """The guest writes each number to the first disk and then to the second."""
    is_over, has_begun = threading.Event(), threading.Event()

    def write():
        for value in range(1, 10**9):
            for disk in disks:
                disk.write(b"%512d" % value, 0)
            has_begun.set()
            if is_over.is_set():
                return

    guest = threading.Thread(target=write, daemon=True)
    guest.start()
    assert has_begun.wait(120)
    for index in range(count):
        kermes("group", "snap", "create", f"{group}@s{index}")
    assert guest.is_alive()
    is_over.set()
    guest.join()


for group, features, guest in ("nbd", 61, Nbd), ("unlocked", 1, Nbd), ("librbd", 61, lambda name: rbd.Image(io, name)):
    names = [f"{group}-{disk}" for disk in DISKS]
    kermes("group", "create", group)
    for name in names:
        rbd.RBD().create(io, name, 1 << 20, features=features)
        kermes("group", "image", "add", group, name)
    with guest(names[0]) as log, guest(names[1]) as data:
        take_beside_guest(group, (log, data), 5)
        refused(errno.EBUSY, "group", "snap", "rollback", f"{group}@s0")
        kermes("group", "snap", "rm", f"{group}@s4")
    logs, datas = ([number(name, part) for part in parts(name)] for name in names)
    assert len(logs) == 4 and all(a - b in (0, 1) for a, b in zip(logs, datas)), (logs, datas)
    kermes("group", "snap", "rollback", f"{group}@s1")
    assert [number(name) for name in names] == [logs[1], datas[1]]

# Each program works on what the other has made.
for program in "rbd", *CEPH:
    def ceph(*words, program=program):
        return run(program, "group", *words)

    ceph("snap", "create", "librbd@theirs")
    kermes("group", "snap", "rename", "librbd@theirs", "renamed")
    ceph("snap", "rollback", "--no-progress", "librbd@s2")
    assert [number(name) for name in names] == [logs[2], datas[2]]
    kermes("group", "snap", "rollback", "librbd@renamed")
    assert [number(name) for name in names] == [logs[1], datas[1]]
    kermes("group", "snap", "rm", "librbd@renamed")
    kermes("group", "snap", "create", "librbd@ours")
    assert "ours" in ceph("snap", "ls", "librbd")
    ceph("snap", "rm", "librbd@ours")
    assert len(parts(names[0])) == 4
    for words in ("ls",), ("image", "ls", "librbd"):
        assert listed("group", *words) == json.loads(ceph(*words, "--format=json"))
assert [row["snapshot"] for row in listed("group", "snap", "ls", "librbd")] == ["s0", "s1", "s2", "s3"]

# Exports and clones have the snapshot's data.
kermes("group", "export", "librbd@s2", "raw")
refused(errno.EEXIST, "group", "export", "librbd@s2", "raw")
kermes("group", "export", "--diff", "librbd@s0", "s0")
kermes("group", "export", "--from-snap=s0", "librbd@s2", "s2")
refused(errno.EINVAL, "group", "export", "--from-snap=s3", "librbd@s2", "backwards")
assert not os.listdir("backwards")
for _ in range(2):
    assert listed("group", "clone", "librbd@s2", "copy")
refused(errno.EEXIST, "group", "clone", "librbd@s1", "copy")
refused(errno.EEXIST, "group", "clone", "librbd@s1", "nbd")
for name, expected in zip(names, (logs[2], datas[2])):
    kermes("create", "--size=1", f"{name}-restored")
    for step in "s0", "s2":
        kermes("import-diff", f"{step}/{name}.diff", f"{name}-restored")
    assert number(f"copy-{name}") == number(f"{name}-restored") == expected
    assert int(Path(f"raw/{name}.raw").read_bytes()[:512]) == expected

refused(errno.EEXIST, "group", "create", "nbd")
refused(errno.ENOENT, "group", "create", "rbd/absent/group")
refused(errno.EEXIST, "group", "rename", "nbd", "copy")
refused(errno.EEXIST, "group", "snap", "create", "nbd@s0")
refused(errno.EEXIST, "group", "image", "add", "nbd", names[0])
refused(errno.ENOENT, "group", "image", "rm", "nbd", names[0])
kermes("group", "image", "rm", "librbd", names[0])
refused(errno.EINVAL, "group", "snap", "rollback", "librbd@s0")

# A snapshot that fails on one image leaves nothing on the other.
kermes("snap", "limit", "set", "--limit=4", "nbd-data")
refused(errno.EDQUOT, "group", "snap", "create", "nbd@beyond")
assert len(parts("nbd-log")) == len(listed("group", "snap", "ls", "nbd")) == 4

# No image loses its part while the migration of one has yet to copy it.
for name in "nbd-log", "nbd-data":
    kermes("migration", "prepare", name)
    refused(errno.EBUSY, "group", "snap", "rm", "nbd@s0")
    assert {row["state"] for row in listed("group", "snap", "ls", "nbd")} == {"complete"}
    for step in "execute", "commit":
        kermes("migration", step, name)

# The clones outlive their group's snapshot, and nothing outlives them.
kermes("group", "rename", "librbd", "last")
for group in "last", "copy":
    kermes("group", "rm", group)
for name, expected in zip(names, (logs[2], datas[2])):
    assert number(f"copy-{name}") == expected
    kermes("rm", f"copy-{name}")
    kermes("rm", name)
assert listed("group", "ls") == ["nbd", "unlocked"]
