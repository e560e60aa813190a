"""Large writes of libkermes_rbd.so arrive intact over a network that loses packets.

With zero copy the library splices them, so TCP retransmits from the caller's own pages, which fio refills as soon as a write completes.
"""

import os
import subprocess
import sys
from pathlib import Path

from harness import Cluster

KERMES, PORT = os.environ["KERMES"], int(os.environ["PORT"])
SKIPPED = 77
# One monitor and three OSDs.
DAEMONS = 4
# fio runs in this group, which tells its connections from those between OSDs.
CLIENT_GROUP = 65534
LOSS = """
table ip loss {
    counter opened {}
    chain output {
        type filter hook output priority 0
        meta skgid $client_group tcp flags == syn counter name opened
    }
    chain input {
        type filter hook input priority 0
        ip length > 1000 numgen inc mod 100 0 drop
    }
}
"""


def run(command, **options):
    return subprocess.run(command.split(), check=True, text=True, **options)


def tcp_counter(name):
    lines = Path("/proc/net/snmp").read_text().splitlines()
    names, values = (line.split() for line in lines if line.startswith("Tcp:"))
    return int(values[names.index(name)])


def write_and_verify():
    """Returns the number of connections that the client has opened."""
    job = "--name=job --ioengine=rbd --pool=rbd --rbdname=image --rw=randwrite --bsrange=128k-4M --iodepth=4"
    job += " --verify=crc32c --verify_state_save=0"
    zero_copy = {**os.environ, "CEPH_ARGS": "--rbd-disable-zero-copy-writes=false"}
    run(f"{KERMES} run -- fio {job}", env=zero_copy, timeout=300, group=CLIENT_GROUP)
    words = run("nft list counter ip loss opened", capture_output=True).stdout.split()
    return int(words[words.index("packets") + 1])


if sys.argv[1:] != ["isolated"]:
    if subprocess.run(["unshare", "--net", "true"], check=False).returncode != 0:
        print("this user may not create a network namespace")
        sys.exit(SKIPPED)
    os.execvp("unshare", ["unshare", "--net", sys.executable, __file__, "isolated"])

# Packets have the size that they have on Ethernet, so most begin and end inside a page.
run("ip link set lo up mtu 1500 gso_max_segs 1")
os.environ["CEPH_CONF"] = "own/ceph.conf"
with Cluster("own", "--port", PORT, "--osd-size", "1GiB", "--pool", "rbd:3:8"):
    run("rbd create --size 128M image")
    run("nft --file -", input=f"define client_group = {CLIENT_GROUP}{LOSS}")
    connections = write_and_verify()
    retransmitted = tcp_counter("RetransSegs")
    assert retransmitted > 1000, f"only {retransmitted} packets were retransmitted"
    # After a frame with a wrong checksum the client connects and sends again, which would hide it from fio.
    assert connections == DAEMONS, f"{connections} connections to {DAEMONS} daemons"
