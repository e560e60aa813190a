"""Unmodified fio and qemu-img run on libkermes_rbd.so with a restricted key, and lose nothing when an OSD is killed."""

import json
import os
import random
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import rbd
from _library import (
    CONF,
    KERMES,
    PATIENCE,
    command,
    connect_ceph,
    lockers,
    osd_pid,
    restricted_key,
)
from harness import Cluster, until

MIB = 1 << 20
cluster = connect_ceph()
io = cluster.open_ioctx("rbd")
with open("keyring", "w") as keyring:
    keyring.write(f"[client.vm]\nkey = {restricted_key(cluster)}\n")
ENVIRONMENT = {**os.environ, "CEPH_ARGS": "--keyring keyring"}


def run(*words, code=0):
    done = subprocess.run(
        [KERMES, "run", "--", *words],
        env=ENVIRONMENT,
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
    )
    assert done.returncode == code, done
    # The library reports each function that it refuses, and a fallback to Ceph's library.
    assert code != 0 or "libkermes_rbd" not in done.stderr, done
    return done.stdout + done.stderr


def fio(engine, options):
    common = f"--name=job --ioengine={engine} --pool=rbd --clientname=vm --verify_state_save=0"
    return ["fio", *common.split(), *options.split()]


def disk(name):
    return f"rbd:rbd/{name}:id=vm:conf={CONF}"


def a_missing_program_is_reported():
    assert "No such file" in run("no-such-program", code=127)


def qemu_manages_images():
    run("qemu-img", "create", "-f", "raw", disk("managed"), "8M")
    run(
        "qemu-io",
        "-f",
        "raw",
        "-c",
        "write -P 1 0 64k",
        "-c",
        "write -z 4k 4k",
        "-c",
        "flush",
        disk("managed"),
    )
    run("qemu-img", "snapshot", "-c", "before", disk("managed"))
    run("qemu-img", "resize", "-f", "raw", disk("managed"), "12M")
    run(
        "qemu-io",
        "-f",
        "raw",
        "-c",
        "writev -P 2 0 4k 8k",
        "-c",
        "discard 32k 32k",
        disk("managed"),
    )
    assert "before" in run("qemu-img", "info", disk("managed"))
    extents = json.loads(run("qemu-img", "map", "--output=json", disk("managed")))
    assert [(extent["length"], extent["data"]) for extent in extents] == [
        (4 * MIB, True),
        (8 * MIB, False),
    ], extents
    with rbd.Image(io, "managed") as image:
        assert image.read(0, 65536) == b"\2" * 12288 + b"\1" * 20480 + bytes(32768)
    run("qemu-img", "snapshot", "-a", "before", disk("managed"))
    run("qemu-img", "snapshot", "-d", "before", disk("managed"))
    with rbd.Image(io, "managed") as image:
        assert (image.size(), list(image.list_snaps())) == (8 * MIB, [])
        assert image.read(0, 65536) == b"\1" * 4096 + bytes(4096) + b"\1" * 57344


def data_survives_a_killed_osd():
    data = random.Random(1).randbytes(12 * MIB) + bytes(4 * MIB)
    with open("source", "wb") as source:
        source.write(data)
    for name in ("small", "large", "copy"):
        rbd.RBD().create(io, name, len(data), order=18)
    small = "--rw=randwrite --bs=4k --iodepth=32 --verify=crc32c"
    large = "--rw=write --bsrange=64k-1M --iodepth=4 --verify=crc32c"
    convert = ["qemu-img", "convert", "-n", "-r", "4M", "-f", "raw", "-O", "raw"]
    # The rates are limited so that the programs spend their time writing.
    programs = [
        fio(
            "rbd", f"--rbdname=small {small} --io_size=2M --fsync=100 --rate_iops=,200"
        ),
        fio("rbd", f"--rbdname=large {large} --rate=,4M"),
        fio("rados", f"--conf={CONF} {small} --size=1M --nrfiles=8 --rate_iops=,100"),
        [*convert, "source", disk("copy")],
    ]
    is_killed = threading.Event()

    def repeat(program):
        run(*program)
        while not is_killed.is_set():
            run(*program)

    with ThreadPoolExecutor(len(programs)) as threads:
        writers = [threads.submit(repeat, program) for program in programs]
        try:
            for name in ("small", "large", "copy"):
                until(f"{name} is being written", lambda name=name: lockers(io, name))
            # Requests pile up at the stopped OSD, and are sent again after its death.
            os.kill(osd_pid(1), signal.SIGSTOP)
            time.sleep(0.5)
        finally:
            Cluster().kill("osd.1")
            is_killed.set()
        for writer in writers:
            writer.result()
    until("osd.1 is down", lambda: not command(cluster, "osd dump")["osds"][1]["up"])
    run("qemu-img", "compare", "-f", "raw", "-F", "raw", "source", disk("copy"))
    with rbd.Image(io, "copy") as image:
        assert image.read(0, len(data)) == data
        image.write(b"other", 5 * MIB)
    run("qemu-img", "compare", "-f", "raw", "-F", "raw", "source", disk("copy"), code=1)


for test in (
    a_missing_program_is_reported,
    qemu_manages_images,
    data_survives_a_killed_osd,
):
    test()
    print("PASS", test.__name__, flush=True)
