"""A client whose tickets are due when its key is rotated gets no new ones."""

import time

import rados
from harness import Cluster

TICKET_SECONDS, CLIENTS = 8, 10

cluster = Cluster()
cluster.command("config set", who="mon", name="auth_service_ticket_ttl", value=str(TICKET_SECONDS))
[created] = cluster.command("auth get-or-create", entity="client.old", caps=["mon", "allow r", "osd", "allow rw"])
options = {"key": created["key"], "rados_osd_op_timeout": "1", "mon_client_ping_interval": "0.3"}


def can_write(pool):
    try:
        pool.write_full("object", b"data")
    except (rados.TimedOut, rados.PermissionError):
        return False
    return True


# They start one after another, so that one is due at any moment.
pools = []
for _ in range(CLIENTS):
    client = rados.Rados(conffile=cluster.conf, name="client.old", conf=options)
    client.connect()
    pools.append(client.open_ioctx("rbd"))
    assert can_write(pools[-1])
    time.sleep(TICKET_SECONDS * 0.75 / CLIENTS)

time.sleep(3)
cluster.command("auth rotate", entity="client.old")
time.sleep(5)
assert not any(map(can_write, pools))
