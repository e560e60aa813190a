"""Which OSD serves an image's reads under `rbd_read_from_replica_policy` and `crush_location`, for each kind of client."""

import atexit
import json
import os
import signal
import sys
import threading
from pathlib import Path

import rbd
from _clients import Nbd, connect
from _nvme import BLOCK, Disk, Target
from harness import until

sys.path.append(str(Path(__file__).parent.parent / "librbd"))
from _library import Client, Image, osd_pid, restricted_key

POLICY, READS = "rbd_read_from_replica_policy", 12
cluster = connect()
pool = cluster.open_ioctx("rbd")
atexit.register(pool.close)


def command(prefix, **arguments):
    code, output, status = cluster.mon_command(json.dumps({"prefix": prefix, "format": "json", **arguments}), b"")
    assert code == 0, status
    return json.loads(output or "null")


def blocks_sent(osd):
    _, output, _ = cluster.osd_command(osd, json.dumps({"prefix": "perf dump"}), b"")
    return json.loads(output)["osd"]["op_r_out_bytes"] // BLOCK


def expect(what, read, osds):
    """Waits until these OSDs share a series of reads equally. A replica declines until it knows that the last write is complete."""

    def is_shared():
        before = [blocks_sent(osd) for osd in range(3)]
        for _ in range(READS):
            read()
        served = [blocks_sent(osd) - before[osd] for osd in range(3)]
        return served == [READS // len(osds) if osd in osds else 0 for osd in range(3)]

    until(f"{what} reads from {osds}", is_shared)


def is_stopped(pid):
    """After SIGSTOP, all threads run on until the one that has got the signal is scheduled."""
    return all("State:\tT" in status.read_text() for status in Path(f"/proc/{pid}/task").glob("*/status"))


def block(number):
    return (b"%7d\n" % number) * (BLOCK // 8)


for osd in range(3):
    command("osd crush set", id=osd, weight=1.0, args=["root=default", f"rack=r{osd}", f"host=h{osd}"])
rbd.RBD().create(pool, "disk", 1 << 20)
with rbd.Image(pool, "disk") as image:
    image.write(block(0), 0)
    primary, second, third = command("osd map", pool="rbd", object=f"{image.block_name_prefix()}.{0:016x}")["acting"]
KEY = restricted_key(cluster)

for options, osds in [
    ({"crush_location": f"host=h{second}"}, [primary]),
    ({POLICY: "balance"}, [0, 1, 2]),
    ({POLICY: "localize"}, [primary]),
    ({POLICY: "localize", "crush_location": "root=default host=elsewhere"}, [primary]),
    ({POLICY: "localize", "crush_location": f"rack=r{second} host=elsewhere"}, [second]),
    ({POLICY: "localize", "crush_location": f"rack=r{second},host=h{third}"}, [third]),
]:
    client = Client(KEY, **options)
    with Image(client, "disk") as image:
        expect(options, lambda image=image: image.read(0, BLOCK), osds)
    client.close()

# From here on the policy is the pool's, and the location is in the monitors' database.
rbd.RBD().config_set(pool, POLICY, "localize")
command("config set", who="client", name="crush_location", value=f"host=h{second}")
client = Client(KEY)
with Image(client, "disk") as image, rbd.Image(pool, "disk") as writer:
    for number in range(1, 30):
        writer.write(block(number), 0)
        writer.flush()
        assert image.read(0, BLOCK) == block(number), "a read is stale"
    expect("the library", lambda: image.read(0, BLOCK), [second])
    # The OSD stays up in the map, so only the client's own time limit can move the reads.
    command("osd set", key="nodown")
    os.kill(osd_pid(second), signal.SIGSTOP)
    until("the replica has stopped", lambda: is_stopped(osd_pid(second)), pause=0.01)
    resume = threading.Timer(3, os.kill, (osd_pid(second), signal.SIGCONT))
    resume.start()
    assert image.read(0, BLOCK) == block(number)
    resume.join()
    expect("a client whose replica was late", lambda: image.read(0, BLOCK), [primary])
client.close()

with Nbd("rbd/disk") as served:
    expect("kermes rbd serve", lambda: served.read(0, BLOCK), [second])

# The snapshot's data is in a clone of the same object, so the same OSDs have it.
with rbd.Image(pool, "disk") as image:
    image.create_snap("base")
    image.protect_snap("base")
    image.write(block(0), 0)
rbd.RBD().clone(pool, "disk", "base", pool, "clone")
client = Client(KEY)
for name, snapshot in ("disk", "base"), ("clone", None):
    with Image(client, name, snapshot) as image:
        expect(f"{name}@{snapshot}", lambda image=image: image.read(0, BLOCK), [second])
        assert image.read(0, BLOCK) == block(number)
client.close()

# The configuration file overrides the monitors.
Path("gateway.conf").write_text(Path(os.environ["CEPH_CONF"]).read_text() + f"\n[client.a]\ncrush location = host=h{third}\n")
disk = Disk(Target(cluster, "--conf", "gateway.conf").serve("disk"))
expect("the gateway", lambda: disk.read(0), [third])
