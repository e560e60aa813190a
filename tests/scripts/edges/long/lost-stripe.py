"""Two chunks of a 2+1 stripe rot, and our client keeps reading them. Each failure asks for a repair, which cannot help."""

import errno
import mmap
import os
import subprocess
import time
from pathlib import Path

from harness import KERMES, Cluster, run, until

BLOCK = 4096
CHUNK = 512 << 10


def deep_scrub_stamp():
    return cluster.command("pg ls-by-pool", poolstr="coded")["pg_stats"][0]["last_deep_scrub_stamp"]


pools = "--pool=coded:2+1:1", "--pool=rbd:3:1"
with Cluster("own", "--osds=3", "--osd-size=1GiB", *pools, f"--port={os.environ['PORT']}") as cluster:
    os.environ["CEPH_CONF"] = cluster.conf
    cluster.command("osd pool set", pool="coded", var="allow_ec_overwrites", val="true")
    data = os.urandom(4 << 20)
    Path("data").write_bytes(data)
    run("rbd", "import", "--data-pool=coded", "--image-feature=layering", "data", "image")
    for osd in range(3):
        command = cluster.command_line(f"osd.{osd}")
        with open(command[command.index("--device") + 1], "r+b") as file, mmap.mmap(file.fileno(), 0) as disk:
            for offset in 0, CHUNK:
                while (at := disk.find(data[offset:offset + BLOCK])) >= 0:
                    disk[at + 9] ^= 1
            disk.flush()

    def read():
        bench = [KERMES, "rbd", "bench", "--io-type=read", "--io-size=64K", "--io-total=1M", "image"]
        done = subprocess.run(bench, capture_output=True, check=False)
        assert done.returncode == errno.EIO, done

    until("a read causes a scrub", lambda: read() or any("inconsistent" in state for state in cluster.states()))
    stamps, end = set(), time.monotonic() + 25
    while time.monotonic() < end:
        read()
        stamps.add(deep_scrub_stamp())
    # The second scrub follows at once, the third after 10 s, and the fourth after 20 more.
    assert 2 <= len(stamps) <= 4, sorted(stamps)
