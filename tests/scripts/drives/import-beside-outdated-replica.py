#!/usr/bin/python3
"""The export of the only current replica skips a bad block. An outdated replica has that block, and supplies it when
it is recovered from the imported copy."""

import os

import _store
from _rig import BLOCK, MIB, Rig, is_unused, store, verify
from harness import until

with Rig(osds=2) as rig:
    rig.command("osd set", key="noout")
    pool = rig.pool("pair", size=2)
    place = rig.place(pool, "changed")
    current, outdated = place["up"]

    old, first = os.urandom(MIB), os.urandom(BLOCK)
    pool.write_full("changed", old)
    rig.stop_osd(outdated)
    pool.write("changed", first, 0)
    rig.stop_osd(current)

    file, device = rig.directory / "export", rig.device(current)
    until(f"the device of osd.{current} is free", lambda: is_unused(device))
    for offset in _store.offsets_of(device, old[MIB // 2 : MIB // 2 + BLOCK]):
        _store.flip_bit(device, offset + 100)
    assert store("export", "--device", device, "--pg", place["pgid"], "--file", file, "--skip-damaged").returncode == 1
    assert store("import", "--device", device, "--file", file, "--force").returncode == 1

    for osd in current, outdated:
        rig.start_osd(osd)
    rig.await_states("at rest", lambda state: state.startswith("active+clean"))
    verify(pool, {"changed": first + old[BLOCK:]})
