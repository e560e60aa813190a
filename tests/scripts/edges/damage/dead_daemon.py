"""The harness reports a daemon that has exited by itself, and does not start it again."""

import os
import signal

from harness import Cluster, is_running, until


def refuses(action):
    try:
        action()
    except AssertionError as failure:
        return "osd.1 has exited" in str(failure)
    return False


cluster = Cluster()
pid = cluster.pid("osd.1")
cluster.kill("osd.2")
cluster.check()

os.kill(pid, signal.SIGKILL)
until("the OSD has ended", lambda: not is_running(pid))
assert refuses(cluster.up) and cluster.pid("osd.1") == pid
assert refuses(lambda: cluster.kill("osd.0"))
assert refuses(cluster.down)
assert cluster.daemons() == []
