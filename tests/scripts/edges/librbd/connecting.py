"""Kermes's clients connect with what libvirt gives to QEMU: a monitor's legacy address, a key, and no readable ceph.conf."""

import json
import os
import subprocess
import sys
from pathlib import Path

from harness import Cluster

KERMES, PATIENCE = os.environ["KERMES"], 120


def run(command, **options):
    done = subprocess.run(
        command.split(),
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
        **options,
    )
    assert done.returncode == 0, done
    return done.stdout


def clients_connect(host):
    key = run("ceph auth get-key client.admin")
    # Not even root can read a directory as a file.
    Path("home/.ceph/config").mkdir(parents=True, exist_ok=True)
    bare = {"PATH": os.environ["PATH"], "HOME": os.path.abspath("home")}
    with_key = {**bare, "CEPH_ARGS": f"--key {key}"}
    run(f"{KERMES} rbd -m {host} create --size 1M rbd/disk", env=with_key)
    escaped = host.replace(":", "\\:")
    disk = f"rbd:rbd/disk:mon_host={escaped}:key={key}"
    assert "1 MiB" in run(
        f"{KERMES} run --no-fallback -- qemu-img info {disk}", env=bare
    )
    run("rbd rm disk")


if sys.argv[1:] != ["isolated"]:
    (monitor,) = json.loads(run("ceph mon dump -f json"))["mons"]
    addresses = {one["type"]: one["addr"] for one in monitor["public_addrs"]["addrvec"]}
    clients_connect(f"v1:{addresses['v1']}")
    if subprocess.run(["unshare", "--net", "true"], check=False).returncode != 0:
        print("this user may not create a network namespace for the default ports")
        sys.exit(77)
    os.execvp("unshare", ["unshare", "--net", sys.executable, __file__, "isolated"])

run("ip link set lo up")
os.environ["CEPH_CONF"] = "own/ceph.conf"
with Cluster("own", "--port", 3300, "--osds", 1, "--osd-size", "1GiB", "--pool", "rbd:1:1"):
    clients_connect("127.0.0.1:6789")
