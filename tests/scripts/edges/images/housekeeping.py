"""Images after a pool was deleted, misspelled names and settings, and what reaches a running guest."""

import errno
import json
import subprocess
import time

import rbd
from _clients import Nbd, Refused, kermes
from harness import KERMES, Cluster, run, until

cluster = Cluster()
pool = cluster.client.open_ioctx("rbd")


def refusal(*words):
    try:
        kermes(*words)
    except Refused as refused:
        return refused
    raise AssertionError(f"{words} succeeded")


cluster.command("config set", who="mon", name="mon_allow_pool_delete", value="true")
cluster.command("osd set-require-min-compat-client", version="mimic")
cluster.command("osd pool create", pool="gone", pg_num=1)
kermes("pool", "init", "gone")
for name in "listed", "hidden":
    kermes("create", "--size=4M", name)
    kermes("snap", "create", f"{name}@s")
    kermes("clone", f"{name}@s", f"gone/{name}")
kermes("clone", "listed@s", "kept")
kermes("snap", "rm", "hidden@s")
kermes("create", "--size=4M", "--data-pool=gone", "dataless")
kermes("snap", "create", "dataless@s")
kermes("create", "--size=4M", "gone/template")
kermes("snap", "create", "gone/template@s")
kermes("clone", "gone/template@s", "orphan")
for snapshot in "one", "two":
    kermes("snap", "create", f"orphan@{snapshot}")
cluster.command("osd pool rm", pool="gone", pool2="gone", yes_i_really_really_mean_it=True)

assert kermes("children", "listed@s") == b"rbd/kept\n"
assert b"(deleted pool" in kermes("ls", "--long")
kermes("snap", "rm", "orphan@one")
for name in "listed", "dataless", "orphan":
    kermes("snap", "purge", name)
assert refusal("rm", "listed").errno == errno.ENOTEMPTY
for name in "kept", "listed", "hidden", "dataless", "orphan":
    kermes("rm", name)
assert kermes("ls") + kermes("trash", "ls", "--all") == b""

for words in ["ls"], ["trash", "ls"], ["trash", "purge"]:
    assert "there is no namespace rbd/absent" in refusal(*words, "rbd/absent").message

kermes("create", "--size=4M", "disk")
rbd.RBD().group_create(pool, "vm")
rbd.Group(pool, "vm").add_image(pool, "disk")
assert refusal("trash", "mv", "disk").errno == errno.EMLINK

for name, value in ("rbd_qos_bps_limit", "100MB"), ("rbd_qos_iops_limt", "1"), ("rbd_read_from_replica_policy", "local"):
    assert name in refusal("config", "image", "set", "disk", name, value).message
    assert name in refusal("image-meta", "set", "disk", f"conf_{name}", value).message

cluster.command("osd pool create", pool="files", pg_num=1)
cluster.command("osd pool application enable", pool="files", app="cephfs")
assert "pass --force" in refusal("pool", "init", "files").message

LIST = "import rados, rbd; c = rados.Rados(conffile=''); c.connect(); print(*rbd.Image(c.open_ioctx('rbd'), 'disk').list_snaps())"
kermes("snap", "create", "disk@before")
kermes("clone", "disk@before", "clone")
kermes("snap", "rm", "disk@before")
kermes("snap", "create", "disk@after")
python = ["/usr/bin/python3", "-c", LIST]
assert run(KERMES, "run", "--no-fallback", "--", *python) == subprocess.check_output(python, text=True)

for kind in "atime", "mtime":
    kermes("config", "image", "set", "disk", f"rbd_{kind}_update_interval", 1)
with Nbd("disk") as guest:

    def times_have_moved():
        guest.write(b"data", 0)
        guest.read(0, 4)
        info = json.loads(kermes("info", "--format=json", "disk"))
        return info["create_timestamp"] not in (info["access_timestamp"], info["modify_timestamp"])

    def reads_wait():
        begin = time.monotonic()
        for _ in range(5):
            guest.read(0, 4)
        return time.monotonic() - begin > 0.9

    until("both timestamps move", times_have_moved, seconds=60)
    run("rbd", "config", "pool", "set", "rbd", "rbd_qos_iops_limit", 2)
    until("the pool's limit reaches the guest", reads_wait, seconds=60)
