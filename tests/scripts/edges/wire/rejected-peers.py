"""A client that can never be served is named in a daemon's log, with the reason."""

import re
import subprocess
from pathlib import Path

from harness import Cluster, run, until

cluster = Cluster()


def expect_in_log(pattern, *options):
    log = cluster.directory / "log/mon.a.log"
    with subprocess.Popen(["rados", *options, "-p", "rbd", "put", "object", __file__]) as client:
        try:
            until(f"the log has '{pattern}'", lambda: re.search(pattern, log.read_text()))
        finally:
            client.kill()


legacy = re.search(r"v1:[^],]*", Path(cluster.conf).read_text())[0]
expect_in_log(r":\d+ is rejected: wrong checksum", "-m", legacy, "--ms-crc-header=false", "--ms-crc-data=false")

run("ceph-authtool", "--create-keyring", "wrong", "--gen-key", "-n", "client.admin")
expect_in_log("is rejected: authentication is refused", "-k", "wrong")

run("ceph", "auth", "get-or-create", "client.far", "mon", "allow r network 192.0.2.0/24", "-o", "far")
expect_in_log("client.far at .* its mon capabilities", "--id", "far", "-k", "far")
