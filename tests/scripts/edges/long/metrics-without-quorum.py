"""A leader that has lost its quorum stops exporting health, so that the alert for a silent cluster fires."""

import os
import urllib.error
import urllib.request

from harness import Cluster, until

PORT = int(os.environ["PORT"])


def has_health(rank):
    with urllib.request.urlopen(f"http://127.0.0.1:{PORT + 90 + rank}/metrics") as reply:
        return b"ceph_health_status" in reply.read()


def status_code(rank):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{PORT + 90 + rank}/api/status") as reply:
            return reply.status
    except urllib.error.HTTPError as error:
        return error.code


with Cluster("three", "--mons", 3, "--osds", 1, "--port", PORT, "--web-port", PORT + 90) as cluster:
    [leader] = until("a monitor exports health", lambda: [rank for rank in range(3) if has_health(rank)])
    until("all monitors serve their status", lambda: all(status_code(rank) == 200 for rank in range(3)))
    cluster.stop("osd.0")
    for rank in {0, 1, 2} - {leader}:
        cluster.kill(f"mon.{'abc'[rank]}")
    until("the leader exports no health", lambda: not has_health(leader))
    until("the leader serves no status", lambda: status_code(leader) == 503)
