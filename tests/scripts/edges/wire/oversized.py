"""Requests above the messenger's limits fail with EMSGSIZE instead of being resent forever."""

import errno
import json
import os
import signal
from pathlib import Path

import rados

# A request that is resent forever never returns.
signal.alarm(120)
CONF = os.environ["CEPH_CONF"]


def peak_memory_bytes():
    """The sum of the OSDs' highest resident set sizes."""
    total = 0
    for pid_file in Path(CONF).parent.glob("pids/osd.*.pid"):
        status = Path(f"/proc/{pid_file.read_text().split()[0]}/status").read_text()
        total += int(status.split("VmHWM:")[1].split()[0]) << 10
    return total


before = peak_memory_bytes()
for mode in ("crc", "secure"):
    with rados.Rados(conffile=CONF, conf={"ms_client_mode": mode}) as client, client.open_ioctx("rbd") as pool:
        try:
            pool.write_full("large", bytes(130 << 20))
        except rados.Error as error:
            assert error.errno == errno.EMSGSIZE, error
        else:
            raise AssertionError("a write of 130 MiB succeeded")
        pool.write_full("large", mode.encode())
        assert pool.read("large") == mode.encode()
grown = peak_memory_bytes() - before
assert grown < 64 << 20, f"the OSDs buffered the request: {grown} bytes"

with rados.Rados(conffile=CONF) as client:
    code, _, status = client.mon_command(json.dumps({"prefix": "osd setcrushmap"}), bytes(17 << 20))
    assert (code, status) == (-errno.EMSGSIZE, "the request is too large"), (code, status)
    assert client.mon_command(json.dumps({"prefix": "fsid"}), b"")[0] == 0
