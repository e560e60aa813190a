#!/usr/bin/python3
"""Clients write and check replicated and 2+1 pools, while the drives draw faults. `drawn-faults.py SEED` draws other ones.

1. A read returns the right bytes or an error.
2. Nothing that can still be read is destroyed: after passing faults, everything is back without an operator.
3. Every request and mount ends.
4. The manual's commands lead to clean PGs. They lose only objects that were named, and none if one drive has failed.

Each round begins with a snapshot of every pool, for which the same rules hold, and trims that of the round before.
The seed fixes the faults and each client's requests, but not their timing.
"""

import json
import random
import re
import subprocess
import sys
import threading
import time

import rados
from _rig import BLOCK, MIB, Rig, ends, store
from _store import flip_bit, offsets_of
from harness import KERMES, run, until

SEED = int(sys.argv[1]) if len(sys.argv) > 1 else 1
OBJECT_SIZE = MIB // 2
OBJECTS_PER_CLIENT = 6
CLIENTS_PER_POOL = 2
generator = random.Random(SEED)


class Object:
    """What an object may contain. There are several `candidates` after a write that has failed."""

    # Once it is given up, a write may create it again in part.
    is_written = True

    def __init__(self, pool, name, data):
        self.pool = pool
        self.name = name
        self.candidates = set()
        # The operator has deleted it, by name.
        self.is_given_up = False
        self.snapshot = None
        assert self.replace(data)

    def replace(self, data):
        try:
            self.pool.write_full(self.name, data)
        except rados.Error:
            self.candidates.add(data)
            return False
        self.candidates = {data}
        return True

    def write(self, offset, data):
        changed = {old[:offset] + data + old[offset + len(data) :] for old in self.candidates}
        try:
            self.pool.write(self.name, data, offset)
        except rados.Error:
            changed |= self.candidates
        self.candidates = changed

    def check(self, offset=0, length=OBJECT_SIZE):
        """Returns whether the range can be read. Rule 1."""
        try:
            found = self.pool.read(self.name, length, offset)
        except rados.ObjectNotFound:
            assert self.is_given_up, f"{self.name} is gone"
            return False
        except rados.Error:
            return False
        right = {data for data in self.candidates if data[offset : offset + length] == found}
        assert right or (self.is_given_up and self.is_written), f"{self.name} has wrong bytes in {offset}+{length}"
        self.candidates = right or self.candidates
        return bool(right)


class Snapshot(Object):
    """An object as it is now. `view` reads the snapshot."""

    is_written = False

    def __init__(self, head, view):
        self.pool = view
        self.name = head.name
        self.candidates = set(head.candidates)
        self.is_given_up = head.is_given_up


class Client(threading.Thread):
    """Makes one request at a time, for objects of its own."""

    def __init__(self, objects):
        super().__init__(daemon=True)
        self.objects = objects
        self.random = random.Random(generator.random())
        self.is_over = False
        self.has_passed = False
        self.requests = 0
        self.start()

    def run(self):
        while not self.is_over:
            target = self.random.choice(self.objects)
            length = self.random.choice([100, BLOCK, 16 * BLOCK, OBJECT_SIZE])
            offset = self.random.randrange((OBJECT_SIZE - length) // BLOCK + 1) * BLOCK
            if self.random.random() < 0.7:
                self.random.choice([target, target, target.snapshot]).check(offset, length)
            elif len(target.candidates) < 8:
                target.write(offset, self.random.randbytes(length))
            self.requests += 1
            time.sleep(0.05)
        self.has_passed = True


def restart_exited():
    """As systemd does. Returns the OSDs whose mount has failed."""
    exited = [osd for osd in rig.osds if rig.has_exited(osd)]
    rig.check_no_panic()
    return [osd for osd in exited if not rig.try_start(osd)]


def cut_power(osds):
    for osd in osds:
        if not rig.has_exited(osd):
            rig.cut_power(osd)


def passing_faults():
    """Read errors and power cuts, on any number of drives."""
    for _ in range(3):
        for osd in generator.sample(rig.osds, generator.randint(1, len(rig.osds))):
            drive = rig.drives[osd]
            drive.tell(**generator.choice([{"reads_fail": True}, {"unreadable": drive.draw(400)}]))
        for pool in pools:
            rig.order("deep-scrub", pool)
        time.sleep(generator.uniform(1, 6))

        cut_power(generator.sample(rig.osds, generator.randint(0, len(rig.osds))))
        restart_exited()
        time.sleep(generator.uniform(1, 6))
        for drive in rig.drives.values():
            drive.tell(reads_fail=False, unreadable=[])
        assert not restart_exited(), "an OSD does not start on a healthy drive"


def lasting_faults(osds):
    """Flipped bits and unreadable blocks. One block is hit on all of these drives that have it."""
    shared = generator.choice(sorted(generator.choice(objects).candidates))[:BLOCK]
    time.sleep(generator.uniform(1, 6))
    for osd in osds:
        drive = rig.drives[osd]
        for offset in drive.draw(40) + offsets_of(drive.medium, shared):
            flip_bit(drive.medium, offset + generator.randrange(BLOCK))
        drive.tell(unreadable=drive.draw(40))
    time.sleep(generator.uniform(1, 6))
    cut_power(osds)


def replace_drive(osd):
    print(f"osd.{osd} gets a new drive")
    cut_power([osd])
    rig.drives[osd].tell(unreadable=[])
    dump = rig.command("osd dump")
    ids = ["--id", osd, "--fsid", dump["fsid"], "--osd-uuid", dump["osds"][osd]["uuid"]]
    until("the drive is formatted", lambda: store("mkfs", "--device", rig.device(osd), *ids, "--force").returncode == 0)
    rig.start_osd(osd)
    rig.command("osd in", ids=[str(osd)])


def operate():
    """Takes the steps of the manual that health asks for. Returns whether it asks for none."""
    for osd in restart_exited():
        replace_drive(osd)

    # The others have room for the PGs of one OSD.
    is_out = [entry["osd"] for entry in rig.command("osd dump")["osds"] if not entry["in"]]
    leaving = (is_out + sorted(rig.damaged_osds()))[:1]
    for osd in leaving:
        rig.command("osd out", ids=[str(osd)])
        request = json.dumps({"prefix": "osd safe-to-destroy", "ids": [str(osd)]})
        if rig.client.mon_command(request, b"")[0] == 0:
            replace_drive(osd)

    for pg in rig.command("pg ls")["pg_stats"]:
        if pg["stat_sum"].get("num_objects_unfound"):
            listed = json.loads(run("ceph", "pg", pg["pgid"], "list_unfound"))["objects"]
            for target in objects + snapshots():
                target.is_given_up |= any(entry["oid"]["oid"] == target.name for entry in listed)
            subprocess.run(["ceph", "pg", pg["pgid"], "mark_unfound_lost", "delete"], check=False)
    return not leaving and all(state.startswith("active+clean") for state in rig.states())


def await_operator():
    until("the manual's commands have helped", lambda: operate() and not time.sleep(3) and operate(), pause=2)


def snapshots():
    return [target.snapshot for target in objects if target.snapshot]


def remove_snapshots():
    for target in objects:
        target.snapshot = None
    for pool in pools:
        for snap in list(pool.list_snaps()):
            pool.remove_snap(snap.name)


def take_snapshots():
    remove_snapshots()
    for pool in pools:
        pool.create_snap("round")
        view = rig.client.open_ioctx(pool.name)
        view.set_read(pool.lookup_snap("round").snap_id)
        for target in objects:
            if target.pool is pool:
                target.snapshot = Snapshot(target, view)


def lost_objects():
    targets = objects + snapshots()
    return [target for target in targets if not ends(f"a read of {target.name}", target.check) or target.is_given_up]


def is_named(target):
    logs = "".join(rig.log(osd) for osd in rig.osds) + json.dumps(rig.command("log last", num=10000))
    return target.is_given_up or re.search(rf"\b{target.name}\b", logs)


def repair_all():
    for pool in pools:
        rig.scrub("repair", pool)
    await_operator()


def under_load(faults, remedy=lambda: None):
    take_snapshots()
    shares = [objects[first : first + OBJECTS_PER_CLIENT] for first in range(0, len(objects), OBJECTS_PER_CLIENT)]
    clients = [Client(share) for share in shares]
    faults()
    remedy()

    for client in clients:
        client.is_over = True
    until("all requests have ended", lambda: not any(client.is_alive() for client in clients))
    assert all(client.has_passed for client in clients), "a client has read wrong data"
    print(sum(client.requests for client in clients), "requests;", [drive.tell() for drive in rig.drives.values()])


with Rig(osds=4) as rig:
    print(f"seed {SEED} with {KERMES}")
    for osd in rig.osds:
        rig.stop_osd(osd)
        rig.drive(osd, generator.getrandbits(32))
        rig.start_osd(osd)
    pools = [rig.pool("three", 4, 3), rig.pool("two", 4, 2), rig.coded_pool("coded", 4)]
    objects = [
        Object(pool, f"{pool.name}_{n}", generator.randbytes(OBJECT_SIZE))
        for pool in pools
        for n in range(CLIENTS_PER_POOL * OBJECTS_PER_CLIENT)
    ]

    print("passing faults")
    under_load(passing_faults)
    until("all objects are back", lambda: not lost_objects())
    until("health names no OSD", lambda: not rig.damaged_osds())
    rig.await_states("recovered", lambda state: state.startswith("active+clean"))
    repair_all()
    rig.await_clean()

    for count in (1, 2):
        failing = generator.sample(rig.osds, count)
        print("lasting faults on", failing)
        under_load(lambda failing=failing: lasting_faults(failing), await_operator)
        repair_all()

        for target in lost_objects():
            assert count > 1, f"{target.name} is lost with one drive"
            assert is_named(target), f"{target.name} is lost, and was never named"

        # A snapshot would keep the lost blocks.
        if count > 1:
            remove_snapshots()
            rig.await_states("trimmed", lambda state: "snaptrim" not in state)
        for target in lost_objects():
            assert ends("a write", lambda target=target: target.replace(generator.randbytes(OBJECT_SIZE)))
            target.is_given_up = False
        repair_all()
        rig.await_clean()
        assert not lost_objects()
        # Bad blocks that nothing has read yet would count against the next round.
        for osd in failing if count == 1 else []:
            rig.command("osd out", ids=[str(osd)])
            await_operator()
