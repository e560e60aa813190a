#!/usr/bin/python3
"""Measures how much space a cluster saves on a disk's contents.

It copies each file to an image in a new pool with one replica, in requests of 4 to 16 KiB as a guest sends them. After
a rest it overwrites a fifth of the blocks at random. The pools stay, for other measurements. It works with Ceph too.
"""

import argparse
import json
import random
import sys
import time
from collections import deque
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import rados  # type: ignore[import-not-found]
import rbd  # type: ignore[import-not-found]

BLOCK = 4 << 10
ZEROS = bytes(BLOCK)
DEPTH = 32
# The space has to stay the same for this long. It is more than an OSD waits before it compresses.
REST_SECONDS = 30


@dataclass(frozen=True)
class Write:
    offset: int
    data: bytes


@dataclass(frozen=True)
class Result:
    pool: str
    data_bytes: int
    used_bytes: int
    ratio: float


def first_writes(contents: bytes, offsets: list[int]) -> list[Write]:
    generator = random.Random(1)
    writes: list[Write] = []
    limit = 0
    for at in offsets:
        block = contents[at : at + BLOCK]
        if writes and len(writes[-1].data) < limit and writes[-1].offset + len(writes[-1].data) == at:
            writes[-1] = Write(writes[-1].offset, writes[-1].data + block)
        else:
            writes.append(Write(at, block))
            limit = generator.randint(1, 4) * BLOCK
    return writes


def overwrites(contents: bytes, offsets: list[int]) -> list[Write]:
    chosen = random.Random(2).sample(offsets, len(offsets) // 5)
    return [Write(at, contents[at : at + BLOCK]) for at in chosen]


def send(image: Any, writes: list[Write]) -> None:
    flying: deque[Any] = deque()
    for write in writes:
        flying.append(image.aio_write(write.data, write.offset, lambda _: None))
        if len(flying) == DEPTH:
            flying.popleft().wait_for_complete_and_cb()
    image.flush()


def command(cluster: Any, prefix: str, **arguments: Any) -> Any:
    status, output, message = cluster.mon_command(json.dumps({"prefix": prefix, "format": "json", **arguments}), b"")
    if status:
        sys.exit(f"`ceph {prefix}` has failed: {message}")
    return json.loads(output or "null")


def used_after_rest(cluster: Any, pool: str) -> int:
    readings: deque[int] = deque(maxlen=REST_SECONDS)
    while len(readings) < REST_SECONDS or len(set(readings)) > 1:
        time.sleep(1)
        pools = command(cluster, "df")["pools"]
        readings.append(next(found["stats"]["bytes_used"] for found in pools if found["name"] == pool))
    return readings[0]


def measure(cluster: Any, file: Path, algorithm: str) -> Result:
    pool = f"{file.stem}-{algorithm}"
    print(f"writing {pool}", file=sys.stderr)
    command(cluster, "osd pool create", pool=pool, pg_num=8)
    command(cluster, "osd pool set", pool=pool, var="size", val="1", yes_i_really_mean_it=True)
    if algorithm != "none":
        command(cluster, "osd pool set", pool=pool, var="compression_algorithm", val=algorithm)
        command(cluster, "osd pool set", pool=pool, var="compression_mode", val="aggressive")

    contents = file.read_bytes()
    # A guest does not write its free space.
    offsets = [at for at in range(0, len(contents), BLOCK) if contents[at : at + BLOCK] != ZEROS]
    with cluster.open_ioctx(pool) as io:
        rbd.RBD().create(io, "disk", len(contents))
        with rbd.Image(io, "disk") as image:
            send(image, first_writes(contents, offsets))
            used_after_rest(cluster, pool)
            send(image, overwrites(contents, offsets))
            used = used_after_rest(cluster, pool)

            if image.read(0, len(contents)) != contents:
                sys.exit(f"the image in {pool} differs from {file}")

    data = len(offsets) * BLOCK
    return Result(pool, data, used, round(data / used, 2))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--conf", required=True, help="the cluster's ceph.conf")
    parser.add_argument("--algorithms", nargs="+", default=["none", "lz4", "zstd"])
    parser.add_argument("files", nargs="+", type=Path, help="images of file systems, or databases")
    options = parser.parse_args()

    with rados.Rados(conffile=options.conf, conf={"rbd_cache": "false"}) as cluster:
        for file in options.files:
            for algorithm in options.algorithms:
                print(json.dumps(asdict(measure(cluster, file, algorithm))), flush=True)


if __name__ == "__main__":
    main()
