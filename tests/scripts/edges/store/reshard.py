#!/usr/bin/python3
"""An OSD gets more cores than its store has shards, and then fewer shards: objects and snapshots stay."""

import json
import os
import subprocess
import time
from pathlib import Path

import rados
from harness import Cluster

DIR = Path("own")
PORT = int(os.environ["PORT"])
CONF = str(DIR / "ceph.conf")
DEVICE = DIR / "osd.0" / "block"
cluster = Cluster(DIR, "--port", PORT, "--web-port", PORT + 90)
NAMES = [f"o{number}" for number in range(24)]


def kermes(*args):
    command = [os.environ["KERMES"], *map(str, args)]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def down_with_shards(shards):
    cluster.down()
    report = json.loads(
        kermes("store", "fsck", "--deep", "--device", DEVICE, "--format", "json")
    )
    assert (report["shards"], report["faults"]) == (shards, []), report


def mon(client, **command):
    code, output, status = client.mon_command(
        json.dumps({**command, "format": "json"}), b""
    )
    assert code == 0, status
    return json.loads(output or "null")


def check_and_write(generation):
    """Each object holds one byte of every earlier generation, and its snapshot only the first."""
    with rados.Rados(conffile=CONF) as client, client.open_ioctx("p") as pool:
        assert sorted(found.key for found in pool.list_objects()) == sorted(NAMES)
        for name in NAMES:
            assert pool.read(name, 1 << 20) == name.encode() * 9000 + bytes(
                range(generation)
            )
            assert pool.get_xattr(name, "name") == name.encode()
            pool.append(name, bytes([generation]))
        pool.set_read(pool.lookup_snap("first").snap_id)
        for name in NAMES:
            assert pool.read(name, 1 << 20) == name.encode() * 9000


def split(client, pg_num):
    mon(client, prefix="osd pool set", pool="p", var="pg_num", val=str(pg_num))
    while (
        mon(client, prefix="osd pool get", pool="p", var="pg_num")["pg_num"] != pg_num
    ):
        time.sleep(0.1)


cluster.up("--osds", 1, "--osd-size", "512MiB", "--pool", "p:1:2")
try:
    with rados.Rados(conffile=CONF) as client, client.open_ioctx("p") as pool:
        for name in NAMES:
            pool.write_full(name, name.encode() * 9000)
            pool.set_xattr(name, "name", name.encode())
        pool.create_snap("first")
        split(client, 4)
    check_and_write(0)
    down_with_shards(1)

    cluster.up("--cores-per-osd", 3)
    check_and_write(1)
    down_with_shards(4)

    kermes("store", "reshard", "--device", DEVICE, "--shards", 1)
    cluster.up("--cores-per-osd", 1)
    check_and_write(2)
    down_with_shards(1)
finally:
    cluster.down("--wipe")
