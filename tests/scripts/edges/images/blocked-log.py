"""A monitor, an OSD and a gateway start and serve while their log is a full pipe. Their lines follow when it is read."""

import contextlib
import os
import subprocess
from pathlib import Path

import rbd
from _clients import connect
from _nvme import Disk, Target
from harness import Cluster, until

PIDS = Path(os.environ["CEPH_CONF"]).parent / "pids"
reader, writer = os.pipe()
os.set_blocking(reader, False)
os.set_blocking(writer, False)
with contextlib.suppress(BlockingIOError):
    while True:
        os.write(writer, b"\n" * 4096)
os.set_blocking(writer, True)


def restart(name):
    daemon = subprocess.Popen(Cluster().stop(name), stdout=subprocess.DEVNULL, stderr=writer)
    (PIDS / f"{name}.pid").write_text(f"{daemon.pid}\n")


def has_all_lines():
    with contextlib.suppress(BlockingIOError):
        log.extend(os.read(reader, 1 << 20))
    return all(name in log for name in (b" mon.a ", b" osd.0", b" nvmeof.a"))


# A single monitor logs nothing unless something is wrong.
(PIDS.parent / "mon.a").chmod(0o755)
restart("mon.a")
restart("osd.0")
# This daemon has to exit although its lines cannot be written.
restart("osd.0")
cluster = connect()
own_log = os.dup(2)
os.dup2(writer, 2)
try:
    target = Target(cluster)
finally:
    os.dup2(own_log, 2)
until("all OSDs are up", lambda: target.command("osd stat")[1]["num_up_osds"] == 3)
with cluster.open_ioctx("rbd") as pool:
    rbd.RBD().create(pool, "disk", 1 << 20)
disk = Disk(target.serve("disk"))
assert disk.write(0, b"data") == 0 and disk.read(0) == b"data"

log = bytearray()
until("the lines of all three have arrived", has_all_lines)
