"""A served image works again after its key was denied for longer than the interval of a watch's pings."""
import sys
import time
from pathlib import Path

from harness import run, until

sys.path.insert(0, str(Path(__file__).absolute().parent.parent / "images"))
from _clients import Nbd, Refused, kermes

# A watch is pinged every 10 s.
DENIAL_SECONDS = 15


def can_write(disk):
    try:
        disk.write(b"data", 0)
    except Refused:
        return False
    return True


run("ceph", "auth", "get-or-create", "client.guest", "mon", "profile rbd", "osd", "profile rbd pool=rbd", "-o", "guest.keyring")
kermes("create", "--size", "1M", "disk")
with Nbd("disk", "--id", "guest", "--keyring", "guest.keyring") as server:
    assert can_write(server)
    run("ceph", "osd", "pool", "rename", "rbd", "renamed")
    until("writes are denied", lambda: not can_write(server))
    time.sleep(DENIAL_SECONDS)
    assert not can_write(server)
    run("ceph", "osd", "pool", "rename", "renamed", "rbd")
    until("writes succeed again", lambda: can_write(server))
    # The server has a watch again, and follows the header.
    kermes("snap", "create", "disk@later")
    server.write(b"more", 0)
    assert kermes("export", "disk@later", "-")[:4] == b"data"
assert "exclusive lock" not in run("rbd", "lock", "ls", "disk")
print("PASS")
