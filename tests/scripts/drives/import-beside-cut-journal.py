#!/usr/bin/python3
"""One replica has lost its last write, and the other is a partial import. The PG waits until the import's OSD is
declared lost, and serves when that OSD has started again, which it needs for its min_size."""

import os
import signal
import time

import _store
from _rig import BLOCK, Rig, ends, is_unused, store
from harness import until


def flip_bits(osd, contents):
    until(f"the device of osd.{osd} is free", lambda: is_unused(rig.device(osd)))
    offsets = _store.offsets_of(rig.device(osd), contents)
    assert offsets
    for offset in offsets:
        _store.flip_bit(rig.device(osd), offset + 100)


def waits_for(osd):
    [pg] = rig.pgs("pair")
    return pg["state"] == "down" and pg["blocked_by"] == [osd]


with Rig(osds=2) as rig:
    rig.command("osd set", key="noout")
    pool = rig.pool("pair", size=2)
    rig.set_pool("pair", "min_size", 2)
    rig.await_clean()
    place = rig.place(pool, "old")
    cut, partial = place["up"]

    value, last = os.urandom(600 << 10), os.urandom(BLOCK)
    pool.write_full("old", b"old")
    pool.set_xattr("large", "a", value)
    time.sleep(4)
    pool.write_full("last", last)
    for osd in cut, partial:
        rig.stop_osd(osd, signal.SIGKILL)
    flip_bits(cut, last)
    flip_bits(partial, value[300000:300200])

    file, device = rig.directory / "export", rig.device(partial)
    assert store("export", "--device", device, "--pg", place["pgid"], "--file", file, "--skip-damaged").returncode < 2
    assert store("import", "--device", device, "--file", file, "--force").returncode < 2
    for osd in cut, partial:
        rig.start_osd(osd)
    until(f"the PG waits for osd.{partial}", lambda: waits_for(partial))

    rig.stop_osd(partial)
    until(f"osd.{partial} is down", lambda: not rig.is_up(partial))
    rig.command("osd lost", id=partial, yes_i_really_mean_it=True)
    rig.start_osd(partial)
    assert ends("a read", lambda: pool.read("old")) == b"old"
