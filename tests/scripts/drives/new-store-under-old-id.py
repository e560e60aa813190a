#!/usr/bin/python3
"""An OSD has served alone, and starts on a new store before its PG is imported. The PG must wait for that import, and
not serve from the outdated replica."""

import json

from _rig import Rig, is_unused, store
from harness import until

with Rig(osds=2) as rig:
    rig.command("osd set", key="noout")
    pool = rig.pool("pair", size=2)
    place = rig.place(pool, "changed")
    current, outdated = place["up"]

    pool.write_full("changed", b"old")
    rig.stop_osd(outdated)
    pool.write_full("changed", b"new")
    rig.stop_osd(current)

    file, device = rig.directory / "export", rig.device(current)
    until(f"the device of osd.{current} is free", lambda: is_unused(device))
    assert store("export", "--device", device, "--pg", place["pgid"], "--file", file).returncode == 0
    info = json.loads(store("info", "--device", device, "--format", "json").stdout)
    ids = ["--id", info["osd"], "--fsid", info["cluster"], "--osd-uuid", info["osd_uuid"]]
    assert store("mkfs", "--device", device, *ids, "--shards", len(info["shards"]), "--force").returncode == 0

    for osd in current, outdated:
        rig.start_osd(osd)
    rig.await_states("down", lambda state: "down" in state)

    rig.stop_osd(current)
    until(f"the device of osd.{current} is free", lambda: is_unused(device))
    assert store("import", "--device", device, "--file", file, "--force").returncode == 0
    rig.start_osd(current)
    rig.await_states("at rest", lambda state: state.startswith("active+clean"))
    assert pool.read("changed") == b"new"
