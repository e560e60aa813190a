"""A read of a bad block waits for the intact replica, which does not reply for 8 s."""

import mmap
import os
import signal
import time

from harness import Cluster, until

DATA = os.urandom(64 << 10)

options = "--port", os.environ["PORT"], "--osds", 2, "--osd-size", "256MiB", "--pool", "p:2:1"
with Cluster("own", *options) as c:
    pool = c.client.open_ioctx("p")
    primary, replica = c.command("pg ls")["pg_stats"][0]["acting"]
    pool.write_full("object", DATA)
    command = c.stop(f"osd.{primary}")
    with open(command[command.index("--device") + 1], "r+b") as file, mmap.mmap(file.fileno(), 0) as device:
        device[device.find(DATA[:4096]) + 9] ^= 1
    c.start(f"osd.{primary}", command)
    until("the PG is clean", lambda: c.command("pg ls")["pg_stats"][0]["acting"][0] == primary)
    pool.write_full("other", b"other")

    c.command("osd set", key="nodown")
    os.kill(c.pid(f"osd.{replica}"), signal.SIGSTOP)
    replies = []
    read = pool.aio_read("object", len(DATA), 0, lambda _, data: replies.append(data))
    time.sleep(8)
    os.kill(c.pid(f"osd.{replica}"), signal.SIGCONT)
    read.wait_for_complete_and_cb()
    assert replies == [DATA], read.get_return_value()
    assert "is replaced by the copy" in (c.directory / f"log/osd.{primary}.log").read_text()
