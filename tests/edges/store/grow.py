"""A full OSD with two cores gets a disk ten times as large, and the write that waited for space completes."""

import json
import os
import signal
import subprocess
import time
from pathlib import Path

import rados

signal.alarm(240)
KERMES, PORT = os.environ["KERMES"], int(os.environ["PORT"])
DIR = Path("grow").resolve()
DEVICE = DIR / "osd.0" / "block"
MIB = 1 << 20


def kermes(*args, code=0):
    done = subprocess.run(
        [KERMES, *map(str, args)], capture_output=True, text=True, check=False
    )
    assert done.returncode == code, (args, done.stdout, done.stderr)
    return done.stdout + done.stderr


def up(*args):
    kermes(
        "dev",
        "up",
        "--dir",
        DIR,
        "--port",
        PORT,
        "--web-port",
        PORT + 90,
        "--cpu-latency",
        "off",
        *args,
    )


def kill_osd():
    os.kill(int((DIR / "pids" / "osd.0.pid").read_text().split()[0]), signal.SIGKILL)


def ceph(client, prefix, **args):
    code, out, error = client.mon_command(
        json.dumps({"prefix": prefix, "format": "json", **args}), b""
    )
    assert code == 0, error
    return json.loads(out or "null")


def osd_df(client):
    return ceph(client, "osd df")["nodes"][0]


def warnings():
    return sum(
        log.read_text().count("the device is larger than its store")
        for log in DIR.rglob("osd.0.log")
    )


def contents(number):
    return number.to_bytes(4, "little") * (MIB // 4)


def write_until_full(client, pool):
    """Returns the number of objects, and the last write, which waits."""
    for number in range(1000):
        write = pool.aio_write_full(f"o{number}", contents(number))
        while not write.is_complete():
            if "OSD_FULL" in ceph(client, "health")["checks"]:
                return number + 1, write
            time.sleep(0.01)
    raise AssertionError("the OSD never became full")


up(
    "--osds",
    1,
    "--cores-per-osd",
    2,
    "--shards",
    2,
    "--osd-size",
    "128MiB",
    "--pool",
    "p:4:1",
)
try:
    with (
        rados.Rados(conffile=str(DIR / "ceph.conf")) as client,
        client.open_ioctx("p") as pool,
    ):
        count, waiting = write_until_full(client, pool)
        before = osd_df(client)
        os.truncate(DEVICE, 1280 * MIB)
        assert "in use" in kermes("store", "grow", "--device", DEVICE, code=2)

        # A restart alone reports the space, and leaves it unused.
        kill_osd()
        assert "kermes store grow" in kermes("store", "info", "--device", DEVICE)
        up()
        assert warnings() == 1 and osd_df(client)["kb"] == before["kb"]

        kill_osd()
        print(kermes("store", "grow", "--device", DEVICE))
        assert "stays at" in kermes("store", "grow", "--device", DEVICE)
        up()
        waiting.wait_for_complete()
        assert waiting.get_return_value() == 0 and warnings() == 1
        while (after := osd_df(client))["kb"] < 10 * before["kb"]:
            time.sleep(0.1)
        assert (
            after["crush_weight"] == before["crush_weight"]
            and after["utilization"] < 10
        ), after
        for number in range(count, 2 * count):
            pool.write_full(f"o{number}", contents(number))
        kill_osd()
        kermes("store", "fsck", "--deep", "--device", DEVICE)
        up()
        for number in range(2 * count):
            assert pool.read(f"o{number}", MIB) == contents(number), number
    kermes("dev", "down", "--dir", DIR)
    os.truncate(DEVICE, 128 * MIB)
    assert "the device has shrunk" in kermes(
        "store", "fsck", "--device", DEVICE, code=2
    )
finally:
    kermes("dev", "down", "--dir", DIR, "--wipe")
