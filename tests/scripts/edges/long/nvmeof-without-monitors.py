"""A gateway that reaches no monitor goes on serving, but not a host that was removed meanwhile."""

import os
import socket
import subprocess
import sys
from pathlib import Path

import rbd
from harness import Cluster, run, skip, until

sys.path.append(str(Path(__file__).parent.parent / "images"))
from _nvme import PORT, Disk, Target

MONITOR = PORT + 10


def listens():
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", PORT)) == 0


def cut_off_from_monitor(pid):
    """The other processes keep the connections that they have."""
    lines = [line for line in run("ss", "-Htnp", f"dport = {MONITOR}").splitlines() if f"pid={pid}," in line]
    ports = ", ".join(line.split()[3].rpartition(":")[2] for line in lines)
    rules = [f"tcp sport {{ {ports} }} drop", f"tcp dport {MONITOR} tcp flags == syn drop"]
    chain = "add table ip wall; add chain ip wall in { type filter hook input priority 0; }"
    run("nft", "; ".join([chain, *(f"add rule ip wall in {rule}" for rule in rules)]))


if sys.argv[1:] != ["isolated"]:
    if subprocess.run(["unshare", "--net", "nft", "list", "tables"], check=False).returncode:
        skip("needs nft and a network namespace")
    os.execvp("unshare", ["unshare", "--net", sys.executable, __file__, "isolated"])

run("ip", "link", "set", "lo", "up")
with Cluster("own", "--port", MONITOR, "--osd-size", "256MiB", "--pool", "rbd:3:8") as cluster:
    os.environ["CEPH_CONF"] = cluster.conf
    with cluster.client.open_ioctx("rbd") as pool:
        rbd.RBD().create(pool, "disk", 1 << 20)
    target = Target(cluster.client)
    nsid = target.serve("disk")
    disk = Disk(nsid)

    cut_off_from_monitor(int(run("pgrep", "--parent", os.getpid(), "--full", "nvmeof --gateway a")))
    target.wait_for("a", "down")
    assert disk.write(0, b"served") == 0
    target.nvmeof("host del", host_nqn="*")
    until("the gateway has closed its listener", lambda: not listens())
    assert disk.io.socket.recv(1) == b""

    run("nft", "delete table ip wall")
    target.wait_for("a", "up")
    target.nvmeof("host add", host_nqn="*")
    assert Disk(nsid).read(0) == b"served"
