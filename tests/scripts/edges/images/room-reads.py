"""In a stretched pool, each kind of client with a `crush_location` reads images, snapshots and parents in its own room."""

import json
import os
import subprocess
import sys
from pathlib import Path

import rbd
from harness import Cluster, until

PORT = int(os.environ["PORT"])
cluster = Cluster("own", "--port", PORT + 10, "--mons", 3, "--osds", 4, "--osd-size", "256MiB", "--pool", "rbd:3:8")
# These modules take the cluster from the environment.
os.environ["CEPH_CONF"] = cluster.conf
sys.path.append(str(Path(__file__).parent.parent / "librbd"))
from _clients import Nbd, kermes
from _library import Client, Image, restricted_key
from _nvme import BLOCK, Disk, Target

ROOMS = {"a": [0, 1], "b": [2, 3]}
OBJECTS, ORDER = 16, 12
RULE = """rule rooms {
id 1
type replicated
min_size 1
max_size 10
step take default
step choose firstn 0 type room
step chooseleaf firstn 2 type host
step emit
}
"""


def stretch():
    for room, osds in ROOMS.items():
        for osd in osds:
            cluster.command("osd crush set", id=osd, weight=1.0, args=["root=default", f"room={room}", f"host=h{osd}"])
    _, crush, _ = cluster.client.mon_command(json.dumps({"prefix": "osd getcrushmap"}), b"")
    Path("crush").write_bytes(crush)
    Path("crush.txt").write_text(subprocess.check_output(["crushtool", "-d", "crush"], text=True) + RULE)
    subprocess.run(["crushtool", "-c", "crush.txt", "-o", "crush"], check=True)
    code, _, status = cluster.client.mon_command(json.dumps({"prefix": "osd setcrushmap"}), Path("crush").read_bytes())
    assert code == 0, status

    monitors = [monitor["name"] for monitor in cluster.command("mon dump")["mons"]]
    cluster.command("mon set election_strategy", strategy="connectivity")
    for monitor, room in zip(monitors, "abc", strict=True):
        cluster.command("mon set_location", name=monitor, args=[f"room={room}"])
    cluster.command("mon enable_stretch_mode", tiebreaker_mon=monitors[2], new_crush_rule="rooms", dividing_bucket="room")


def blocks_sent(room):
    dumps = [cluster.client.osd_command(osd, json.dumps({"prefix": "perf dump"}), b"")[1] for osd in ROOMS[room]]
    return sum(json.loads(dump)["osd"]["op_r_out_bytes"] // BLOCK for dump in dumps)


def expect(what, read, data, rooms):
    """Waits until just these rooms serve a read of all objects. A replica declines until it knows that the last write is complete."""

    def is_served():
        before = {room: blocks_sent(room) for room in ROOMS}
        assert read() == data, f"{what} reads wrong data"
        return [room for room in ROOMS if blocks_sent(room) - before[room] > 0] == rooms

    until(f"{what} reads in {rooms}", is_served)


def configuration(room):
    path = Path(f"{room}.conf")
    path.write_text(Path(cluster.conf).read_text() + f"\n[client]\ncrush_location = room={room}\n")
    return str(path)


with cluster:
    stretch()
    old, new = (letter * BLOCK * OBJECTS for letter in (b"o", b"n"))
    with cluster.client.open_ioctx("rbd") as pool:
        rbd.RBD().create(pool, "disk", len(old), order=ORDER)
        with rbd.Image(pool, "disk") as image:
            image.write(old, 0)
            image.create_snap("base")
            image.protect_snap("base")
            image.write(new, 0)
        rbd.RBD().clone(pool, "disk", "base", pool, "clone")
    key = restricted_key(cluster.client)

    for options, rooms in [
        ({"crush_location": "room=a"}, ["a"]),
        ({"crush_location": "room=b"}, ["b"]),
        ({"crush_location": "host=h0"}, ["a"]),
        ({"crush_location": "room=a", "rbd_read_from_replica_policy": "balance"}, ["a", "b"]),
    ]:
        client = Client(key, **options)
        for name, snapshot, data in ("disk", None, new), ("disk", "base", old), ("clone", None, old):
            with Image(client, name, snapshot) as image:
                expect(f"{name}@{snapshot} with {options}", lambda image=image: image.read(0, len(old)), data, rooms)
        client.close()

    for room in ROOMS:
        conf = configuration(room)
        expect("export", lambda conf=conf: kermes("--conf", conf, "export", "rbd/disk@base", "-"), old, [room])
        with Nbd("rbd/clone", "--conf", conf) as served:
            expect("kermes rbd serve", lambda served=served: served.read(0, len(old)), old, [room])

    disk = Disk(Target(cluster.client, "--conf", configuration("b")).serve("clone"))
    expect("the gateway", lambda: b"".join(disk.read(block * BLOCK) for block in range(OBJECTS)), old, ["b"])
