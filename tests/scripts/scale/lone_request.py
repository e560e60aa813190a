"""Counts what a 4 KiB request at queue depth 1 costs one of three OSDs, with callgrind. docs/benchmarks.md"""

import os
import signal
from pathlib import Path

from harness import Cluster, run, until

REQUESTS = 3000
BLOCK = 4096
# callgrind would count each byte of a `rep stosb` or `rep movsb` as an instruction.
TUNABLES = "glibc.cpu.x86_rep_stosb_threshold=1000000:glibc.cpu.x86_rep_movsb_threshold=1000000"
OUTPUT = Path(os.environ.get("OUTPUT", "callgrind")).absolute()


def count(pid, number, request, names):
    """Returns callgrind's events for one request. `number` counts the calls from 1."""
    run("callgrind_control", "--zero", pid)
    for n in range(REQUESTS):
        request(names[n % len(names)], n * 37 % 1024 * BLOCK)
    run("callgrind_control", "--dump", pid)
    lines = Path(f"{OUTPUT}.{number}").read_text().splitlines()
    head = {line.split()[0]: line.split()[1:] for line in lines if line.startswith(("events:", "summary:"))}
    return {event: int(total) / REQUESTS for event, total in zip(head["events:"], head["summary:"], strict=False)}


cluster = Cluster()
io = cluster.client.open_ioctx("rbd")
# Under callgrind the OSD is so slow that it would take the load for a rest, and sweep.
cluster.command("config set", who="osd", name="seastore_rewrite_in_place", value="never")
names = [f"rbd_data.10a1b2c3d4e5.{n:016x}" for n in range(24)]
for name in names:
    io.write_full(name, bytes([1]) * 1024 * BLOCK)
own = [name for name in names if cluster.command("osd map", pool="rbd", object=name)["acting_primary"] == 0]
others = [name for name in names if name not in own]

callgrind = ["valgrind", "--tool=callgrind", "--cache-sim=yes", f"--callgrind-out-file={OUTPUT}"]
cluster.start("osd.0", callgrind + cluster.kill("osd.0", signal.SIGTERM), GLIBC_TUNABLES=TUNABLES)
until("osd.0 is back", lambda: cluster.is_up(0) and cluster.states() == {"active+clean"})
for name in names:
    io.write(name, bytes([2]) * BLOCK)

loads = {
    "write, primary": (lambda name, offset: io.write(name, bytes([3]) * BLOCK, offset), own),
    "write, replica": (lambda name, offset: io.write(name, bytes([3]) * BLOCK, offset), others),
    "read": (lambda name, offset: io.read(name, BLOCK, offset), own),
}
for number, (load, (request, objects)) in enumerate(loads.items(), 1):
    events = count(cluster.pid("osd.0"), number, request, objects)
    misses = f"{events['I1mr']:,.0f} of instructions and {events['D1mr'] + events['D1mw']:,.0f} of data"
    print(f"{load}: {events['Ir']:,.0f} instructions; L1 misses: {misses}")
cluster.kill("osd.0")
