#!/usr/bin/python3
"""Counts the user instructions of each turn of an OSD under a light load, through a checkpoint and several ticks.

A request waits for the turn that is running when it arrives, so the longest turns are the tail of a light load. It fails if
one takes more than LIMIT times the instructions of an ordinary turn, which is the median of those that take a request.
$KERMES is a release build. With KEEP=DIRECTORY, callgrind's file stays there. docs/method.md#the-length-of-a-turn
"""

import collections
import json
import os
import random
import re
import statistics
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from harness import Cluster, run, until

LIMIT = 10
# The turn in which a checkpoint freezes visits each page that it rewrites. tests/exclusions.md
FREEZE_LIMIT = 25
OBJECTS, BLOCKS, BLOCK = 140, 1024, 4096
# Enough to fill the PGs' logs, whose tables then no longer grow.
AGEING_WRITES = 60_000
# The writes between two looks at the number of checkpoints.
BATCH = 50
END_OF_TURN = "<osd::node::OsdNode as types::node::Node>::next_deadline"
CALLGRIND = ["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no", "--dump-line=no", "--combine-dumps=yes"]
# callgrind would count each byte of a `rep stosb` or `rep movsb` as an instruction.
TUNABLES = "glibc.cpu.x86_rep_stosb_threshold=1000000:glibc.cpu.x86_rep_movsb_threshold=1000000"
REQUEST = re.compile(r"Requests>::start$|Pg>::on_rep_op$")
CHECKPOINT = re.compile(r"seastore::checkpointer::output")
FREEZE = re.compile(r"Pager>::freeze$")
# This script's own questions for the counters.
COMMAND = re.compile(r"serde_json")


@dataclass
class Turn:
    """The instructions of one turn: in each function itself, and in each with all that it calls."""

    own: collections.Counter = field(default_factory=collections.Counter)
    inclusive: collections.Counter = field(default_factory=collections.Counter)

    def instructions(self) -> int:
        return self.own.total()

    def runs(self, pattern: re.Pattern) -> bool:
        return any(map(pattern.search, self.own))

    def cause(self) -> str:
        """The innermost of our functions that takes more than half of the turn."""
        ours = [name for name in self.inclusive if re.match(r"<?(osd|seastore|messenger|runtime)::", name)]
        large = [name for name in ours if 2 * self.inclusive[name] > self.instructions()]
        return min(large, key=self.inclusive.get, default="several")


def read_turns(path: Path) -> Iterator[Turn]:
    names, turn, is_of_call = {}, Turn(), False

    def name_of(text: str) -> str:
        number, _, name = text.strip().partition(" ")
        return names.setdefault(number, name)

    for line in path.open(errors="replace"):
        if line.startswith("totals:"):
            yield turn
            turn = Turn()
        elif line.startswith("fn="):
            function = name_of(line[3:])
        elif line.startswith("cfn="):
            called = name_of(line[4:])
        elif line.startswith("calls="):
            is_of_call = True
        elif line[0] in "0123456789+-*":
            cost = int([*line.split(), 0][1])
            if is_of_call:
                turn.inclusive[called] += cost
            else:
                turn.own[function] += cost
            is_of_call = False


class Guest:
    """Random requests of 4 KiB to objects that fill the OSDs to 60%."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.pool, self.random = cluster, cluster.client.open_ioctx("rbd"), random.Random(1)

    def place(self) -> tuple[str, int]:
        return str(self.random.randrange(OBJECTS)), self.random.randrange(BLOCKS) * BLOCK

    def age(self) -> None:
        for number in range(OBJECTS):
            self.pool.write_full(str(number), self.random.randbytes(BLOCKS * BLOCK))
        for _ in range(AGEING_WRITES // 100):
            places = [self.place() for _ in range(100)]
            for write in [self.pool.aio_write(name, self.random.randbytes(BLOCK), offset) for name, offset in places]:
                write.wait_for_complete()

    def write(self, count: int, reads_each: int = 0) -> None:
        """One request is in flight, so each has its own turns, however slow the OSD is."""
        for _ in range(count):
            name, offset = self.place()
            self.pool.write(name, self.random.randbytes(BLOCK), offset)
            for name, offset in [self.place() for _ in range(reads_each)]:
                self.pool.read(name, BLOCK, offset)

    def checkpoints(self) -> int:
        request = json.dumps({"prefix": "perf dump", "logger": "store-shard-0"})
        return json.loads(self.cluster.client.osd_command(0, request, b"")[1])["store-shard-0"]["checkpoints"]

    def write_until_checkpoint(self, reads_each: int = 0) -> int:
        """Returns the number of writes."""
        before, count = self.checkpoints(), 0
        while self.checkpoints() == before:
            self.write(BATCH, reads_each)
            count += BATCH
        return count


def record(cluster: Cluster, path: Path) -> None:
    """Counting is slow, so it begins shortly before a checkpoint is due."""
    for flag in "noscrub", "nodeep-scrub":
        cluster.command("osd set", key=flag)
    # Under callgrind an OSD is so slow that it would take the load for a rest, and sweep.
    cluster.command("config set", who="osd", name="seastore_rewrite_in_place", value="never")
    guest = Guest(cluster)
    guest.age()

    options = [f"--dump-before={END_OF_TURN}", f"--callgrind-out-file={path}"]
    cluster.start("osd.0", [*CALLGRIND, *options, *cluster.stop("osd.0")], GLIBC_TUNABLES=TUNABLES)
    until("osd.0 is back", lambda: cluster.is_up(0) and cluster.states() == {"active+clean"})
    guest.write_until_checkpoint()
    period = guest.write_until_checkpoint()
    guest.write(period - 6 * BATCH)

    pid = cluster.pid("osd.0")
    run("callgrind_control", "--instr=on", pid)
    guest.write_until_checkpoint(reads_each=2)
    # valgrind may take minutes to pass on a signal that can be caught. When it is killed, it leaves its pipes behind.
    cluster.kill("osd.0")
    for pipe in Path(tempfile.gettempdir()).glob(f"vgdb-pipe-*-{pid}-by-*"):
        pipe.unlink()


def report(path: Path) -> int:
    """Prints the longest turn of each cause, and returns how many turns are too long."""
    turns = [turn for turn in read_turns(path) if not turn.runs(COMMAND)]
    assert any(turn.runs(CHECKPOINT) for turn in turns), "no checkpoint was counted, or its functions have other names now"
    ordinary = statistics.median(turn.instructions() for turn in turns if turn.runs(REQUEST))
    print(f"{len(turns)} turns; an ordinary one takes {ordinary:,.0f} instructions")

    by_cause = collections.defaultdict(list)
    for turn in sorted(turns, key=Turn.instructions, reverse=True):
        if turn.instructions() > LIMIT / 3 * ordinary:
            by_cause[turn.cause()].append(turn.instructions())
    print(f"{'turns':>6}{'longest':>12}{'ratio':>7}  cause")
    for cause, counts in by_cause.items():
        print(f"{len(counts):6}{counts[0]:12,}{counts[0] / ordinary:7.1f}  {cause}")
    return sum(turn.instructions() > (FREEZE_LIMIT if turn.runs(FREEZE) else LIMIT) * ordinary for turn in turns)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        counts = Path(os.environ.get("KEEP") or temporary, "turns").absolute()
        layout = ["--port", os.environ.get("PORT", "3300"), "--osds", "3", "--osd-size", "1GiB", "--pool", "rbd:3:32"]
        with Cluster(Path(temporary, "cluster"), *layout) as own:
            record(own, counts)
        too_long = report(counts)
    sys.exit(f"turns that take too many instructions: {too_long}" if too_long else 0)
