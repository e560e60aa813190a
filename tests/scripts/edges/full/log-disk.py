"""Daemons keep serving when their log cannot be written, and commands end with an ordinary exit code."""

import os
import subprocess

from harness import KERMES, Cluster, until

cluster = Cluster("small", "--port", os.environ["PORT"], "--osds", 1, "--osd-size", "128MiB", "--pool", "rbd:1:1")
CONF = ["--conf", cluster.conf]
full_disk = os.open("/dev/full", os.O_WRONLY)
reader, closed_pipe = os.pipe()
os.close(reader)

with cluster:
    subprocess.run([KERMES, "rbd", *CONF, "create", "--size", "4M", "disk"], check=True)
    commands = [cluster.command_line(name) for name in cluster.daemons()]

    status = subprocess.run([KERMES, "status", *CONF], stdout=full_disk, stderr=subprocess.PIPE, text=True, check=False)
    assert status.returncode == 1 and "No space left on device" in status.stderr, status
    missing = subprocess.run([KERMES, "rados", *CONF, "-p", "missing", "ls"], stderr=full_disk, check=False)
    assert missing.returncode == 1, missing


def serves_with(log, socket):
    server = [KERMES, "rbd", *CONF, "serve", "disk", "--nbd", socket]
    daemons = [subprocess.Popen(command, stdout=log, stderr=log) for command in [*commands, server]]

    def are_running():
        for daemon in daemons:
            assert daemon.poll() is None, (daemon.args, daemon.returncode)
        return True

    try:
        until("the image is served", lambda: are_running() and os.path.exists(socket))
        io = cluster.connect().open_ioctx("rbd")
        io.write_full("object", socket.encode())
        assert io.read("object") == socket.encode()
        assert are_running()
    finally:
        for daemon in daemons:
            daemon.kill()
            daemon.wait()


serves_with(full_disk, "./full.sock")
serves_with(closed_pipe, "./closed.sock")
