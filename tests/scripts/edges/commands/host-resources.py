"""An OSD pins its core to the CPU that it is told, and the library maps little more memory than it needs."""

import os
import subprocess
import sys
from pathlib import Path

from harness import KERMES, Cluster, run, until

GUEST = """
import os, rados
cluster = rados.Rados(conffile=os.environ["CEPH_CONF"])
cluster.connect()
ranges = [line.split()[0].split("-") for line in open("/proc/self/maps")]
print(max(int(end, 16) - int(start, 16) for start, end in ranges))
cluster.shutdown()
"""

# A program that locks its memory keeps all of a mapping resident.
largest = int(run(KERMES, "run", "--no-fallback", "--", sys.executable, "-c", GUEST))
assert largest < 512 << 20, f"a mapping has {largest >> 20} MiB"

cluster, cpu = Cluster(), max(os.sched_getaffinity(0))
command = cluster.stop("osd.0")
done = subprocess.run([*command, "--cpu-first", "100000"], capture_output=True, text=True, check=False)
assert done.returncode and "CPU 100000 cannot be used" in done.stderr, done

cluster.start("osd.0", ["taskset", "-c", cpu, *command, "--cpu-first", cpu])
until("it is up", lambda: cluster.is_up(0))
threads = Path(f"/proc/{cluster.pid('osd.0')}/task").iterdir()
[core] = [int(thread.name) for thread in threads if (thread / "comm").read_text() == "core-0\n"]
assert os.sched_getaffinity(core) == {cpu}
