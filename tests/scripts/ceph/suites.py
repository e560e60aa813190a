#!/usr/bin/python3
"""Runs Ceph's own gtest programs against Kermes, each on a new cluster, and judges them by expected.toml.

A run fails if a case fails in a way that this list does not name, if a listed case passes, or if a daemon exits.
"""

import argparse
import collections
import concurrent.futures
import dataclasses
import fnmatch
import itertools
import os
import queue
import re
import select
import shutil
import signal
import subprocess
import sys
import time
import tomllib
from pathlib import Path

from _cluster import PORT, RELEASES, TARGET, cluster, release_directory

PREFIX = "ceph_test_"
# A case that takes longer than this hangs.
HANG_SECONDS = 1800
PORTS_PER_CLUSTER = 25
# This is neither root nor nobody, to whom some cases give a file that they then expect not to open.
USER = 65533
# These are Ceph's default, which `dev up` raises, and a limit that lets programs make many pools.
CONFIG = {"osd_max_object_size": str(128 << 20), "mon_max_pg_per_osd": "10000"}
ENTRY_KEYS = {"reason", "cases", "output", "then", "releases", "run", "sometimes"}


@dataclasses.dataclass(frozen=True)
class Family:
    """Programs that need the same cluster, and that share a row of the report."""

    patterns: tuple
    up_options: tuple = ()
    # The cases that skip themselves in one of these environments are run again in the next.
    environments: tuple = ({},)
    # The C source of a library to preload.
    preload: str | None = None
    unprivileged: bool = False
    # The suites of a long program are divided among this many clusters.
    shards: int = 1


FAMILIES = {
    # Images have the default features of `rbd create`, then also striping or journaling, and last format 1.
    "librbd": Family(
        ("librbd",),
        environments=({"RBD_FEATURES": "61"}, {"RBD_FEATURES": "63"}, {"RBD_FEATURES": "125"}, {}),
        preload="fast_luks.c",
        shards=4,
    ),
    # Root is exempt from the permission checks that some cases expect to fail.
    "libcephfs": Family(("libcephfs*",), up_options=("--fs",), unprivileged=True),
    "rados": Family(("rados_api_*", "neorados_*")),
    "cls": Family(("cls_*", "neocls_*")),
}
# These are clients of a gateway's admin API, and Ceph builds them without the call that would run their cases.
EMPTY = ("cls_rgw_meta", "cls_rgw_admin_*")
# What `--short` runs: the cases that check the most for their CPU time, and that depend on no duration.
SHORT = [
    "rados_api_snapshots*",
    "cls_rbd",
    "librbd:*Copyup*:TestLibRBD.TestClone:TestLibRBD.BreakLock:DiffIterateTest/0.*Deterministic",
    "libcephfs_lazyio",
    "rados_api_c_*_operations",
    "rados_api_cmd",
    "rados_api_io*",
    "rados_api_list",
    "rados_api_lock:-*Dur*",
    "rados_api_stat_pp",
]


def matches(name, patterns):
    return any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)


def row_of(name):
    """Returns the key of a program's family, or None."""
    if matches(name, EMPTY):
        return None
    return next((row for row, family in FAMILIES.items() if matches(name, family.patterns)), None)


class Expectations:
    """The entries of expected.toml that hold for one release."""

    def __init__(self, release):
        entries = tomllib.loads(Path(__file__).with_name("expected.toml").read_text()).get("failure", [])
        for entry in entries:
            if not entry.get("reason") or entry.keys() - ENTRY_KEYS:
                sys.exit(f"expected.toml: this entry has no reason, or an unknown key: {entry}")
            if bool(entry.get("output")) != entry.get("run", True):
                sys.exit(f"expected.toml: an entry must have either `output` or `run = false`: {entry}")
        self.entries = [entry for entry in entries if release in entry.get("releases", RELEASES)]

    def excuses(self, program, case, failures):
        """Whether each of a case's failed assertions prints what an entry expects."""
        return bool(failures) and any(
            re.search(entry["output"], failures[0])
            and all("then" in entry and re.search(entry["then"], failure) for failure in failures[1:])
            for entry in self.entries
            if matches(f"{program}:{case}", entry["cases"])
        )

    def may_pass(self, program, case):
        return not any(matches(f"{program}:{case}", e["cases"]) for e in self.entries if not e.get("sometimes"))

    def is_run(self, program, case):
        return not any(matches(f"{program}:{case}", e["cases"]) for e in self.entries if not e.get("run", True))


def tail(output):
    return "\n".join(output[-30:])


def failures_in(output):
    """Returns the message of each failed assertion in a case's output, with single spaces between its words."""
    return [" ".join(part.split()) for part in re.split(r": Failure$", "\n".join(output), flags=re.MULTILINE)[1:]]


def shard_of(cases, shard, shards):
    """Returns one shard of the cases. A suite stays together, since its cases rely on what earlier ones leave."""
    parts = [[] for _ in range(shards)]
    for _, suite in itertools.groupby(cases, lambda case: case.partition(".")[0]):
        min(parts, key=len).extend(suite)
    return parts[shard]


def lines_of(process):
    """Yields the lines that a process prints, and kills it if no case begins for HANG_SECONDS."""
    pending, deadline = b"", time.monotonic() + HANG_SECONDS
    while select.select([process.stdout], [], [], max(0, deadline - time.monotonic()))[0]:
        data = os.read(process.stdout.fileno(), 1 << 16)
        if not data:
            yield pending.decode(errors="replace")
            return
        *lines, pending = (pending + data).split(b"\n")
        yield from (line.decode(errors="replace") for line in lines)
        if any(b"[ RUN      ]" in line for line in lines):
            deadline = time.monotonic() + HANG_SECONDS
        elif time.monotonic() > deadline:
            break
    process.kill()
    yield f"killed after {HANG_SECONDS} s"


class Program:
    """One shard of a gtest program of one release, and the results of its cases."""

    def __init__(self, release, name, gtest_filter, shard, logs):
        self.release, self.name, self.filter, self.shard = release, name, gtest_filter, shard
        self.row = row_of(name)
        self.family = FAMILIES[self.row]
        self.title = f"{release}-{name}" + (f"-{shard}" if self.family.shards > 1 else "")
        self.expectations = Expectations(release)
        self.log = logs / f"ceph-{self.title}.log"
        self.counts = collections.Counter()
        self.findings = []
        self.environment, self.skipped = {}, []

    def run(self, port):
        self.log.write_text("")
        cases = None
        for environment in self.family.environments:
            self.environment, self.skipped = environment, []
            try:
                self.run_on_clusters(port, cases)
            except AssertionError as failure:
                self.fail_each([str(failure)])
                return
            cases = self.skipped
        self.counts["skipped"] = len(cases)

    def run_on_clusters(self, port, left):
        """Runs the cases in `left`, or all. After a case that ends the program, the others get a new cluster."""
        while left is None or left:
            with cluster(self.release, port, self.family.up_options) as running:
                for name, value in CONFIG.items():
                    running.command("config set", who="global", name=name, value=value)
                if left is None:
                    cases = shard_of(self.list_cases(running), self.shard, self.family.shards)
                    left = [case for case in cases if self.expectations.is_run(self.name, case)]
                    self.counts["not run"] = len(cases) - len(left)
                if left:
                    left = self.run_cases(running, left)

    def start(self, running, *arguments):
        command = [PREFIX + self.name, *arguments]
        work = running.directory.with_name("work")
        work.mkdir(exist_ok=True)
        environment = running.environment | self.environment | {"TMPDIR": str(work)}
        if self.family.preload:
            source, library = Path(__file__).with_name(self.family.preload), work / "preload.so"
            subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True)
            command = ["env", "LD_PRELOAD=./preload.so", *command]
        if self.family.unprivileged:
            shutil.copyfile(running.directory / "ceph.client.admin.keyring", work / "keyring")
            (work / "ceph.conf").write_text(f"{Path(running.conf).read_text()}keyring = {work}/keyring\n")
            for path in (work, work / "keyring", work / "ceph.conf"):
                os.chown(path, USER, USER)
            environment["CEPH_CONF"] = str(work / "ceph.conf")
            command = ["chroot", f"--userspec={USER}:{USER}", "--skip-chdir", "/", *command]
        command = [release_directory(self.release) / "run", *command]
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.Popen(command, cwd=work, env=environment, **pipes)

    def list_cases(self, running):
        """Returns the cases that the filter selects. Some programs connect before they list them."""
        with self.start(running, "--gtest_list_tests", f"--gtest_filter={self.filter}") as process:
            lines = list(lines_of(process))
        cases, suite = [], None
        for line in lines:
            if found := re.fullmatch(r"([\w/]+\.)(  # .*)?", line):
                suite = found[1]
            elif suite and (found := re.fullmatch(r"  ([\w/]+)(  # .*)?", line)):
                cases.append(suite + found[1])
        if process.returncode != 0:
            self.fail_each([f"listing the cases ended with {process.returncode}:\n" + "\n".join(lines[-20:])])
        return [case for case in cases if "DISABLED_" not in case]

    def run_cases(self, running, cases):
        """Runs the program once, and returns the cases that are left to run."""
        left, current, has_failed = list(cases), None, False
        output = []
        with self.start(running, f"--gtest_filter={':'.join(cases)}") as process, self.log.open("a") as log:
            for line in lines_of(process):
                print(line, file=log, flush=True)
                output.append(line[:300])
                found = re.search(r"\[ +(RUN|OK|FAILED|SKIPPED) +\] ([\w/]+\.[\w/]+)", line)
                if found and found[1] == "RUN":
                    current = found[2]
                    output.clear()
                elif found and found[2] == current:
                    # Some cases skip themselves with a message, which gtest counts as a pass.
                    is_skipped = found[1] == "OK" and any("SKIPPING" in line for line in output)
                    self.judge(current, "SKIPPED" if is_skipped else found[1], output)
                    left.remove(current)
                    current, has_failed = None, has_failed or found[1] == "FAILED"
        if process.returncode == -signal.SIGINT:
            raise KeyboardInterrupt
        if current:
            # No entry excuses a crash or a hang.
            self.fail_each([f"{current} ends the program with {process.returncode}:\n" + tail(output)])
            left.remove(current)
            return left
        if left or process.returncode != int(has_failed):
            self.fail_each([f"it ended with {process.returncode}, {len(left)} cases early:\n" + tail(output)])
        return []

    def judge(self, case, result, output):
        if result == "SKIPPED":
            self.skipped.append(case)
        elif result == "OK" and not self.expectations.may_pass(self.name, case):
            self.fail_each([f"{case} passes, but expected.toml lists it"])
        elif result == "OK":
            self.counts["passed"] += 1
        elif self.expectations.excuses(self.name, case, failures_in(output)):
            self.counts["failed as expected"] += 1
        else:
            self.fail_each([f"{case} fails:\n" + tail(output)])

    def fail_each(self, findings):
        self.counts["FAILED"] += len(findings)
        self.findings += findings


def select_programs(release, selectors, logs):
    """Returns the programs that selectors of the form PROGRAM[:FILTER] name, in the order of the selectors."""
    names = sorted(path.name.removeprefix(PREFIX) for path in release_directory(release).glob(f"bin/{PREFIX}*"))
    filters = collections.defaultdict(list)
    for selector in selectors:
        pattern, _, gtest_filter = selector.removeprefix(PREFIX).partition(":")
        for name in filter(row_of, fnmatch.filter(names, pattern)):
            filters[name].append(gtest_filter or "*")
    return [
        Program(release, name, ":".join(parts), shard, logs)
        for name, parts in filters.items()
        for shard in range(FAMILIES[row_of(name)].shards)
    ]


def describe(counts):
    kinds = ("passed", "FAILED", "failed as expected", "skipped", "not run")
    return ", ".join(f"{counts[kind]} {kind}" for kind in kinds if counts[kind]) or "no cases"


def run_all(programs, jobs):
    ports = queue.SimpleQueue()
    for job in range(jobs):
        ports.put(PORT + job * PORTS_PER_CLUSTER)

    def run_one(program):
        port, begin = ports.get(), time.monotonic()
        try:
            program.run(port)
        finally:
            ports.put(port)
        lines = [f"{program.title}: {finding}" for finding in program.findings]
        lines.append(f"{program.title:<36} {time.monotonic() - begin:>5.0f} s  {describe(program.counts)}")
        print("\n".join(lines), flush=True)

    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        list(pool.map(run_one, programs))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "selectors",
        nargs="*",
        metavar="PROGRAM[:FILTER]",
        help="a program such as cls_rbd or 'rados_api_*', and a filter of gtest; by default all",
    )
    parser.add_argument("--release", type=int, choices=RELEASES, help="by default both")
    parser.add_argument("--short", action="store_true", help="run the selection of the default suite")
    parser.add_argument("--jobs", type=int, choices=range(1, 5), default=2, help="clusters at once")
    parser.add_argument("--logs", type=Path, default=TARGET / "test-logs", help="directory of the programs' output")
    args = parser.parse_args()
    everything = [pattern for family in FAMILIES.values() for pattern in family.patterns]
    selectors = args.selectors or (SHORT if args.short else everything)
    releases = [args.release] if args.release else RELEASES
    args.logs.mkdir(parents=True, exist_ok=True)
    programs = [program for release in releases for program in select_programs(release, selectors, args.logs)]
    run_all(programs, args.jobs)

    rows = collections.defaultdict(collections.Counter)
    for program in programs:
        rows[f"Ceph {program.release}, {program.row}"] += program.counts
        for finding in program.findings:
            print(f"{program.log}: {finding.splitlines()[0].rstrip(':')}")
    for row, counts in rows.items():
        print(f"{row}: {describe(counts)}")
    total = sum(rows.values(), collections.Counter())
    print(describe(total))
    return 1 if total["FAILED"] or not total else 0


if __name__ == "__main__":
    sys.exit(main())
