#!/usr/bin/python3
"""Measures the default file system of one or more clusters through libcephfs, in interleaved rounds.

It reports the median round of each workload. For daemons on this host it also reports the CPU time that the metadata
servers and the OSDs spend for each file or MiB. The files are in a new directory, which is removed at the end.
"""

import argparse
import contextlib
import json
import os
import sys
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import asdict, dataclass
from multiprocessing import get_context
from pathlib import Path
from typing import Any

import cephfs  # type: ignore[import-not-found]
import rados  # type: ignore[import-not-found]

SMALL = os.urandom(4 << 10)
LARGE = bytes(range(256)) * (16 << 10)
MIB = 1 << 20


@dataclass(frozen=True)
class Job:
    """The work of one client in one round."""

    conf: str
    directory: str
    seconds: float
    mib: int


@dataclass(frozen=True)
class Result:
    """One round. A unit is a file or a MiB. A CPU time is `None` if no such daemon runs on this host."""

    per_second: float
    mds_us_per_unit: float | None
    osd_us_per_unit: float | None
    client_us_per_unit: float


@contextlib.contextmanager
def mounted(conf: str) -> Iterator[Any]:
    fs = cephfs.LibCephFS(conffile=conf)
    try:
        fs.mount()
        yield fs
    finally:
        fs.shutdown()


def create_small(fs: Any, job: Job) -> int:
    count, end = 0, time.monotonic() + job.seconds
    while time.monotonic() < end:
        file = fs.open(
            f"{job.directory}/{count}", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644
        )
        fs.write(file, SMALL, 0)
        fs.fsync(file, 0)
        fs.close(file)
        count += 1
    return count


def write_large(fs: Any, job: Job) -> int:
    file = fs.open(
        f"{job.directory}/large", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644
    )
    written = sum(
        fs.write(file, LARGE, offset) for offset in range(0, job.mib * MIB, len(LARGE))
    )
    fs.fsync(file, 0)
    fs.close(file)
    return int(written) // MIB


def read_large(fs: Any, job: Job) -> int:
    """Reads the file of `write_large`. The mount is new, so nothing comes from the client's cache."""
    file = fs.open(f"{job.directory}/large", os.O_RDONLY)
    offsets = range(0, job.mib * MIB, len(LARGE))
    if any(fs.read(file, offset, len(LARGE)) != LARGE for offset in offsets):
        raise OSError(f"{job.directory}/large is not what was written")
    fs.close(file)
    return len(offsets) * len(LARGE) // MIB


Workload = Callable[[Any, Job], int]
WORKLOADS: list[tuple[str, str, Workload]] = [
    ("create, write 4 KiB, fsync, close", "file", create_small),
    ("sequential write", "MiB", write_large),
    ("sequential read", "MiB", read_large),
]


def run_client(workload: Workload, job: Job) -> tuple[int, float, float, float]:
    """Returns the units done, the times at which the work began and ended, and this process's CPU time."""
    with mounted(job.conf) as fs:
        with contextlib.suppress(cephfs.ObjectExists):
            fs.mkdirs(job.directory, 0o755)
        begin, cpu = time.monotonic(), time.process_time()
        units = workload(fs, job)
        return units, begin, time.monotonic(), time.process_time() - cpu


def listening_processes(addresses: set[str]) -> set[Path]:
    """The directories in /proc of the processes that listen at these IPv4 addresses."""
    sockets = set()
    for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
        fields = line.split()
        host, port = fields[1].split(":")
        ip = ".".join(map(str, int(host, 16).to_bytes(4, sys.byteorder)))
        if fields[3] == "0A" and f"{ip}:{int(port, 16)}" in addresses:
            sockets.add(f"socket:[{fields[9]}]")
    found = set()
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if any(
                os.readlink(descriptor) in sockets
                for descriptor in (process / "fd").iterdir()
            ):
                found.add(process)
    return found


def cpu_seconds(processes: set[Path]) -> float:
    fields = [
        (process / "stat").read_text().rpartition(")")[2].split()
        for process in processes
    ]
    return sum(int(stat[11]) + int(stat[12]) for stat in fields) / os.sysconf(
        "SC_CLK_TCK"
    )


class Cluster:
    """A cluster to measure, with the processes of its metadata servers and of its OSDs."""

    def __init__(self, argument: str) -> None:
        name, _, self.conf = argument.rpartition("=")
        self.name = name or self.conf
        self.directory = f"/bench-{uuid.uuid4()}"
        with rados.Rados(conffile=self.conf) as client:
            fs_map, osd_map = (
                json.loads(
                    client.mon_command(
                        json.dumps({"prefix": prefix, "format": "json"}), b""
                    )[1]
                )
                for prefix in ("fs dump", "osd dump")
            )
        servers = [
            daemon["addrs"]
            for fs in fs_map["filesystems"]
            for daemon in fs["mdsmap"]["info"].values()
        ]
        if not servers:
            sys.exit(f"{self.name} has no file system with a metadata server")
        self.processes = [
            listening_processes(
                {addr["addr"] for addrs in daemons for addr in addrs["addrvec"]}
            )
            for daemons in (servers, [osd["public_addrs"] for osd in osd_map["osds"]])
        ]

    def measure(
        self, clients: ProcessPoolExecutor, workload: Workload, jobs: list[Job]
    ) -> Result:
        before = [cpu_seconds(processes) for processes in self.processes]
        counts, begins, ends, client_cpu = zip(
            *clients.map(run_client, [workload] * len(jobs), jobs), strict=True
        )
        units = sum(counts)
        mds, osd = (
            1e6 * (cpu_seconds(processes) - start) / units if processes else None
            for processes, start in zip(self.processes, before, strict=True)
        )
        return Result(
            units / (max(ends) - min(begins)), mds, osd, 1e6 * sum(client_cpu) / units
        )

    def clean(self) -> None:
        with mounted(self.conf) as fs, contextlib.suppress(cephfs.ObjectNotFound):
            remove(fs, self.directory.encode())


def remove(fs: Any, directory: bytes) -> None:
    with fs.opendir(directory) as handle:
        entries = [
            entry
            for entry in iter(lambda: fs.readdir(handle), None)
            if entry.d_name not in (b".", b"..")
        ]
    for entry in entries:
        path = directory + b"/" + entry.d_name
        if entry.is_dir():
            remove(fs, path)
        else:
            fs.unlink(path)
    fs.rmdir(directory)


def print_table(medians: dict[str, dict[str, Result]]) -> None:
    for title, unit, _ in WORKLOADS:
        print(
            f"\n{title}\n{'':12}{unit + '/s':>10}{'ratio':>8}{'MDS':>9}{'OSDs':>9}{'client':>9}  us of CPU per {unit}"
        )
        last = list(medians[title].values())[-1]
        for name, result in medians[title].items():
            times = (
                result.mds_us_per_unit,
                result.osd_us_per_unit,
                result.client_us_per_unit,
            )
            cells = "".join(f"{'-':>9}" if us is None else f"{us:9.0f}" for us in times)
            print(
                f"{name:12}{result.per_second:10.0f}{result.per_second / last.per_second:8.2f}{cells}"
            )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "clusters",
        nargs="+",
        metavar="[NAME=]CEPH_CONF",
        help="ratios are to the last cluster",
    )
    parser.add_argument(
        "--clients",
        type=int,
        default=1,
        help="processes, each with its own mount (%(default)s)",
    )
    parser.add_argument(
        "--rounds", type=int, default=3, help="rounds of each workload (%(default)s)"
    )
    parser.add_argument(
        "--seconds",
        type=float,
        default=3,
        help="length of a round of small files (%(default)s)",
    )
    parser.add_argument(
        "--mib",
        type=int,
        default=256,
        help="size of each client's large file (%(default)s)",
    )
    parser.add_argument("--keep", action="store_true", help="do not remove the files")
    parser.add_argument("--format", choices=("plain", "json"), default="plain")
    args = parser.parse_args()
    if min(args.clients, args.rounds, args.seconds, args.mib) <= 0:
        parser.error("counts and sizes must be positive")
    clusters = [Cluster(argument) for argument in args.clusters]
    medians: dict[str, dict[str, Result]] = {}
    with contextlib.ExitStack() as stack:
        for cluster in [] if args.keep else clusters:
            stack.callback(cluster.clean)
        clients = stack.enter_context(
            ProcessPoolExecutor(args.clients, get_context("spawn"))
        )
        for title, _, workload in WORKLOADS:
            results: dict[str, list[Result]] = {
                cluster.name: [] for cluster in clusters
            }
            for number in range(args.rounds):
                for cluster in clusters:
                    print(
                        f"{title}: round {number + 1} of {args.rounds}, {cluster.name}",
                        file=sys.stderr,
                    )
                    directories = [
                        f"{cluster.directory}/{number}.{client}"
                        for client in range(args.clients)
                    ]
                    jobs = [
                        Job(cluster.conf, directory, args.seconds, args.mib)
                        for directory in directories
                    ]
                    results[cluster.name].append(
                        cluster.measure(clients, workload, jobs)
                    )
            medians[title] = {
                name: sorted(rounds, key=lambda result: result.per_second)[
                    len(rounds) // 2
                ]
                for name, rounds in results.items()
            }
    if args.format == "json":
        print(json.dumps(medians, default=asdict, indent=2))
    else:
        print_table(medians)


if __name__ == "__main__":
    main()
