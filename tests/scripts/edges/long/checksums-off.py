"""Ceph 17 and later obey `ms_crc_data` with msgr2. The central setting is refused, and a client's own is logged."""

import os
import subprocess

from harness import Cluster, run, skip, until

if "CEPH_20" not in os.environ:
    skip("CEPH_20 is not set")
cluster = Cluster()
put = [f"{os.environ['CEPH_20']}/bin/rados", "-p", "rbd", "put", "object", "/etc/passwd"]
assert subprocess.call(["ceph", "config", "set", "global", "ms_crc_data", "false"]) != 0
run(*put)
with subprocess.Popen([*put, "--ms-crc-data=false"]) as client:
    try:
        logs = list(cluster.directory.glob("log/*.log"))
        until("a log names the client", lambda: any("rejected: wrong checksum" in log.read_text() for log in logs))
    finally:
        client.kill()
