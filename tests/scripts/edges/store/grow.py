"""A full OSD with two cores gets a disk ten times as large, and the write that waited for space completes."""

import os
import subprocess

from harness import KERMES, Cluster, until

PORT = int(os.environ["PORT"])
cluster = Cluster("grow", "--port", PORT, "--web-port", PORT + 90)
DIR = cluster.directory
DEVICE = DIR / "osd.0" / "block"
MIB = 1 << 20
# Twice this fits between the full ratio and the reserve. A larger write could wait below that ratio.
OBJECT_BYTES = MIB // 2


def kermes(*args, code=0):
    done = subprocess.run([KERMES, *map(str, args)], capture_output=True, text=True, check=False)
    assert done.returncode == code, (args, done.stdout, done.stderr)
    return done.stdout + done.stderr


def osd_df():
    return cluster.command("osd df")["nodes"][0]


def warnings():
    return sum(log.read_text().count("the device is larger than its store") for log in DIR.rglob("osd.0.log"))


def contents(number):
    return number.to_bytes(4, "little") * (OBJECT_BYTES // 4)


def waits_for_space(write):
    until("a write ends or waits", lambda: write.is_complete() or "OSD_FULL" in cluster.checks())
    return not write.is_complete()


def write_until_full(pool):
    """Returns the number of objects, and the last write, which waits."""
    for number in range(1000):
        write = pool.aio_write_full(f"o{number}", contents(number))
        if waits_for_space(write):
            return number + 1, write
    raise AssertionError("the OSD never became full")


cluster.up("--osds", 1, "--cores-per-osd", 2, "--shards", 2, "--osd-size", "128MiB", "--pool", "p:1:4")
with cluster.client.open_ioctx("p") as pool:
    count, waiting = write_until_full(pool)
    before = osd_df()
    os.truncate(DEVICE, 1280 * MIB)
    assert "in use" in kermes("store", "grow", "--device", DEVICE, code=2)

    # A restart alone reports the space, and leaves it unused.
    cluster.kill("osd.0")
    assert "kermes store grow" in kermes("store", "info", "--device", DEVICE)
    cluster.up()
    assert warnings() == 1 and osd_df()["kb"] == before["kb"]

    cluster.kill("osd.0")
    print(kermes("store", "grow", "--device", DEVICE))
    assert "stays at" in kermes("store", "grow", "--device", DEVICE)
    cluster.up()
    until("the waiting write completes", waiting.is_complete)
    assert waiting.get_return_value() == 0 and warnings() == 1
    until("the OSD reports its new size", lambda: osd_df()["kb"] >= 10 * before["kb"])
    after = osd_df()
    assert after["crush_weight"] == before["crush_weight"] and after["utilization"] < 10, after
    for number in range(count, 2 * count):
        pool.write_full(f"o{number}", contents(number))
    cluster.kill("osd.0")
    kermes("store", "fsck", "--deep", "--device", DEVICE)
    cluster.up()
    for number in range(2 * count):
        assert pool.read(f"o{number}", MIB) == contents(number), number
cluster.down()
os.truncate(DEVICE, 128 * MIB)
assert "the device has shrunk" in kermes("store", "fsck", "--device", DEVICE, code=2)
