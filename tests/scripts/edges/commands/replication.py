#!/usr/bin/python3
"""Ceph's client keeps writing and reading while a pool goes through the replication schemes."""

import atexit
import json
import os

import rados

cluster = rados.Rados(
    conffile=os.environ["CEPH_CONF"], conf={"rados_osd_op_timeout": "120"}
)
cluster.connect()
atexit.register(cluster.shutdown)
pool = cluster.open_ioctx("rbd")


def command(prefix, **arguments):
    request = json.dumps(
        {"prefix": prefix, "format": "json", "pool": "rbd", **arguments}
    )
    result, output, error = cluster.mon_command(request, b"")
    assert result == 0, error
    return json.loads(output) if output else None


for scheme in ("chain", "splay", "chain", "primary-copy"):
    contents = {f"object{n}": os.urandom(1000 * n + 1) for n in range(32)}
    in_flight = [pool.aio_write_full(name, data) for name, data in contents.items()]
    command("osd pool set", var="replication", val=scheme)
    assert command("osd pool get", var="replication")["replication"] == scheme
    for write in in_flight:
        write.wait_for_complete()
        assert write.get_return_value() == 0
    cluster.wait_for_latest_osdmap()
    for name, data in contents.items():
        pool.append(name, scheme.encode())
        assert pool.read(name, 1 << 20) == data + scheme.encode(), (scheme, name)
