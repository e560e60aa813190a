"""A key that is removed or changed loses its old access on open connections, and a client with a key needs cephx."""

import json
import os
import subprocess
from pathlib import Path

import rados
from harness import KERMES, Cluster, run, until

cluster = Cluster()
cluster.command("osd pool create", pool="other", pg_num=1)
admin = cluster.client.open_ioctx("rbd")
admin.write_full("object", b"data")


def connect(name, osd_caps="allow rw pool=rbd"):
    entity = f"client.{name}"
    [created] = cluster.command("auth get-or-create", entity=entity, caps=["mon", "allow r", "osd", osd_caps])
    client = rados.Rados(conffile=cluster.conf, name=entity, conf={"key": created["key"], "rados_osd_op_timeout": "2"})
    client.connect()
    pool = client.open_ioctx("rbd")
    assert pool.read("object") == b"data"
    return client, pool


def works(request):
    try:
        request()
    except (rados.TimedOut, rados.PermissionError):
        return False
    return True


clients = {name: connect(name) for name in ("removed", "replaced", "rotated", "narrowed", "widened", "kept")}
reads = {name: lambda pool=pool: pool.read("object") for name, (_, pool) in clients.items()}
cluster.command("auth rm", entity="client.removed")
cluster.command("auth rm", entity="client.replaced")
successor, successors_pool = connect("replaced")
cluster.command("auth rotate", entity="client.rotated")
cluster.command("auth caps", entity="client.narrowed", caps=["mon", "allow r", "osd", "allow r pool=rbd"])
cluster.command("auth caps", entity="client.widened", caps=["mon", "allow r", "osd", "allow rw"])

for name in "removed", "replaced", "rotated":
    until(f"the key {name} reads no more", lambda name=name: not works(reads[name]))
until("the narrowed key writes no more", lambda: not works(lambda: clients["narrowed"][1].write_full("new", b"")))
until("the narrowed key reads", lambda: works(reads["narrowed"]))
other = clients["widened"][0].open_ioctx("other")
until("the widened key writes", lambda: works(lambda: other.write_full("new", b"")))
until("the others read", lambda: works(reads["kept"]) and works(lambda: successors_pool.read("object")))

# The old ticket opens no connection to an OSD that has started since.
primary = "osd.{acting_primary}".format(**cluster.command("osd map", pool="rbd", object="object"))
cluster.stop(primary)
cluster.up()
assert not works(reads["removed"])
until("the kept key reads", lambda: works(reads["kept"]))

# An administrator gets the reply that has its own new key.
cluster.command("auth get-or-create", entity="client.boss", caps=["mon", "allow *"])
[old] = cluster.command("auth get", entity="client.boss")
[new] = json.loads(run("ceph", "--id", "boss", "--key", old["key"], "auth", "rotate", "client.boss", "--format=json"))
assert new["key"] == cluster.command("auth get", entity="client.boss")[0]["key"] != old["key"]

for client in successor, *(client for client, _ in clients.values()):
    client.shutdown()

port = int(os.environ["PORT"])
with Cluster("open", "--auth", "none", "--osds", 1, "--osd-size", "128MiB", "--pool", "p:1:1", "--port", port):
    Path("plain.conf").write_text(f"[global]\nmon host = v2:127.0.0.1:{port}\n")
    with_key = f"{Path('plain.conf').read_text()}key = {new['key']}\n"
    Path("key.conf").write_text(with_key)
    Path("either.conf").write_text(f"{with_key}auth client required = cephx, none\n")
    for conf in "plain.conf", "either.conf":
        run(KERMES, "rados", "-c", conf, "-p", "p", "ls")
    words = [KERMES, "rados", "-c", "key.conf", "-p", "p", "ls"]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert done.returncode and "auth client required = none" in done.stderr, done
