"""A firewall that resets an OSD's connections does not pass for the end of its process, and SIGKILL does.

One client reaches only that OSD, and so keeps its old map. It must not read old data after another client's write.
"""

import contextlib
import os
import subprocess
import sys
import time

import rados
from harness import Cluster, run, skip, until


def sockets_of(pid, *options):
    """The local and the remote port of each TCP socket of a process."""
    lines = [line for line in run("ss", "-Htnp", *options).splitlines() if f"pid={pid}," in line]
    return [tuple(address.rpartition(":")[2] for address in line.split()[3:5]) for line in lines]


def isolate(osd, readers_sockets):
    """Rejects every new connection, the OSD's with daemons, and the reader's with all but the OSD."""
    own = sockets_of(cluster.pid(osd))
    spared = {(remote, local) for local, remote in readers_sockets} & set(own)
    rejected = [pair for pair in own + readers_sockets if pair not in spared and pair[::-1] not in spared]
    pairs = ", ".join(f"{one} . {other}, {other} . {one}" for one, other in rejected)
    rules = f"""table ip wall {{
        chain input {{
            type filter hook input priority 0
            tcp flags & rst == rst accept
            tcp flags == syn reject with tcp reset
            tcp sport . tcp dport {{ {pairs} }} reject with tcp reset
        }}
    }}
    """
    run("nft", "--file", "-", input=rules)


def is_dead(osd):
    dump = cluster.command("osd dump")
    return dump["osd_xinfo"][osd]["dead_epoch"] > dump["osds"][osd]["up_from"]


def wait_for_heartbeats():
    """Heartbeats get a session of their own after two seconds."""
    time.sleep(5)


if sys.argv[1:] != ["isolated"]:
    if subprocess.run(["unshare", "--net", "nft", "list", "tables"], check=False).returncode:
        skip("needs nft and a network namespace")
    os.execvp("unshare", ["unshare", "--net", sys.executable, __file__, "isolated"])

run("ip", "link", "set", "lo", "up")
with Cluster("own", "--port", os.environ["PORT"], "--osd-size", "256MiB", "--pool", "p:3:8") as cluster:
    reader = cluster.connect(rados_osd_op_timeout="5").open_ioctx("p")
    reader.write_full("object", b"old")
    readers_sockets = sockets_of(os.getpid())
    writer = cluster.client.open_ioctx("p")
    # This connects the writer to every OSD.
    for number in range(64):
        writer.write_full(str(number), b"")
    primary = cluster.command("osd map", pool="p", object="object")["acting_primary"]
    wait_for_heartbeats()

    isolate(f"osd.{primary}", readers_sockets)
    # A new map makes the monitor notice that its session with the OSD is gone.
    cluster.command("osd set", key="noout")
    writer.write_full("object", b"new")
    with contextlib.suppress(rados.TimedOut):
        assert reader.read("object") == b"new", "a stale read"
    assert not is_dead(primary)

    run("nft", "delete", "table", "ip", "wall")
    until("the OSD has returned", lambda: cluster.is_up(primary) and cluster.states() == {"active+clean"})
    wait_for_heartbeats()
    cluster.kill(f"osd.{primary}")
    until("the map shows that its leases have ended", lambda: is_dead(primary))
