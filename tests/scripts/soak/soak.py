#!/usr/bin/python3
"""An hour of real daemons on OSDs that are 80% full: an upgrade from 0.6.0 under load, then outages, kills and bad disks.

Clients must read what they have written (_client.py), and the use of resources must be level in the second half
(_levels.py). $SOAK_MINUTES sets the length. $SOAK_DIR names a new directory in which the cluster and all samples are kept.
"""

import ctypes
import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from harness import KERMES, PATIENCE, until

from _client import create_template
from _levels import judge
from _rig import MONS, OSD_BYTES, OSDS, Rig

RELEASE = Path(os.environ["KERMES_RELEASES"]) / "2462514/kermes"
MINUTES = float(os.environ.get("SOAK_MINUTES", "60"))
SAMPLE_SECONDS = 5
PR_SET_THP_DISABLE = 41

# Objects that keep the fullest OSD between the nearfull and the full ratio until all are upgraded.
BALLAST_MIB = 32
NEARFULL_PERCENT = 85

UPGRADE = [
    (Rig.settle,),
    (Rig.outage, 10, "client.kermes"),
    (Rig.crash, 3, "osd.2"),
    (Rig.upgrade, "mon.a"),
    (Rig.upgrade, "mon.b"),
    (Rig.crash, 3, "mon.a"),
    (Rig.upgrade, "mon.c"),
    (Rig.upgrade, "osd.0"),
    (Rig.crash, 3, "osd.1"),
    (Rig.upgrade, "osd.1"),
    (Rig.crash, 3, "osd.0"),
    (Rig.upgrade, "osd.2"),
    (Rig.crash, 0, *OSDS, *MONS),
]
# Each has its length in seconds. 40 s outlast a watch and the PG logs. A restart would hide a leak, so osd.0, mon.a and
# the clients are never killed.
FAULTS = [
    (Rig.outage, 15, "osd.0"),
    (Rig.crash, 40, "osd.1"),
    (Rig.fail_disk, 20, "osd.2"),
    (Rig.outage, 40, "client.kermes"),
    (Rig.crash, 10, "mon.b", "mon.c"),
    (Rig.outage, 40, "osd.2", "mon.c"),
    (Rig.crash, 0, "osd.1", "osd.2"),
    (Rig.outage, 15, "mon.a"),
    (Rig.outage, 40, "client.ceph"),
    (Rig.crash, 5, "osd.2", "mon.b"),
    (Rig.outage, 10, *OSDS, *MONS),
]

# What daemons keep before they trim. A PG has its log, and remembers the requests before that.
PG_WRITES_KEPT = 1100 + 30_000
MON_ENTRIES_KEPT = 2048
LOG_LINES_KEPT = 1000


def play(rig, events, seconds):
    """Spreads events evenly over a time. Returns the samples, which are taken between a recovery and the next event."""
    begin, samples = time.monotonic(), []
    for number, (action, *arguments) in enumerate(events, 1):
        print(time.strftime("%T", time.gmtime()), action.__name__, *arguments)
        action(rig, *arguments)
        ended = time.monotonic()
        rig.settle()
        recovery_seconds = time.monotonic() - ended
        samples.append(rig.sample())
        while (left := begin + seconds * number / len(events) - time.monotonic()) > 0:
            time.sleep(min(left, SAMPLE_SECONDS))
            samples.append(rig.sample())
        last = samples[-1]
        print(f"  clean after {recovery_seconds:.0f} s; {last.writes} writes, {last.percent_full:.0f}% full")
    with (rig.directory / "samples.jsonl").open("a") as file:
        print(json.dumps([sample._asdict() for sample in samples]), file=file)
    return samples


def faults(minutes):
    """The faults for a part of the run. All of them take a quarter of an hour."""
    count = max(1, round(len(FAULTS) * minutes / 15))
    return [FAULTS[number % len(FAULTS)] for number in range(count)]


def fill_cluster_log(rig):
    """Faults alone would take hours to fill it. The lines are about as long as those that replace them.

    They also make the monitors trim their own log. A store reaches its full size only when larger entries have filled that.
    """
    for number in range(MON_ENTRIES_KEPT):
        rig.command("log", logtext=[f"line {number} ".ljust(80, ".")])


def pg_writes(rig):
    return {name: int(pg["version"].partition("'")[2]) for name, pg in rig.pgs().items()}


def unreached_bounds(rig, pg_writes_at_upgrade):
    """Prints how far the cluster has aged, and returns a sentence for each part that may still grow."""
    report = rig.command("report")
    fewest_writes = min(writes - pg_writes_at_upgrade[name] for name, writes in pg_writes(rig).items())
    problems = []
    for what, found, needed in [
        ("writes to each PG since the upgrade", fewest_writes, PG_WRITES_KEPT),
        ("epochs, each an entry of the monitors' log", report["osdmap_last_committed"], MON_ENTRIES_KEPT),
        ("trimmed epochs", report["osdmap_first_committed"], 500),
        ("lines of the cluster log", len(rig.command("log last", num=LOG_LINES_KEPT)), LOG_LINES_KEPT),
        ("overwrites of each device", min(rig.device_bytes(osd) for osd in OSDS) // OSD_BYTES, 3),
    ]:
        print(f"first half: {found} {what}")
        if found < needed:
            problems.append(f"the first half had only {found} of {needed} {what}")
    return problems


def upgrade_full_stores(rig, seconds):
    """Starts the clients, and upgrades the cluster under them. Returns a sentence if the OSDs were not full."""
    ballast = {f"ballast-{number}": os.urandom(1 << 20) for number in range(BALLAST_MIB)}
    with rig.client.open_ioctx("rbd") as pool:
        create_template(pool)
        for name, data in ballast.items():
            pool.write_full(name, data)
        rig.start_clients()
        percent = statistics.median(sample.percent_of_fullest for sample in play(rig, UPGRADE, seconds))
        until("all stores are converted", lambda: "OSD_METADATA_ONE_COPY" not in rig.checks())

        for name, data in ballast.items():
            assert pool.read(name, len(data)) == data, f"{name} has wrong bytes"
            pool.remove_object(name)

    sentence = f"the fullest OSD was {percent:.1f}% full during the upgrade"
    print(sentence)
    return [sentence] if percent < NEARFULL_PERCENT else []


def check_stores(rig):
    for osd in OSDS:
        rig.stop(osd)
        subprocess.run([KERMES, "store", "fsck", "--deep", "--device", rig.directory / osd / "block"], check=True)


def soak(rig):
    rig.move_to_hosts()
    # A recovery should end before the next fault is due.
    rig.command("config set", who="osd", name="osd_mclock_profile", value="high_recovery_ops")
    rig.command("config set", who="osd", name="osd_max_backfills", value="16")
    fill_cluster_log(rig)

    eighth = MINUTES / 8
    problems = upgrade_full_stores(rig, 60 * eighth)
    pg_writes_at_upgrade = pg_writes(rig)
    # The first half ends with the same faults as each quarter after it.
    play(rig, faults(eighth), 60 * eighth)
    quarter = faults(2 * eighth), 120 * eighth
    halfway = play(rig, *quarter)[-1]
    problems += unreached_bounds(rig, pg_writes_at_upgrade)
    third = play(rig, *quarter)
    fourth = play(rig, *quarter)

    problems += judge(halfway, third, fourth)
    percent_full = statistics.median(sample.percent_full for sample in third + fourth)
    if abs(percent_full - 80) > 3:
        problems.append(f"the OSDs were {percent_full:.1f}% full instead of 80%")
    rig.finish_clients()
    rig.check_replicas()
    check_stores(rig)
    print(f"{fourth[-1].writes} writes were checked, on OSDs that were {percent_full:.1f}% full")
    if MINUTES < 60:
        print("levels count only in a run of an hour or more")
    else:
        assert not problems, "\n".join(problems)


def main():
    sys.stdout.reconfigure(line_buffering=True)
    # A call of librados can wait forever.
    signal.alarm(int(120 * MINUTES) + 4 * PATIENCE)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    # With transparent huge pages, a monitor's memory swings by half within seconds. Children inherit this setting.
    assert ctypes.CDLL(None).prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0) == 0
    # The priority and the devices in memory let the clients keep their rate beside other steps.
    os.nice(-10)
    with (
        tempfile.TemporaryDirectory(dir="/dev/shm") as temporary,
        Rig(os.environ.get("SOAK_DIR", temporary), RELEASE) as rig,
    ):
        os.environ["CEPH_CONF"] = rig.conf
        try:
            soak(rig)
        except Exception:
            for log in sorted(rig.directory.glob("log/*.log")):
                print(*log.read_text(errors="replace").splitlines()[-20:], sep="\n")
            raise


if __name__ == "__main__":
    main()
