"""Monitors that are restored or rebuilt hand out no namespace ID that hosts have seen, and remove no image."""

import os
import shutil

from harness import KERMES, Cluster, ceph, run

DIR, BACKUP = os.path.abspath("restored"), os.path.abspath("backup")
os.environ["CEPH_CONF"] = f"{DIR}/ceph.conf"
PORT = int(os.environ["PORT"])
LAYOUT = ["--mons", 3, "--osd-size", "256MiB", "--pool", "rbd:3:4", "--nvmeof", PORT + 80]
cluster = Cluster(DIR, "--port", PORT, *LAYOUT)


def serve(image):
    [subsystem] = ceph("nvmeof", "subsystem", "list")["subsystems"]
    run("rbd", "create", "--size", "16M", image)
    words = ["--nqn", subsystem["nqn"], "--rbd-pool", "rbd", "--rbd-image-name", image]
    return ceph("nvmeof", "namespace", "add", *words)["nsid"]


with cluster:
    run("rbd", "trash", "purge", "schedule", "add", "--pool", "rbd", "1d")
for name in "abc":
    shutil.copytree(f"{DIR}/mon.{name}", f"{BACKUP}/mon.{name}")
with cluster:
    earlier = serve("payroll")
shutil.copytree(BACKUP, DIR, dirs_exist_ok=True)
with cluster:
    assert serve("guests") > earlier
    assert not [key for key in ceph("config-key", "ls") if "trash_purge_schedule" in key]

single = Cluster("single", "--port", PORT, "--osds", 1, "--osd-size", "256MiB", "--pool", "rbd:1:4", "--nvmeof", PORT + 80)
os.environ["CEPH_CONF"] = single.conf
with single:
    seen = [serve("first")]
    run("ceph", "auth", "export", "-o", "keys")
for image in "second", "third":
    shutil.rmtree("single/mon.a")
    sources = ["--keyring", "keys", "--device", "single/osd.0/block"]
    run(KERMES, "mon", "rebuild", "--name", "a", "--data", "single/mon.a", "--listen", f"127.0.0.1:{PORT}", *sources)
    with single:
        ceph("nvmeof", "subsystem", "add", "--nqn", "nqn.2026-01.com.example:disks")
        seen.append(serve(image))
assert len(set(seen)) == len(seen), seen
