#!/usr/bin/python3
"""Measures S3 through the same radosgw on several clusters of this machine, in turns.

    measure.py kermes=DIR/ceph.conf ceph=OTHER/ceph.conf

It starts a gateway for each cluster and measures PUT and GET of 4 KiB, and the listing of a large bucket. It reports
the median of the rounds, and the CPU time for each request in the gateway, the OSDs and this client. The OSDs are the
processes whose command line has "osd" in it and names the cluster's ceph.conf.

Use clusters that you will discard: the user and the objects stay. The listed bucket has index entries without objects,
copied from a real entry, because a listing reads nothing else and writing 100,000 objects would take minutes.
"""

import argparse
import contextlib
import itertools
import json
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import load
import rados  # type: ignore[import-not-found, import-untyped, unused-ignore]
from gateway import Gateway

OBJECT_BYTES = 4096
INDEX_POOL = "default.rgw.buckets.index"
INDEX_BATCH = 500
# More requests than a gateway answers in a second, so that signing stays outside the measured time.
SIGNED_PER_SECOND = 6000

Figures = dict[str, float]


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def find_osds(conf: Path) -> list[int]:
    pids = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            words = path.read_text(errors="replace").split("\0")
            if str(conf) in words and (
                words[0].endswith("ceph-osd") or words[1] == "osd"
            ):
                pids.append(int(path.parent.name))
    if not pids:
        sys.exit(f"no OSD of this machine was started with {conf}")
    return pids


def until(deadline: float, requests: Iterator[bytes]) -> Iterator[bytes]:
    return itertools.takewhile(lambda _: time.monotonic() < deadline, requests)


class System:
    """One cluster with its gateway."""

    def __init__(self, gateway: Gateway, options: argparse.Namespace) -> None:
        self.endpoint, self.options = gateway.endpoint, options
        self.processes = {
            "gateway": [gateway.process.pid],
            "osds": find_osds(gateway.conf),
            "client": [os.getpid()],
        }
        self.bucket, self.listed = f"{gateway.user}-objects", f"{gateway.user}-listed"
        self.written = 0
        creations = [
            self.endpoint.sign("PUT", f"/{bucket}")
            for bucket in (self.bucket, self.listed)
        ]
        load.run(self.endpoint, iter(creations), 1)
        self.fill_index(gateway)

    def fill_index(self, gateway: Gateway) -> None:
        first = "key-00000000"
        load.run(
            self.endpoint,
            iter([self.endpoint.sign("PUT", f"/{self.listed}/{first}", body=b"x")]),
            1,
        )
        bucket = json.loads(gateway.admin("bucket", "stats", "--bucket", self.listed))
        shards = [
            f".dir.{bucket['id']}.{shard}" for shard in range(bucket["num_shards"])
        ]
        with (
            rados.Rados(conffile=str(gateway.conf)) as cluster,
            cluster.open_ioctx(INDEX_POOL) as pool,
        ):
            entries = {}
            for shard in shards:
                with rados.ReadOpCtx() as read:
                    found, _ = pool.get_omap_vals_by_keys(read, (first,))
                    pool.operate_read_op(read, shard)
                    entries.update(found)
            for index, shard in enumerate(shards):
                names = [
                    f"key-{number:08}"
                    for number in range(1 + index, self.options.keys, len(shards))
                ]
                for start in range(0, len(names), INDEX_BATCH):
                    batch = tuple(names[start : start + INDEX_BATCH])
                    values = tuple(
                        entries[first].replace(first.encode(), name.encode())
                        for name in batch
                    )
                    with rados.WriteOpCtx() as write:
                        pool.set_omap(write, batch, values)
                        pool.operate_write_op(write, shard)

    def measure(self, work: Callable[[], int]) -> Figures:
        """Runs `work`, which returns how much it has done."""

        def cpu() -> Figures:
            return {
                name: sum(map(cpu_seconds, pids))
                for name, pids in self.processes.items()
            }

        before, started = cpu(), time.monotonic()
        count = work()
        figures = {"per_second": count / (time.monotonic() - started)}
        return figures | {
            f"{name}_us": (after - before[name]) / count * 1e6
            for name, after in cpu().items()
        }

    def send(self, requests: Iterator[bytes]) -> int:
        deadline = time.monotonic() + self.options.seconds
        return load.run(
            self.endpoint, until(deadline, requests), self.options.connections
        )

    def put(self) -> Figures:
        body = os.urandom(OBJECT_BYTES)
        numbers = range(
            self.written, self.written + int(SIGNED_PER_SECOND * self.options.seconds)
        )
        requests = [
            self.endpoint.sign("PUT", f"/{self.bucket}/{number}", body=body)
            for number in numbers
        ]

        def work() -> int:
            count = self.send(iter(requests))
            self.written += count
            return count

        return self.measure(work)

    def get(self) -> Figures:
        requests = [
            self.endpoint.sign("GET", f"/{self.bucket}/{number}")
            for number in range(self.written)
        ]
        return self.measure(lambda: self.send(itertools.cycle(requests)))

    def listing(self) -> Figures:
        def work() -> int:
            count = len(load.list_keys(self.endpoint, self.listed))
            if count != self.options.keys:
                sys.exit(f"{count} keys were listed, not {self.options.keys}")
            return count

        return self.measure(work)


WORKLOADS = {
    "PUT 4 KiB": System.put,
    "GET 4 KiB": System.get,
    "listed key": System.listing,
}


def print_table(medians: dict[str, dict[str, Figures]]) -> None:
    print(
        "| request | system | per second | gateway CPU, us | OSD CPU, us | client CPU, us | OSDs' share |"
    )
    print("| --- | --- | ---: | ---: | ---: | ---: | ---: |")
    for workload, systems in medians.items():
        for name, figures in systems.items():
            share = figures["osds_us"] / (figures["osds_us"] + figures["gateway_us"])
            cells = " | ".join(f"{figure:.1f}" for figure in figures.values())
            print(f"| {workload} | {name} | {cells} | {share:.0%} |")
    print()
    for workload, systems in medians.items():
        (first, ours), *others = systems.items()
        for name, theirs in others:
            rate, cpu = (
                ours[key] / max(theirs[key], 1e-9) for key in ("per_second", "osds_us")
            )
            print(
                f"{workload}: {first} has {rate:.2f} times the rate of {name}, and {cpu:.3f} times its OSD CPU"
            )


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("clusters", nargs="+", metavar="NAME=CEPH_CONF")
    parser.add_argument(
        "--rounds", type=int, default=3, help="turns of each cluster (default 3)"
    )
    parser.add_argument(
        "--seconds",
        type=float,
        default=3,
        help="length of a turn of PUT or GET (default 3)",
    )
    parser.add_argument(
        "--connections", type=int, default=16, help="requests in flight (default 16)"
    )
    parser.add_argument(
        "--keys",
        type=int,
        default=100_000,
        help="size of the listed bucket (default 100000)",
    )
    parser.add_argument(
        "--port",
        type=int,
        default=7480,
        help="port of the first gateway (default 7480)",
    )
    parser.add_argument("--format", choices=["plain", "json"], default="plain")
    options = parser.parse_args()
    medians: dict[str, dict[str, Figures]] = {}
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        systems = {}
        for port, cluster in enumerate(options.clusters, options.port):
            name, _, conf = cluster.partition("=")
            print(f"preparing {name}", file=sys.stderr)
            gateway = stack.enter_context(
                Gateway(Path(conf).resolve(), directory / name, port)
            )
            systems[name] = System(gateway, options)
        for workload, run in WORKLOADS.items():
            print(f"measuring {workload}", file=sys.stderr)
            rounds = [
                {name: run(system) for name, system in systems.items()}
                for _ in range(options.rounds)
            ]
            medians[workload] = {
                name: {
                    key: statistics.median(turns[name][key] for turns in rounds)
                    for key in figures
                }
                for name, figures in rounds[0].items()
            }
    if options.format == "json":
        print(json.dumps(medians, indent=2))
    else:
        print_table(medians)


if __name__ == "__main__":
    main()
