"""Changes the cluster's maps and keys, one change after the other, until standard input ends; then reads
every key whose change was acknowledged. Says how long changes took."""

import atexit
import json
import os
import select
import sys
import time

import rados


def command(cluster, **words):
    result, out, status = cluster.mon_command(json.dumps(words), b"")
    if result != 0:
        raise SystemExit(f"{words}: {result} {status}")
    return out


cluster = rados.Rados(conffile=os.environ["CEPH_CONF"])
cluster.connect(timeout=30)
atexit.register(cluster.shutdown)
took = []
while not select.select([sys.stdin], [], [], 0)[0]:
    number = len(took)
    begin = time.monotonic()
    if number % 2:
        command(cluster, prefix="config-key set", key=f"k{number}", val=str(number))
    else:
        value = str(number // 2 % 10)
        command(cluster, prefix="osd pool set", pool="p1", var="recovery_priority", val=value)
    took.append(time.monotonic() - begin)
for number in range(1, len(took), 2):
    found = command(cluster, prefix="config-key get", key=f"k{number}")
    if found != str(number).encode():
        raise SystemExit(f"k{number} is lost: {found}")
usual = sorted(took)[len(took) // 2]
print(f"{len(took)} changes, half within {usual * 1000:.1f} ms, the slowest {max(took) * 1000:.0f} ms")
