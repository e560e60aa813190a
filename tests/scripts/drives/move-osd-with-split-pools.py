#!/usr/bin/python3
"""Pools that began with one PG have been split, and their OSDs move to new devices as docs/rescue.md describes. All objects are
there: with files of this release and of 0.5.0, with other numbers of shards, and after 0.5.0 has served such a store."""

import json
import os
from pathlib import Path

from _rig import MIB, Rig, store, verify, write_all
from harness import KERMES, crc32c, run, until

OLD = Path(os.environ["KERMES_RELEASES"]) / "20f9ce1/kermes"
MOVED = "in the wrong store shard"
# The offset of an export file's first frame, and the length of its body in 0.5.0.
BEGIN = 24
OLD_BEGIN_BYTES = 50


def drop_shard_root(path):
    """Makes an export file as 0.5.0 writes it, which cannot open this release's stores. docs/formats.md#export"""
    data = Path(path).read_bytes()
    end = BEGIN + 20 + int.from_bytes(data[BEGIN + 16 : BEGIN + 20], "little")
    frame = data[BEGIN + 4 : BEGIN + 16] + OLD_BEGIN_BYTES.to_bytes(4, "little") + data[BEGIN + 20 :][:OLD_BEGIN_BYTES]
    Path(path).write_bytes(data[:BEGIN] + crc32c(frame).to_bytes(4, "little") + frame + data[end:])


def move(osd, shards, program):
    old = rig.device(osd)
    info = json.loads(run(KERMES, "store", "info", "--device", old, "--format", "json"))
    with open("new", "w") as file:
        file.truncate(old.stat().st_size)
    ids = ["--id", info["osd"], "--fsid", info["cluster"], "--osd-uuid", info["osd_uuid"]]
    run(program, "store", "mkfs", "--device", "new", *ids, "--shards", shards)
    for pg in (pg for shard in info["shards"] for pg in shard["pgs"]):
        run(KERMES, "store", "export", "--device", old, "--pg", pg, "--file", "export")
        if program == OLD:
            drop_shard_root("export")
        run(program, "store", "import", "--device", "new", "--file", "export")
        os.remove("export")
    os.rename("new", old)


def move_all(shards, program):
    """Returns the number of OSDs that have moved PGs between shards."""
    before = sum(rig.log(osd).count(MOVED) for osd in rig.osds)
    for osd in rig.osds:
        rig.stop_osd(osd)
        move(osd, shards, program)
    for osd in rig.osds:
        rig.start_osd(osd)
    verify(single, small)
    verify(coded, large)
    rig.await_clean()
    return sum(rig.log(osd).count(MOVED) for osd in rig.osds) - before


def serve_with_old_release(osd):
    rig.stop_osd(osd)
    move(osd, 2, OLD)
    rig.start(f"osd.{osd}", [OLD, *rig.command_lines[osd][1:]])
    until(f"osd.{osd} is up", lambda: rig.is_up(osd))
    rig.await_active()


def export(osd, pg, *options):
    return store("export", "--device", rig.device(osd), "--pg", pg, *options)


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

    assert move_all(4, KERMES) == 0, "the files say where each PG belongs"
    assert move_all(2, OLD) == len(rig.osds)

    # A PG with an odd number is in the wrong one of two shards, and 0.5.0 serves an empty one in its place.
    hidden = next(name for name in small if int(rig.place(single, name)["pgid"][-1]) % 2)
    place = rig.place(single, hidden)
    pg = place["pgid"]
    [osd] = place["acting"]
    rig.command("osd pool delete", pool="coded", pool2="coded", yes_i_really_really_mean_it=True)
    serve_with_old_release(osd)
    rig.stop_osd(osd)
    rig.start_osd(osd)
    verify(single, small)

    # Once that has taken a write, only the operator can choose.
    serve_with_old_release(osd)
    single.write_full(hidden, b"newer")
    rig.stop_osd(osd)
    assert not rig.try_start(osd) and "two copies" in rig.log(osd)
    assert "--shard" in export(osd, pg, "--file", "either").stderr
    for shard in (0, 1):
        assert export(osd, pg, "--shard", shard, "--file", f"copy{shard}").returncode == 0
    [right] = [name for name in ("copy0", "copy1") if small[hidden] in Path(name).read_bytes()]
    run(KERMES, "store", "import", "--device", rig.device(osd), "--file", right, "--force")
    rig.start_osd(osd)
    verify(single, small)
