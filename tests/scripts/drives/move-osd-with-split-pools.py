#!/usr/bin/python3
"""Pools that began with one PG have been split, and their OSDs move to new devices as docs/rescue.md describes. All objects are
there: with files of this release and of 0.5.0, and with other numbers of shards."""

import json
import os
from pathlib import Path

from _rig import MIB, Rig, verify, write_all
from harness import KERMES, crc32c, run, until

MOVED = "in the wrong store shard"
# The offset of an export file's first frame, and the length of its body in 0.5.0.
BEGIN = 24
OLD_BEGIN_BYTES = 50


def drop_shard_root(path):
    """Makes an export file as 0.5.0 writes it. docs/formats.md#export"""
    data = Path(path).read_bytes()
    end = BEGIN + 20 + int.from_bytes(data[BEGIN + 16 : BEGIN + 20], "little")
    frame = data[BEGIN + 4 : BEGIN + 16] + OLD_BEGIN_BYTES.to_bytes(4, "little") + data[BEGIN + 20 :][:OLD_BEGIN_BYTES]
    Path(path).write_bytes(data[:BEGIN] + crc32c(frame).to_bytes(4, "little") + frame + data[end:])


def move(osd, shards, has_old_files):
    old = rig.device(osd)
    info = json.loads(run(KERMES, "store", "info", "--device", old, "--format", "json"))
    with open("new", "w") as file:
        file.truncate(old.stat().st_size)
    ids = ["--id", info["osd"], "--fsid", info["cluster"], "--osd-uuid", info["osd_uuid"]]
    run(KERMES, "store", "mkfs", "--device", "new", *ids, "--shards", shards)
    for pg in (pg for shard in info["shards"] for pg in shard["pgs"]):
        run(KERMES, "store", "export", "--device", old, "--pg", pg, "--file", "export")
        if has_old_files:
            drop_shard_root("export")
        run(KERMES, "store", "import", "--device", "new", "--file", "export")
        os.remove("export")
    os.rename("new", old)


def move_all(shards, has_old_files):
    """Returns the number of OSDs that have moved PGs between shards."""
    before = sum(rig.log(osd).count(MOVED) for osd in rig.osds)
    for osd in rig.osds:
        rig.stop_osd(osd)
        move(osd, shards, has_old_files)
    for osd in rig.osds:
        rig.start_osd(osd)
    verify(single, small)
    verify(coded, large)
    rig.await_clean()
    return sum(rig.log(osd).count(MOVED) for osd in rig.osds) - before


with Rig(osds=3, size="512MiB", cores=2) as rig:
    single = rig.pool("single")
    coded = rig.coded_pool("coded")
    for name in ("single", "coded"):
        rig.set_pool(name, "pg_num", 8)
        until("it is split", lambda name=name: rig.command("osd pool get", pool=name, var="pgp_num")["pgp_num"] == 8)
    rig.await_clean()
    small = {f"o{n}": os.urandom(5000) for n in range(200)}
    large = {f"o{n}": os.urandom(MIB // 2) for n in range(32)}
    write_all(single, ((name, 0, data) for name, data in small.items()))
    for name, data in large.items():
        coded.write_full(name, data)

    assert move_all(4, has_old_files=False) == 0, "the files say where each PG belongs"
    assert move_all(2, has_old_files=True) == len(rig.osds)
