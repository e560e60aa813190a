#!/usr/bin/python3
"""Counts the user instructions of a lone 4 KiB read and write of an image, by stage, in the client and the OSDs.

It fails if a total exceeds its entry in COUNTS by more than SLACK. $KERMES is a release build, with its library beside
it. With KEEP=DIRECTORY, callgrind's files stay there. docs/method.md#a-lone-request

Each figure is the difference between a long and a short run of fio, so opening the image does not count. The PGs' logs
are full, so their trimming does. Timers do not, because callgrind makes a request much slower, but their turns do.
"""

import collections
import functools
import os
import re
import sys
import tempfile
from pathlib import Path

from harness import KERMES, Cluster, run, until

SHORT = 200
LONG = SHORT + int(os.environ.get("REQUESTS", "800"))
# The totals in docs/performance.md.
COUNTS = {
    "read: client": 14_000,
    "read: OSD": 25_600,
    "write: client": 15_500,
    "write: primary": 66_500,
    "write: replica": 37_200,
}
SLACK = 1.05
UPKEEP_STAGE = "upkeep of a turn"
# callgrind would count each byte of a `rep stosb` or `rep movsb` as an instruction.
TUNABLES = "glibc.cpu.x86_rep_stosb_threshold=1000000:glibc.cpu.x86_rep_movsb_threshold=1000000"
CALLGRIND = ["valgrind", "-q", "--tool=callgrind", "--dump-instr=no", "--separate-callers=60", "--separate-recs=1"]
CALLGRIND += ["--cache-sim=yes", "--I1=32768,8,64", "--D1=32768,8,64", "--LL=1048576,16,64"]

# A stack with one of these functions does not count.
TIMERS = re.compile(r"on_tick|on_core_stats|on_heartbeat|Suspects::review|next_round|run_background")
# All below these functions is upkeep, except for the work of the turn itself.
UPKEEP = re.compile(r"end_of_turn|next_deadline|seastore::core::credit|::deadline$|seastore::core::space|seastore::report")
WORK = re.compile(r"Journal::close|submit_records|::send_ack$|perform_outs|osd::observe")
# Otherwise the innermost function that matches decides, so a copy or an allocation counts for the stage that asks for it.
STAGES = {
    "checksums": r"crc32c|twox_hash|crc_fast",
    "driver": r"runtime::(?!allocator)|io_uring::|client::local",
    "frames, encoding": r"messenger::",
    "image, objecter": r"rbd::|executor::|objecter::",
    "execution, PG log": r"osd::(ops|pg|ack_times|inventory)",
    "store": r"seastore::",
    "routing, request": r"osd::",
}
CALLS = {
    "calls": r"",
    "allocations": r"__rust_(alloc|realloc|alloc_zeroed)$",
    "calls of memcpy": r"^__mem(cpy|move)",
    "readings of clocks": r"^clock_gettime",
    "turns": r"Core<H>::enter$",
}


def is_clean(cluster):
    pgs = cluster.command("pg dump", dumpcontents=["pgs_brief"])
    pgs = pgs["pg_stats"] if isinstance(pgs, dict) else pgs
    return all(pg["state"] == "active+clean" and pg["acting_primary"] == 0 for pg in pgs)


def fio(options, under=()):
    image = "--name=count --thread --ioengine=rbd --pool=rbd --rbdname=count --direct=1 --disk_util=0"
    run(KERMES, "run", "--no-fallback", "--", *under, "fio", *image.split(), *options.split())


def read_costs(path, factor, costs):
    """Adds the instructions, misses of the instruction cache and calls of each stack, innermost function first."""
    names, is_of_call = {}, False

    def cost_of(text):
        number, _, name = text.rstrip("\n").partition(" ")
        if name:
            names[number] = costs[tuple(name.split("'"))]
        return names[number]

    for line in path.open(errors="replace"):
        if line.startswith("fn="):
            own = cost_of(line[3:])
        elif line.startswith("cfn="):
            called = cost_of(line[4:])
        elif line.startswith("calls="):
            called["calls"] += factor * int(line[6:].split()[0])
            is_of_call = True
        elif line[0] in "0123456789+-*":
            events = [*map(int, line.split()[1:]), 0, 0, 0, 0]
            own["instructions"] += 0 if is_of_call else factor * events[0]
            own["misses"] += 0 if is_of_call else factor * events[3]
            is_of_call = False


def measure(load, files, region):
    """Returns the costs of one request by stack. `files` has the process ID of each role, or None for the client."""
    costs = {role: collections.defaultdict(collections.Counter) for role in files}
    # No block is written twice, because an image's blocks seldom are, and a second overwrite costs less.
    for requests, sign, offset in (SHORT, -1, region), (LONG, 1, region + 8):
        paths = {role: DIRECTORY / f"{load}-{role}-{'long' if sign > 0 else 'short'}" for role in files}
        daemons = {role: pid for role, pid in files.items() if pid}
        for pid in daemons.values():
            run("callgrind_control", "--zero", pid)
        under = [] if daemons else [*CALLGRIND, f"--callgrind-out-file={paths['client']}"]
        size = 8 if sign < 0 else 56
        fio(f"--rw=rand{load} --bs=4k --offset={offset}M --size={size}M --number_ios={requests}", under)
        for role, pid in daemons.items():
            run("callgrind_control", "--dump", pid)
            next(DIRECTORY.glob(f"{pid}.*")).rename(paths[role])
        for role, path in paths.items():
            read_costs(path, sign / (LONG - SHORT), costs[role])
    return {f"{load}: {role}": cost for role, cost in costs.items()}


@functools.cache
def marks_of(name):
    patterns = {"timer": TIMERS, "upkeep": UPKEEP, "work": WORK, "thread": "thread_start", "core": "run_on"}
    return frozenset(mark for mark, pattern in patterns.items() if re.search(pattern, name))


@functools.cache
def owner_of(name):
    # A generic function of the standard library names our types, but belongs to its caller.
    if re.match(r"<?(core|alloc|std|hashbrown|bytes)::", name):
        return None
    found = [(match.start(), stage) for stage, pattern in STAGES.items() if (match := re.search(pattern, name))]
    return min(found, key=lambda pair: pair[0])[1] if found else None


def stage_of(stack):
    """Returns None for timers, for helper threads, and for fio's own code."""
    marks = frozenset().union(*map(marks_of, stack))
    if "timer" in marks or ("thread" in marks and "core" not in marks):
        return None
    if "upkeep" in marks and "work" not in marks:
        return UPKEEP_STAGE
    return next(filter(None, map(owner_of, stack)), None)


def report(results):
    """Prints the table, and returns the totals that are too high."""
    table = {column: collections.Counter() for column in COUNTS}
    for column, sums in table.items():
        for stack, cost in results[column].items():
            if cost["instructions"] and (stage := stage_of(stack)):
                sums.update({stage: cost["instructions"], "instructions": cost["instructions"]})
                sums["misses of code in L1"] += cost["misses"]
                sums.update({name: cost["calls"] for name, pattern in CALLS.items() if re.search(pattern, stack[0])})

    print(" " * 21 + "".join(f"{column:>16}" for column in COUNTS))
    for row in *STAGES, UPKEEP_STAGE, "instructions", "misses of code in L1":
        print(f"{row:21}" + "".join(f"{sums[row]:16,.0f}" for sums in table.values()))
    for row in CALLS:
        print(f"{row:21}" + "".join(f"{sums[row]:16,.1f}" for sums in table.values()))

    totals = {column: sums["instructions"] for column, sums in table.items()}
    assert all(totals[column] > count / 2 for column, count in COUNTS.items()), "the functions have other names now"
    return [column for column, count in COUNTS.items() if totals[column] > count * SLACK]


def count_requests(cluster):
    """Returns the costs of a request by column and stack."""
    # Under callgrind an OSD is so slow that it would take the load for a rest, and sweep.
    cluster.command("config set", who="osd", name="seastore_rewrite_in_place", value="never")
    for flag in "noscrub", "nodeep-scrub":
        cluster.command("osd set", key=flag)
    for osd in 1, 2:
        run("ceph", "osd", "primary-affinity", osd, 0)
    until("osd.0 is the primary of all PGs", lambda: is_clean(cluster))

    run("rbd", "create", "--size", "192M", "rbd/count")
    fio("--rw=write --bs=4M --iodepth=4 --size=192M")
    fio("--rw=randwrite --bs=4k --iodepth=32 --offset=128M --size=64M")
    results = measure("read", {"client": None}, 0) | measure("write", {"client": None}, 0)

    counted = ["osd.0", "osd.1"]
    for name in counted:
        cluster.start(name, [*CALLGRIND, f"--callgrind-out-file={DIRECTORY}/%p", *cluster.stop(name)])
    until("the OSDs are back", lambda: cluster.is_up(0) and cluster.is_up(1) and is_clean(cluster))
    primary, replica = map(cluster.pid, counted)

    # This brings the metadata into the caches again.
    fio("--rw=write:252k --bs=4k --offset=64M --size=64M --number_ios=256")
    results |= measure("read", {"OSD": primary}, 64)
    results |= measure("write", {"primary": primary, "replica": replica}, 64)
    # valgrind may take minutes to pass on a signal that can be caught. When it is killed, it leaves its pipes behind.
    for name in counted:
        cluster.kill(name)
    for pid in primary, replica:
        for pipe in Path(tempfile.gettempdir()).glob(f"vgdb-pipe-*-{pid}-by-*"):
            pipe.unlink()
    return results


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        DIRECTORY = Path(os.environ.get("KEEP") or temporary).absolute()
        DIRECTORY.mkdir(exist_ok=True)
        layout = ["--port", os.environ.get("PORT", "3300"), "--osds", "3", "--pool", "rbd:3:8"]
        own = Cluster(Path(temporary, "cluster"), *layout)
        os.environ |= {"GLIBC_TUNABLES": TUNABLES, "CEPH_CONF": own.conf}
        with own:
            too_high = report(count_requests(own))
    sys.exit(f"more than {SLACK - 1:.0%} above the recorded count: {', '.join(too_high)}" if too_high else 0)
