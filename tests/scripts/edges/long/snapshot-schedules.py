"""Schedules keep what they should through renames, changes of leader and jumps of the clock. Needs libfaketime."""

import json
import os
import subprocess
from pathlib import Path

from _clock import Clock
from harness import KERMES, Cluster, ceph, run, until

DIR = Path("schedules").absolute()
os.environ["CEPH_CONF"] = str(DIR / "ceph.conf")


def kermes(*words):
    return run(KERMES, "rbd", "--no-progress", *words)


def snapshots(name):
    if name.startswith("vm"):
        rows = json.loads(kermes("group", "snap", "ls", name, "--format=json"))
        return [row["snapshot"] for row in rows if row["state"] == "complete"]
    return [row["name"] for row in json.loads(kermes("snap", "ls", name, "--format=json"))]


def expect(name, *entries):
    """Waits until an image or a group has exactly these snapshots: hours of the schedule, and names."""
    stems = [clock.stem(entry) if isinstance(entry, int) else entry for entry in entries]

    def has_them():
        found = snapshots(name)
        return len(found) == len(stems) and all(map(str.startswith, found, stems))

    until(f"{name} has {stems}", has_them)


def lateness():
    check = ceph("health", "detail")["checks"].get("RBD_SNAPSHOT_SCHEDULE_LATE", {})
    return " ".join(line["message"] for line in check.get("detail", []))


def as_tenant(*words):
    command = ["ceph", "--id=tenant", "--keyring=tenant.keyring", "rbd", *words]
    return subprocess.run(command, capture_output=True, check=False).returncode


options = ("--mons", 3, "--osds", 1, "--osd-size", "1GiB", "--pool", "rbd:1:4", "--pool", "other:1:1")
with Cluster(DIR, "--port", os.environ["PORT"], *options) as cluster:
    clock = Clock(cluster)
    run("ceph", "osd", "set-require-min-compat-client", "mimic")
    for pool in "rbd", "other":
        kermes("pool", "init", pool)
        kermes("namespace", "create", f"{pool}/a")
    for name in "plain", "own", "held", "rbd/a/disk", "other/log", "other/data":
        kermes("create", "--size=1", name)
    kermes("group", "create", "vm")
    for name in "other/log", "other/data":
        kermes("group", "image", "add", "vm", name)
    # It has the name of the schedule's first snapshot, as after an `import-diff`.
    kermes("snap", "create", f"plain@{clock.stem(0)}00Z")
    users = f"{clock.stem(0)}00Z"
    clock.set(0)
    kermes("snap", "schedule", "add", "own", "--every=1h", "--keep=3")
    kermes("snap", "schedule", "add", "own", "--every=1d", "--keep=2")
    kermes("snap", "schedule", "add", "rbd/", "--every=1h", "--keep=1")
    kermes("group", "snap", "schedule", "add", "vm", "--every=1h", "--keep=2")
    expect("plain", users, 0)
    for name in "own", "held", "rbd/a/disk", "vm":
        expect(name, 0)

    # What is cloned or protected stays until that ends.
    kermes("clone", f"held@{snapshots('held')[0]}", "other/clone")
    kermes("group", "clone", f"vm@{snapshots('vm')[0]}", "other/copy")
    clock.set(1)
    expect("held", 0, 1)
    kermes("snap", "protect", f"held@{snapshots('held')[1]}")
    expect("vm", 0, 1)
    expect("own", 0, 1)
    kermes("mv", "own", "renamed")
    kermes("group", "rename", "vm", "vm2")
    clock.set(2)
    expect("held", 0, 1, 2)
    expect("vm2", 0, 1, 2)
    expect("renamed", 0, 1, 2)
    kermes("snap", "unprotect", f"held@{snapshots('held')[1]}")
    kermes("group", "rm", "other/copy")
    for name in "clone", "copy-log", "copy-data":
        kermes("rm", f"other/{name}")

    # The hour begins while no monitor leads.
    leader = "mon." + ceph("quorum_status")["quorum_leader_name"]
    command = cluster.kill(leader)
    clock.set(3)
    expect("held", 3)
    expect("vm2", 2, 3)
    expect("renamed", 0, 1, 2, 3)
    clock.start(leader, command)

    for hour, kept in (4, (0, 2, 3, 4)), (9000, (0, 3, 4, 9000)), (5, (4, 9000, 5)), (3, (9000, 5, 3)):
        clock.set(hour)
        expect("renamed", *kept)
        expect("plain", users, hour)
    assert not lateness()

    # A tenant schedules only its namespace, and reaches no other pool through an image or a group.
    caps = "profile rbd pool=rbd namespace=a"
    run("ceph", "auth", "get-or-create", "client.tenant", "mon", "profile rbd", "osd", caps, "mgr", caps, "-o", "tenant.keyring")
    for level in "rbd/", "rbd/plain", "rbd/b/", "other/a/":
        assert as_tenant("snap", "schedule", "add", level, "1m", "1") == 13, level
        assert as_tenant("snap", "schedule", "remove", level) == 13, level
    assert as_tenant("group", "snap", "schedule", "add", "rbd/vm2", "1m", "1") == 13
    kermes("create", "--size=1", "--data-pool=other", "rbd/a/elsewhere")
    kermes("create", "--size=1", "other/a/foreign")
    kermes("group", "create", "rbd/a/mixed")
    kermes("group", "image", "add", "rbd/a/mixed", "other/a/foreign")
    assert as_tenant("snap", "schedule", "add", "rbd/a/elsewhere", "1m", "1") == 0
    assert as_tenant("group", "snap", "schedule", "add", "rbd/a/mixed", "1m", "1") == 0
    assert as_tenant("snap", "schedule", "add", "rbd/a/absent", "1m", "1") == 0
    late = until("three are late", lambda: (text := lateness()).count(" late") == 3 and text)
    assert late.count("not permitted") == 2 and "the image does not exist" in late, late
    for name in "rbd/a/elsewhere", "other/a/foreign":
        assert not json.loads(kermes("snap", "ls", "--all", name, "--format=json"))
    assert sum(row["late"] for row in json.loads(kermes("snap", "schedule", "ls", "--format=json"))) == 3
    for name in "elsewhere", "absent":
        kermes("snap", "schedule", "rm", f"rbd/a/{name}")
    kermes("group", "snap", "schedule", "rm", "rbd/a/mixed")
    until("none is late", lambda: not lateness())
