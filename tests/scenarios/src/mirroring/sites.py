#!/usr/bin/python3
"""Debian's rbd-mirror between two clusters, set up as docs/mirroring.md says: sites.py A.conf B.conf

In each mode an image is written on A, fails over to B, is written there, and fails back. The site that
receives must show every byte. Snapshots are created by schedule alone.
"""

import atexit
import contextlib
import json
import os
import random
import subprocess
import sys
import time

import rados
import rbd

POOL, SIZE = "rbd", 8 << 20
MODES = ("journal", "snapshot")


def until(what, condition):
    deadline = time.monotonic() + 400
    while True:
        with contextlib.suppress(rbd.Error):
            if condition():
                print(what, flush=True)
                return
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(1)


class Site:
    def __init__(self, name, conf):
        self.name, self.conf = name, conf
        self.cluster = rados.Rados(conffile=conf, conf={"err_to_stderr": "false"})
        self.cluster.connect()
        atexit.register(self.cluster.shutdown)
        self.pool = self.cluster.open_ioctx(POOL)

    def run(self, program, *words, stdin=None):
        command = [program, "--conf", self.conf, *words]
        return subprocess.run(
            command, input=stdin, stdout=subprocess.PIPE, check=True, timeout=400
        ).stdout

    @contextlib.contextmanager
    def daemon(self):
        name, keyring = (
            f"client.rbd-mirror.{self.name}",
            os.path.abspath(f"{self.name}.keyring"),
        )
        self.run(
            "ceph",
            "auth",
            "get-or-create",
            name,
            "mon",
            "profile rbd-mirror",
            "osd",
            "profile rbd",
            "-o",
            keyring,
        )
        options = [
            "--conf",
            self.conf,
            "--name",
            name,
            "--keyring",
            keyring,
            "--admin-socket=",
            "--pid-file=",
        ]
        options += [
            "--log-file",
            os.path.abspath(f"rbd-mirror.{self.name}.log"),
            "--rbd-mirror-journal-poll-age=1",
        ]
        # The daemon finds its own cluster again without looking at --conf.
        environment = {**os.environ, "CEPH_CONF": self.conf}
        process = subprocess.Popen(["rbd-mirror", "-f", *options], env=environment)
        try:
            yield
        finally:
            process.kill()
            process.wait()

    def write(self, name, model, generator):
        with rbd.Image(self.pool, name) as image:
            for _ in range(40):
                offset, data = (
                    generator.randrange(SIZE - 70000),
                    generator.randbytes(generator.randrange(1, 70000)),
                )
                image.write(data, offset)
                model[offset : offset + len(data)] = data

    def has(self, name, model):
        with rbd.Image(self.pool, name, read_only=True) as image:
            return image.read(0, SIZE) == model

    def demote(self, name):
        with rbd.Image(self.pool, name) as image:
            image.mirror_image_demote()

    def has_seen_demotion(self, name):
        status = self.run("rbd", "mirror", "image", "status", "--format=json", f"{POOL}/{name}")
        return json.loads(status).get("state") == "up+unknown"

    def promote(self, name):
        """Fails until the demotion on the other site has arrived."""
        with rbd.Image(self.pool, name) as image:
            image.mirror_image_promote(False)
        return True


def main():
    a, b = Site("a", sys.argv[1]), Site("b", sys.argv[2])
    for site in (a, b):
        site.run("rbd", "pool", "init", "--force", POOL)
        site.run(
            "rbd", "mirror", "pool", "enable", "--site-name", site.name, POOL, "image"
        )
    token = a.run("rbd", "mirror", "pool", "peer", "bootstrap", "create", POOL)
    b.run(
        "rbd", "mirror", "pool", "peer", "bootstrap", "import", POOL, "-", stdin=token
    )
    generator, models = random.Random(1), {mode: bytearray(SIZE) for mode in MODES}
    for mode in MODES:
        a.run("rbd", "create", "--size", "8M", "--object-size", "1M", f"{POOL}/{mode}")
        a.write(mode, models[mode], generator)
        # Small journal objects make the journal pass through several object sets.
        a.run(
            "rbd",
            "--rbd-journal-order=16",
            "mirror",
            "image",
            "enable",
            f"{POOL}/{mode}",
            mode,
        )
    a.run(
        "rbd",
        "mirror",
        "snapshot",
        "schedule",
        "add",
        "--pool",
        POOL,
        "--image",
        "snapshot",
        "1m",
    )
    b.run("rbd", "mirror", "snapshot", "schedule", "add", "--pool", POOL, "1m")
    for site in (a, b):
        assert b"every 1m" in site.run(
            "rbd", "mirror", "snapshot", "schedule", "ls", "--recursive"
        )
        site.run("rbd", "mirror", "snapshot", "schedule", "status")

    with a.daemon(), b.daemon():
        for mode in MODES:
            until(
                f"b has the first copy of {mode}",
                lambda mode=mode: b.has(mode, models[mode]),
            )
        for source, target in ((a, b), (b, a)):
            for mode in MODES:
                source.write(mode, models[mode], generator)
            for mode in MODES:
                until(
                    f"{target.name} has the writes to {mode}",
                    lambda t=target, m=mode: t.has(m, models[m]),
                )
                source.demote(mode)
            # A daemon that first reads the new primary's journal after writes to it reports a split brain.
            for site in (source, target):
                until(
                    f"{site.name} has seen the demotion",
                    lambda s=site: s.has_seen_demotion("journal"),
                )
            for mode in MODES:
                until(
                    f"{target.name} is primary of {mode}",
                    lambda t=target, m=mode: t.promote(m),
                )
                assert target.has(mode, models[mode])
        assert b"2 total" in b.run("rbd", "mirror", "pool", "status", POOL)
    print("both modes failed over and back")


main()
