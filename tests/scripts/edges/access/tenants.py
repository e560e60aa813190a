"""What a tenant sends has a limit and stays text, and what is accepted works."""

import errno
import json
import os
import subprocess
import sys
import threading
import time

import rados
from harness import Cluster, run, until

cluster = Cluster()
admin = cluster.client


def send(client, prefix, to="mon", data=b"", **arguments):
    method = client.mon_command if to == "mon" else client.mgr_command
    return method(json.dumps({"prefix": prefix, **arguments}), data)


def connect(name, **caps):
    words = [word for pair in caps.items() for word in pair]
    [created] = cluster.command("auth get-or-create", entity=f"client.{name}", caps=words)
    client = rados.Rados(conffile=cluster.conf, name=f"client.{name}", conf={"key": created["key"]})
    client.connect()
    return client


# Capabilities work up to their limit, in whichever ticket they are.
CAPS_BYTES_MAX = 60 << 10
for service, room in ("osd", CAPS_BYTES_MAX - 14), ("mon", (CAPS_BYTES_MAX - 8) // 2):
    caps = {"mon": "allow r", "osd": "allow rw"}
    caps[service] = caps[service].ljust(room)
    connect(service, **caps).open_ioctx("rbd").write_full("object", b"")
    caps[service] += " "
    code, _, status = send(admin, "auth caps", entity=f"client.{service}", caps=[*sum(caps.items(), ())])
    assert code == -errno.E2BIG and str(CAPS_BYTES_MAX) in status, status

# A value that is wider than any column is listed, and a malformed file is not imported.
cluster.command("config set", who="client.app", name="rbd_default_map_options", value="x" * 65536)
assert b"x" * 65536 in send(admin, "config dump")[1]
code, _, status = send(admin, "config assimilate-conf", data=b"[global]\nosd max backfills = 3\nno value\n")
assert code == -errno.EINVAL and "line 3" in status and b"backfills" not in send(admin, "config dump")[1]

FORGED = "a\x1b[2J\nforged"
cluster.command("log", logtext=[FORGED, *["x" * 4096] * 3])
cluster.command("osd qos set", scope="image", spec=f"rbd/{FORGED}", settings=["iops=9"])
report = {"crash_id": "id", "timestamp": "2020-01-01T00:00:00Z", "entity_name": "x" * 70_000}
for crash in report, report | {"crash_id": "other", "entity_name": FORGED}:
    assert send(admin, "crash post", data=json.dumps(crash).encode())[0] == 0
for command in "log last", "osd qos ls", "crash ls":
    lines = send(admin, command)[1].decode().split("\n")
    [line] = [line for line in lines if "forged" in line]
    assert r"a\u{1b}[2J\nforged" in line and len(line) < 4300, line

# A confined key lists its own schedules, and can add none for an image that does not exist.
for namespace in "a", "b":
    run("rbd", "namespace", "create", f"rbd/{namespace}")
    cluster.command("rbd trash purge schedule add", level_spec=f"rbd/{namespace}/", interval="1d")
confined = "profile rbd pool=rbd namespace=a"
tenant = connect("a", mon="profile rbd", osd=confined, mgr=confined)
listed = json.loads(send(tenant, "rbd trash purge schedule list", "mgr")[1])
assert [row["name"] for row in listed.values()] == ["rbd/a/"]
assert send(tenant, "rbd task list", "mgr")[0] == 0
code, _, status = send(tenant, "rbd mirror snapshot schedule add", "mgr", level_spec="rbd/a/absent", interval="1d")
assert (code, status) == (-errno.ENOENT, "image rbd/a/absent does not exist")
assert "absent" not in run("ceph", "config-key", "ls")

# Large locks count against a limit of bytes.
own = tenant.open_ioctx("rbd")
own.set_namespace("a")
cluster.command("osd qos set", scope="namespace", spec="rbd/a", settings=["bps=64K"])


def lock_waits():
    begin = time.monotonic()
    own.lock_exclusive(str(begin), "lock", "cookie", "x" * (64 << 10))
    return time.monotonic() - begin > 0.5


until("a lock waits for the limit", lock_waits, seconds=60)
cluster.command("osd qos rm", scope="namespace", spec="rbd/a")

# A watcher hangs, and its tenant's notifications fill that tenant's share of the object's shard.
WATCH = """
import rados, time
pool = (client := rados.Rados(conffile=""), client.connect(), client.open_ioctx("rbd"))[2]
pool.set_namespace("a"), pool.set_locator_key("key"), pool.write_full("object", b"")
watch = pool.watch("object", lambda *_: time.sleep(300), timeout=300)
print(flush=True), time.sleep(300)"""
own.set_locator_key("key")
own.write_full("object", b"")
try:
    own.notify("object", "x" * (64 << 20))
    raise AssertionError("a notification above the share was taken")
except rados.Error as error:
    assert error.errno == errno.EMSGSIZE, error
with subprocess.Popen([sys.executable, "-c", WATCH], stdout=subprocess.PIPE) as watcher:
    try:
        watcher.stdout.readline()
        for _ in range(10):
            threading.Thread(target=own.notify, args=("object", "x" * (8 << 20), 120_000), daemon=True).start()
        time.sleep(3)
        with admin.open_ioctx("rbd") as other:
            for number in range(24):
                other.write_full(str(number), b"")
                notifier = threading.Thread(target=other.notify, args=(str(number), "hello"), daemon=True)
                notifier.start()
                notifier.join(60)
                assert not notifier.is_alive(), "the other tenant waits"
    finally:
        watcher.kill()

# The notifications are still in flight, and a shutdown would wait for them.
os._exit(0)
