"""Disks follow their images through a migration, with librbd or Kermes at each step, or the step is refused."""

import contextlib
import itertools
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import rbd
from harness import Cluster, ceph, run, until

sys.path.append(str(Path(__file__).parent.parent / "images"))
from _clients import Nbd, Refused, Server, command, kermes
from _machine import READ, REQUESTS, WRITE, Machine
from _nvme import Disk, Target
from _state import RBD, check_object_map

MIB, SIZE = 1 << 20, 16 << 20
EACCES, EBUSY, EOPNOTSUPP = 13, 16, 95
cluster = Cluster()
cluster.command("osd pool create", pool="fast", pg_num=4)
ceph("osd", "erasure-code-profile", "set", "coded", "k=2", "m=1", "crush-failure-domain=osd")
cluster.command("osd pool create", pool="coded", pg_num=4, pool_type="erasure", erasure_code_profile="coded")
cluster.command("osd pool set", pool="coded", var="allow_ec_overwrites", val="true")
run("rbd", "pool", "init", "fast")
pools = {name: cluster.client.open_ioctx(name) for name in ("rbd", "fast")}
pick = random.Random(1)


def ours(*words):
    kermes("migration", *words)


def theirs(step, *words):
    run("rbd", "migration", step, *["--no-progress"] * (step != "prepare"), *["--force"] * (step == "commit"), *words)


def refusal(errno, *words):
    try:
        kermes(*words)
    except Refused as error:
        assert error.errno == errno, (words, error)
        return error.message
    raise AssertionError(f"{words} was not refused")


def edit(disk, model, start=0, end=SIZE):
    offset = pick.randrange(start, end - 8192) // 512 * 512
    data = os.urandom(pick.choice([512, 4096, 8192]))
    disk.write(data, offset)
    model[offset : offset + len(data)] = data


def create(name):
    """Returns the bytes of each snapshot and of the head. The image is a clone, and has one."""
    model, states = bytearray(SIZE), {}
    run("rbd", "create", "--size=16M", "--object-size=1M", f"{name}-base")
    for image_name, snapshots, child in (f"{name}-base", ["s0"], name), (name, ["s1", "s2", "s3"], f"{name}-top"):
        with rbd.Image(pools["rbd"], image_name) as image:
            for snapshot in snapshots:
                for _ in range(6):
                    edit(image, model, end=12 * MIB)
                hole = pick.randrange(12) * MIB
                image.write_zeroes(hole, MIB)
                model[hole : hole + MIB] = bytes(MIB)
                image.create_snap(snapshot)
                states[snapshot] = bytes(model)
            image.protect_snap(snapshots[0])
            edit(image, model if image_name == name else bytearray(SIZE))
        run("rbd", "clone", f"{image_name}@{snapshots[0]}", child)
    del states["s0"]
    return states | {None: model}


def check(pool, name, states):
    """Both clients read every state and the clone, and the object maps list all objects."""
    for snapshot, data in states.items():
        assert kermes("export", f"{pool}/{name}" + (f"@{snapshot}" if snapshot else ""), "-") == data, (name, snapshot)
        with rbd.Image(pools[pool], name, snapshot, read_only=True) as image:
            assert image.read(0, SIZE) == data, (name, snapshot)
            check_object_map(cluster.client, pools[pool], image, snapshot and image.snap_get_id(snapshot))
    with rbd.Image(pools["rbd"], f"{name}-top", read_only=True) as image:
        assert image.read(0, SIZE) == kermes("export", f"{name}-top", "-") == states["s1"], name


def under_a_guest(name, *options):
    """Two connections, each on a thread of its own, write and check their halves through all steps."""
    states, longest, is_done = create(name), [0.0], threading.Event()
    model, failures = states[None], []

    def use(disk, start):
        try:
            while not is_done.is_set():
                began = time.monotonic()
                edit(disk, model, start, start + SIZE // 2)
                longest[0] = max(longest[0], time.monotonic() - began)
                offset = start + pick.randrange(SIZE // 2 - 65536)
                assert disk.read(offset, 65536) == model[offset : offset + 65536], (name, offset)
        except (AssertionError, Refused, OSError) as failure:
            failures.append(failure)

    with Nbd(name, "--threads=2") as guest, Nbd(name, "--read-only") as reader, Nbd(f"{name}@s2") as old:
        threads = [threading.Thread(target=use, args=it) for it in ((guest, 0), (guest.another(), SIZE // 2))]
        for thread in threads:
            thread.start()
        try:
            ours("prepare", *options, name, f"fast/{name}")
            time.sleep(0.5)
            print(f"{name}: the longest write around the preparation took {longest[0]:.2f} s", flush=True)
            status = json.loads(kermes("status", f"fast/{name}", "--format=json"))["migration"]
            assert status == json.loads(run("rbd", "status", f"fast/{name}", "--format=json"))["migration"], status
            theirs("execute", f"fast/{name}") if "--flatten" in options else ours("execute", f"fast/{name}")
            ours("commit", f"fast/{name}")
            time.sleep(0.5)
        finally:
            is_done.set()
            for thread in threads:
                thread.join()
        assert not failures, failures
        assert reader.read(0, SIZE) == model and old.read(0, SIZE) == states["s2"]
    check("fast", name, states)


def in_turns(number, prepare, execute, ending, program):
    """Each client changes the target between the steps of any program."""
    name = f"turns{number}"
    states = create(name)
    size = pick.choice(["256K", "1M", "4M"])
    # librbd would keep the source's stripe unit.
    prepare("prepare", f"--object-size={size}", f"--stripe-unit={size}", "--stripe-count=1", name, f"fast/{name}")
    for step in [lambda: None, *[lambda: execute("execute", f"fast/{name}")] * bool(execute)]:
        step()
        for open_disk in lambda: Nbd(f"fast/{name}"), lambda: rbd.Image(pools["fast"], name):
            with open_disk() as disk:
                edit(disk, states[None])
                hole = pick.randrange(4) * 4 * MIB
                disk.write_zeroes(hole, 4 * MIB)
                states[None][hole : hole + 4 * MIB] = bytes(4 * MIB)
        check("fast", name, states)
    if (ending, program) == ("abort", theirs):
        # It would bring back the data that was zeroed.
        assert subprocess.run(["rbd", "migration", "abort", f"fast/{name}"], capture_output=True, check=False).returncode == EBUSY
        program = ours
    program(ending, f"fast/{name}")
    check("fast" if ending == "commit" else "rbd", name, states)


def refusals():
    states = create("busy")
    words = ["migration", "prepare", "busy", "fast/busy"]
    with rbd.Image(pools["rbd"], "busy") as image:
        assert "that it can follow" in refusal(EBUSY, *words)
        edit(image, states[None])

    keyring = Path(os.environ["TMPDIR"], "tenant.keyring")
    keyring.write_text(run("ceph", "auth", "get-or-create", "client.tenant", "mon", "profile rbd", "osd", "profile rbd pool=rbd"))
    for served in "busy", "busy-top":
        with Nbd(served, "--id=tenant", f"--keyring={keyring}") as guest:
            assert "cannot use the target" in refusal(EACCES, *words)
            guest.read(0, 4096)

    kermes("create", "--size=1M", "--image-feature=layering", "unlocked")
    with Nbd("unlocked"):
        assert "exclusive-lock" in refusal(EBUSY, "migration", "prepare", "unlocked", "fast/unlocked")
    assert "already exists" in refusal(17, "migration", "prepare", "busy", "unlocked")

    kermes(*words)
    assert "execute" in refusal(EBUSY, "migration", "commit", "fast/busy")
    assert subprocess.run(["rbd", "snap", "rm", "--no-progress", "fast/busy@s3"], capture_output=True, check=False).returncode == EBUSY
    with Nbd("fast/busy") as guest:
        edit(guest, states[None])
        assert "have the image open" in refusal(EBUSY, "migration", "abort", "fast/busy")
    kermes("snap", "create", "fast/busy@later")
    assert "newer than the migration" in refusal(EBUSY, "migration", "abort", "fast/busy")
    check("fast", "busy", states | {"later": states[None]})

    for step in "commit", "execute":
        ceph("rbd", "task", "add", "migration", step, "fast/busy")
    until("both tasks have ended", lambda: not json.loads(run("ceph", "rbd", "task", "list")))
    assert "migration" not in json.loads(kermes("status", "fast/busy", "--format=json"))
    check("fast", "busy", states)


def features_that_only_librbd_has():
    """Our abort begins nothing that it cannot end, and our commit does not leave mirroring off."""
    for pool in pools:
        run("rbd", "mirror", "pool", "enable", pool, "image")
    for name in "journaled", "mirrored":
        run("rbd", "create", "--size=1M", "--image-feature=layering,exclusive-lock,journaling", name)
        if name == "mirrored":
            run("rbd", "mirror", "image", "enable", name, "journal")
        theirs("prepare", name, f"fast/{name}")
        refusal(EOPNOTSUPP, "migration", "abort", f"fast/{name}")
        theirs("execute", f"fast/{name}")
        if name == "mirrored":
            assert "mirrored" in refusal(EOPNOTSUPP, "migration", "commit", f"fast/{name}")
        theirs("commit", f"fast/{name}")
        mirroring = json.loads(run("rbd", "info", "--format=json", f"fast/{name}")).get("mirroring", {})
        assert (mirroring.get("state") == "enabled") == (name == "mirrored"), mirroring
        run("rbd", "rm", "--no-progress", f"fast/{name}")


def abort_of_a_tenant():
    """librbd would restore the source if its key does not open the target."""
    for name, steps, pool in ("split", ["abort"], "rbd"), ("healed", ["execute", "commit"], "fast"):
        states = create(name)
        ours("prepare", name, f"fast/{name}")
        with Nbd(f"fast/{name}") as guest:
            edit(guest, states[None])
        words = ["rbd", "--id=tenant", f"--keyring={os.environ['TMPDIR']}/tenant.keyring", "migration", "abort", name]
        assert subprocess.run(words, capture_output=True, check=False).returncode == EBUSY
        for step in steps:
            ours(step, f"fast/{name}")
        check(pool, name, states)
        assert (name in RBD.list(pools["rbd"])) == (pool == "rbd")


def deleted_pools():
    """The source is restored only by a forced abort, and one without a data pool can be committed."""
    ceph("config", "set", "mon", "mon_allow_pool_delete", "true")
    cluster.command("osd pool create", pool="doomed", pg_num=1)
    run("rbd", "pool", "init", "doomed")
    moves = {
        "early": ["--data-pool=doomed", "early", "fast/early"],
        "late": ["--data-pool=doomed", "late", "fast/late"],
        "headless": ["headless", "doomed/headless"],
        "retired": ["--data-pool=fast", "retired", "fast/retired"],
    }
    for name, words in moves.items():
        kermes("create", "--size=1G", *["--data-pool=doomed"] * (name == "retired"), name)
        with rbd.Image(pools["rbd"], name) as image:
            image.write(b"data", 0)
            image.create_snap("s")
        ours("prepare", *words)
        if name != "early":
            ours("execute", words[-1])
    ceph("osd", "pool", "rm", "doomed", "doomed", "--yes-i-really-really-mean-it")

    ours("commit", "fast/retired")
    assert "--force" in refusal(EBUSY, "migration", "commit", "headless")
    for name in "early", "late", "headless":
        assert "--force" in refusal(EBUSY, "migration", "abort", name)
        ours("abort", "--force", name)
    for name in moves:
        with rbd.Image(pools["fast" if name == "retired" else "rbd"], name) as image:
            assert image.read(0, 4) == b"data", name


def beside_descendants():
    """librbd keeps the headers of an image's ancestors, and a tenant's key may not open their new pool."""
    states = create("root")
    for words in "snap create root-top@s", "snap protect root-top@s", "clone root-top@s leaf":
        kermes(*words.split())
    prepare = ["prepare", "root", "fast/root"]
    with Nbd("leaf", "--id=tenant", f"--keyring={os.environ['TMPDIR']}/tenant.keyring"):
        assert "cannot use the target" in refusal(EACCES, "migration", *prepare)

    for words in prepare, ["abort", "fast/root"], prepare, ["execute", "fast/root"], ["commit", "fast/root"]:
        with rbd.Image(pools["rbd"], "leaf") as leaf:
            if words[0] != "execute":
                assert "clone leaf open" in refusal(EBUSY, "migration", *words)
            assert leaf.read(0, SIZE) == states["s1"]
        ours(*words)
    assert kermes("export", "leaf", "-") == states["s1"]


def abort_keeps_changes_of_snapshots():
    states = create("undone")
    ours("prepare", "undone", "fast/undone")
    ours("execute", "fast/undone")
    for words in "rm fast/undone@s2", "rename fast/undone@s3 fast/undone@s2", "protect fast/undone@s2":
        run("rbd", "snap", *words.split())
    run("rbd", "clone", "fast/undone@s2", "rbd/undone-late")

    kermes("create", "--size=1M", "undone")
    assert "source's name" in refusal(EBUSY, "migration", "abort", "fast/undone")
    assert "already exists" in refusal(17, "migration", "prepare", "undone", "fast/undone")
    kermes("rm", "undone")
    ours("abort", "fast/undone")

    with rbd.Image(pools["rbd"], "undone") as image:
        assert [it["name"] for it in image.list_snaps()] == ["s1", "s2"] and image.is_protected_snap("s2")
    assert kermes("export", "undone-late", "-") == states["s3"]
    check("rbd", "undone", {"s1": states["s1"], "s2": states["s3"], None: states[None]})


def rival_commands():
    """Of two images that want one name, one stays. Two commands for one image leave no trace."""
    states = {name: create(name) for name in ("left", "right")}
    rivals = {name: subprocess.Popen(command("migration", "prepare", name, "fast/one")) for name in states}
    (winner,) = [name for name, rival in rivals.items() if rival.wait() == 0]
    ours("abort", winner)

    for delay in 0, 0.03, 0.06, 0.1, 0.15:
        words = command("migration", "prepare", "left", "fast/left")
        with subprocess.Popen(words):
            time.sleep(delay)
            subprocess.run(words, check=False)
        ours("prepare", "left", "fast/left")
        ours("abort", "left")
    for name, expected in states.items():
        check("rbd", name, expected)


def beside_a_stopped_guest():
    """It misses all steps, and must not take the removed source for zeros."""
    kermes("create", "--size=4M", "asleep")
    with rbd.Image(pools["rbd"], "asleep") as image:
        image.write(b"data", 0)
    with Nbd("asleep") as guest:
        assert guest.read(0, 4) == b"data" and guest.read(2 * MIB, 4) == bytes(4)
        guest.process.send_signal(signal.SIGSTOP)
        try:
            until("its watch has expired", lambda: not json.loads(kermes("status", "asleep", "--format=json"))["watchers"])
            for words in ["prepare", "asleep", "fast/asleep"], ["execute", "fast/asleep"], ["commit", "fast/asleep"]:
                ours(*words)
        finally:
            guest.process.send_signal(signal.SIGCONT)
        data = b"data"
        with contextlib.suppress(Refused, OSError, AssertionError):
            data = guest.read(0, 4)
        assert data == b"data"
        guest.close = guest.process.kill


def with_full_pools():
    """No image moves into a full pool, and each can leave one."""

    def fill(pool, is_full):
        cluster.command("osd pool set-quota", pool=pool, field="max_bytes", val=str(int(is_full)))
        until("the quota applies", lambda: ("POOL_FULL" in run("ceph", "health", "detail")) == is_full)

    states = create("crowded")
    kermes("group", "create", "crowd")
    kermes("group", "image", "add", "crowd", "crowded")
    kermes("group", "snap", "create", "crowd@all")
    ours("prepare", "crowded", "fast/crowded")
    refusal(EBUSY, "group", "snap", "rm", "crowd@all")
    fill("fast", True)
    ours("abort", "crowded")
    refusal(122, "migration", "prepare", "crowded", "fast/crowded")
    fill("fast", False)

    kermes("create", "--size=1M", "timid")
    ours("prepare", "crowded", "fast/crowded")
    fill("rbd", True)
    # A schedule that cannot take its snapshot leaves the image's lock to others.
    kermes("snap", "schedule", "add", "timid", "--every=1h", "--keep=1")
    for step in "execute", "commit":
        ours(step, "fast/crowded")
    assert kermes("lock", "ls", "timid", "--format=json").strip() == kermes("snap", "ls", "timid", "--format=json").strip() == b"[]"
    kermes("snap", "schedule", "rm", "timid")
    fill("rbd", False)
    check("fast", "crowded", states)


def over_nvme():
    """A served image cannot move, and a target can be served."""
    states, target = create("nvme"), Target(cluster.client)
    nsid = target.serve("nvme")
    assert "NVMe-oF" in refusal(EBUSY, "migration", "prepare", "nvme", "moved")
    target.remove(nsid)

    ours("prepare", "--object-size=256K", "nvme")
    disk, model = Disk(nsid := target.serve("nvme")), states[None]
    for offset, step in enumerate(["execute", "commit", None]):
        offset *= 3 * MIB
        model[offset : offset + 4096] = b"host".ljust(4096, b"\0")
        assert disk.write(offset, b"host") == 0 and disk.read(offset) == b"host"
        if step:
            ours(step, "nvme")
    target.remove(nsid)
    check("rbd", "nvme", states)


def over_vhost_user():
    """A machine writes a sector beside each step, and then reads the one before."""
    states, machine = create("virtio"), Machine()
    with Server("virtio", "--vhost-user-blk", "--threads=2") as server:
        machine.attach(server)
        for step in ["prepare", "virtio", "fast/virtio"], ["execute", "fast/virtio"], ["commit", "fast/virtio"]:
            sector, data = pick.randrange(1, SIZE // 512), os.urandom(512)
            write = machine.submit(WRITE, sector, data)
            states[None][512 * sector : 512 * (sector + 1)] = data
            ours(*step)
            read = machine.submit(READ, sector - 1)
            until("both are complete", lambda: len(machine.completed()) == machine.submitted)
            assert [machine.memory[REQUESTS + 1024 * number + 528] for number in (write, read)] == [0, 0]
            assert machine.memory[REQUESTS + 1024 * read + 16 :][:512] == states[None][512 * (sector - 1) : 512 * sector]
    check("fast", "virtio", states)


def with_a_schedule():
    """The schedule follows the image there and back, and still owns its snapshot."""
    kermes("create", "--size=1M", "timed")
    kermes("snap", "schedule", "add", "timed", "--every=7d", "--keep=3", "--start=02:00")

    def marks(pool):
        with rbd.Image(pools[pool], "timed", read_only=True) as image:
            return {key: value for key, value in image.metadata_list() if value}

    def schedules():
        return [(it["level"], it["interval"], it["keep"]) for it in json.loads(kermes("snap", "schedule", "ls", "--format=json"))]

    until("the first snapshot is taken", lambda: marks("rbd"))
    first = marks("rbd")
    for words, pool in (["prepare", "timed", "fast/timed"], "fast"), (["abort", "timed"], "rbd"):
        ours(*words)
        assert schedules() == [(f"{pool}/timed", "7d", 3)] and marks(pool) == first, (words, schedules(), marks(pool))


def abort_costs_what_was_written():
    """Its requests do not grow with the size of an image, whose objects a listing finds."""

    def requests():
        return sum(json.loads(run("ceph", "tell", f"osd.{osd}", "perf", "dump"))["osd"]["op"] for osd in range(3))

    costs = []
    for gib in 8, 80:
        name, far = f"sparse{gib}", (gib << 30) - 4 * MIB
        kermes("create", f"--size={gib}G", name)
        with rbd.Image(pools["rbd"], name) as image:
            image.write(b"kept", 0)
            image.write(b"gone", far)
        ours("prepare", name, f"fast/{name}")
        ours("execute", f"fast/{name}")
        with rbd.Image(pools["fast"], name) as image:
            image.write_zeroes(far, 4 * MIB)
            image.write(b"made", far // 2)
        before = requests()
        ours("abort", f"fast/{name}")
        costs.append(requests() - before)
        with rbd.Image(pools["rbd"], name) as image:
            assert [image.read(offset, 4) for offset in (0, far // 2, far)] == [b"kept", b"made", bytes(4)]
    print(f"an abort takes {costs[0]} requests for 8 GiB, and {costs[1]} for 80 GiB")
    assert costs[1] < 2 * costs[0], costs


def killed_commands():
    states = create("killed")
    with Nbd("killed") as guest:
        for words in ["prepare", "killed", "fast/killed"], ["execute", "fast/killed"], ["commit", "fast/killed"]:
            with subprocess.Popen(command("migration", *words)) as killed:
                time.sleep(pick.uniform(0.05, 0.3))
                killed.kill()
            edit(guest, states[None])

            def repeat(words=words):
                done = subprocess.run(command("migration", *words), capture_output=True, text=True, check=False)
                return done.returncode == 0 or "not being migrated" in done.stderr

            until(f"{words} succeeds", repeat)
    check("fast", "killed", states)


under_a_guest("plain")
under_a_guest("coded", "--data-pool=coded", "--object-size=256K")
under_a_guest("flat", "--flatten", "--object-size=4M")
endings = [*((it, "commit") for it in (ours, theirs)), *((it, "abort") for it in (None, ours, theirs))]
for number, (prepare, (execute, ending), program) in enumerate(itertools.product([ours, theirs], endings, [ours, theirs])):
    in_turns(number, prepare, execute, ending, program)
refusals()
features_that_only_librbd_has()
abort_of_a_tenant()
deleted_pools()
beside_descendants()
abort_keeps_changes_of_snapshots()
rival_commands()
beside_a_stopped_guest()
with_full_pools()
over_nvme()
over_vhost_user()
with_a_schedule()
abort_costs_what_was_written()
killed_commands()

for name, pool in pools.items():
    assert not json.loads(kermes("trash", "ls", "--all", name, "--format=json")), name
    ids = {image["id"] for image in RBD.list2(pool)}
    left = {it.key for it in pool.list_objects() if it.key.split(".")[0] in ("rbd_data", "rbd_header", "rbd_object_map")}
    assert all(ids & set(key.split(".")) for key in left), left
