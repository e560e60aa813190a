"""Monitors that are restored from a backup do not hand out a namespace ID that hosts have seen since."""

import os
import shutil

from harness import Cluster, ceph, run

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


cluster.up()
cluster.down()
for name in "abc":
    shutil.copytree(f"{DIR}/mon.{name}", f"{BACKUP}/mon.{name}")
with cluster:
    earlier = serve("payroll")
shutil.copytree(BACKUP, DIR, dirs_exist_ok=True)
with cluster:
    assert serve("guests") > earlier
