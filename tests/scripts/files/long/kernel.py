"""The kernel's CephFS client, in a virtual machine, mounts a cluster on this host with a key of `fs authorize`."""

import os
import socket
import subprocess
import sys

sys.path.append(os.path.join(os.path.dirname(__file__), ".."))
from _fs import FileSystem, read

# The guest cannot reach the loopback address. Connecting a UDP socket sends nothing, and selects a local address.
with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
    probe.connect(("198.51.100.1", 9))
    host = probe.getsockname()[0]

cluster = FileSystem("files", "--host", host, "--port", os.environ["PORT"], "--osd-size", "1GiB")
key = cluster.authorize("guest", "/", "rws")["conf"]["key"]
script = os.path.join(os.path.dirname(__file__), "_kernel.sh")
monitor = f"{host}:{os.environ['PORT']}"
subprocess.run([os.environ["KERMES_VM"], "-t", "900", "--", "bash", script, monitor, "guest", key], check=True)
with cluster.mount() as fs:
    assert read(fs, "/with/file") == b"changed\n"
