#!/usr/bin/python3
"""A 4+2 pool on six OSDs, used through librados and librbd, keeps every byte while any two OSDs are lost."""

import os
import random

import rbd
from harness import Cluster, until

MIB = 1 << 20
IMAGE_SIZE = 8 * MIB
LAYOUT = ["--osds", 6, "--osd-size", "512MiB", "--pool", "rbd:3:4", "--pool", "ec:4+2:4"]
cluster = Cluster("coded", "--port", os.environ["PORT"], *LAYOUT)
command = cluster.command
generator = random.Random(1)


def pgs():
    return command("pg ls-by-pool", poolstr="ec")["pg_stats"]


def kill(osd):
    cluster.kill(f"osd.{osd}")
    until(f"osd.{osd} is down", lambda: not cluster.is_up(osd))


def overwrite(model, write):
    for size in (1, 4096, 4096, 70000, 2 * MIB):
        data = generator.randbytes(min(size, len(model)))
        offset = generator.randrange(len(model) - len(data) + 1)
        write(data, offset)
        model[offset : offset + len(data)] = data


def write_everywhere():
    for name, model in objects.items():
        overwrite(model, lambda data, offset, name=name: pool.write(name, data, offset))
    for image, model in images:
        overwrite(model, image.write)
        image.flush()


def verify():
    for name, model in objects.items():
        assert pool.read(name, len(model) + 1) == model, name
    for image, model in images:
        assert image.read(0, IMAGE_SIZE) == model, image.get_name()
    for snapshot, model in snapshots:
        assert snapshot.read(0, IMAGE_SIZE) == model, (
            f"snapshot of {snapshot.get_name()}"
        )


def space():
    return next(
        entry["stats"] for entry in command("df")["pools"] if entry["name"] == "ec"
    )


cluster.up()
client = cluster.connect(rbd_cache="false")
pool, replicated = client.open_ioctx("ec"), client.open_ioctx("rbd")

sizes = (1, 4096, 100_001, MIB, 4 * MIB, 4 * MIB + 1, 9 * MIB - 7)
objects = {f"object.{size}": bytearray(generator.randbytes(size)) for size in sizes}
for name, model in objects.items():
    pool.write_full(name, bytes(model))
until("df shows the objects", lambda: space()["stored"] == sum(sizes))
until(
    "they take about 1.5 times their size",
    lambda: 1.49 < space()["bytes_used"] / sum(sizes) < 1.6,
)

rbd.RBD().create(replicated, "data-pool", IMAGE_SIZE, data_pool="ec")
rbd.RBD().create(pool, "entirely", IMAGE_SIZE)
places = ((replicated, "data-pool"), (pool, "entirely"))
images = [
    (rbd.Image(*place), bytearray(generator.randbytes(IMAGE_SIZE))) for place in places
]
for image, model in images:
    image.write(bytes(model), 0)
    image.create_snap("first")
snapshots = [
    (rbd.Image(*place, snapshot="first"), bytes(model))
    for place, (_, model) in zip(places, images)
]
write_everywhere()
verify()

# Each pair must be rebuilt from the others before the next is lost.
for name, min_size in (("ec", "4"), ("rbd", "1")):
    command("osd pool set", pool=name, var="min_size", val=min_size)
for pair in ((0, 1), (2, 3), (4, 5)):
    for osd in pair:
        kill(osd)
    verify()
    write_everywhere()
    cluster.up()
    until(
        "all PGs are clean",
        lambda: all(
            pg["state"] == "active+clean" and max(pg["up"]) < 6 for pg in pgs()
        ),
    )
verify()

stamps = {pg["pgid"]: pg["last_deep_scrub_stamp"] for pg in pgs()}
command("osd pool deep-scrub", who=["ec"])
until(
    "all PGs are scrubbed",
    lambda: all(pg["last_deep_scrub_stamp"] != stamps[pg["pgid"]] for pg in pgs()),
)
assert not any("inconsistent" in pg["state"] for pg in pgs())
for image, _ in images + snapshots:
    image.close()
