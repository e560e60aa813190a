"""The metadata servers are upgraded from Ceph 16 to 18 and 20 under a client of Ceph 16, and each release fails over.

Those of Ceph 20 then get keys of type aes256k, and serve the commands that only they have.
"""

import concurrent.futures
import errno
import json
import os
import subprocess
import sys

import cephfs
from harness import until

sys.path.append(os.path.join(os.path.dirname(__file__), ".."))
from _fs import FileSystem, fails, listdir, read, write

cluster = FileSystem()
PATH = os.environ["PATH"]
written = []


def use(release):
    """Daemons and commands that start from now on are those of this release."""
    os.environ["PATH"] = f"{os.environ[f'CEPH_{release}']}/bin:{PATH}"


def ceph(*words):
    return subprocess.run(["ceph", *words], check=False, capture_output=True, text=True)


def ok(*words):
    done = ceph(*words)
    assert done.returncode == 0, f"{words}: {done.stderr}"
    return done.stdout.strip()


def write_next(fs):
    name = f"{len(written):02}"
    write(fs, f"/files/{name}", name.encode())
    written.append(name)


def restart_both(fs):
    """Restarts the standby and then the active daemon, as docs/files.md says."""
    for name in (cluster.command("fs dump")["standbys"][0]["name"], cluster.ranks("active")[0]["name"]):
        cluster.command("mds ok-to-stop", ids=[name])
        cluster.kill(f"mds.{name}")
        write_next(fs)
        cluster.up()


def upgrade(fs, release):
    use(release)
    restart_both(fs)
    assert [version.split()[2][:2] for version in cluster.command("mds versions")] == [str(release)]
    cluster.kill(f"mds.{cluster.ranks('active')[0]['name']}")
    write_next(fs)
    cluster.up()


def keys_become_aes256k(fs):
    for name in ("mds.a", "mds.b"):
        ok("auth", "rotate", name, "--key-type", "aes256k", "-o", f"{cluster.directory}/{name}/keyring")
    restart_both(fs)
    keys = cluster.command("auth dump-keys")["data"]["secrets"]
    assert {key["auth"]["key"]["type_str"] for key in keys if key["entity"]["type_str"] == "mds"} == {"aes256k"}


def the_limit_of_xattrs_reaches_the_daemon(fs):
    def set_large():
        fs.setxattr("/files", "user.large", bytes(70_000), 0)

    assert fails(cephfs.Error, set_large)
    ok("fs", "set", "cephfs", "max_xattr_size", "100000")
    until("the attribute fits", lambda: not fails(cephfs.Error, set_large))


def quiescing_pauses_writes_on_two_ranks(fs):
    cluster.set("max_mds", "2")
    until("two ranks are active", lambda: len(cluster.ranks("active")) == 2)
    assert ok("fs", "quiesce", "cephfs", "--leader") == f"mds.{cluster.ranks('active')[0]['gid']}"
    path = ok("fs", "subvolume", "getpath", "cephfs", "s")
    write(fs, f"{path}/before", b"before")
    reply = ok("fs", "quiesce", "cephfs", "s", "--set-id=x", "--timeout=300", "--expiration=600", "--await")
    assert json.loads(reply)["sets"]["x"]["state"]["name"] == "QUIESCED"
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write, fs, f"{path}/after", b"after")
        ok("fs", "subvolume", "snapshot", "create", "cephfs", "s", "n")
        stale = ceph("fs", "quiesce", "cephfs", "--set-id=x", "--release", "--if-version=1000")
        assert stale.returncode == errno.ESTALE, stale
        assert not writer.done()
        ok("fs", "quiesce", "cephfs", "--set-id=x", "--release", "--await")
        writer.result()
    assert listdir(fs, ok("fs", "subvolume", "snapshot", "getpath", "cephfs", "s", "n")) == ["before"]


def a_renamed_volume_keeps_its_files():
    ok("fs", "fail", "cephfs", "--yes-i-really-mean-it")
    ok("fs", "set", "cephfs", "refuse_client_session", "true")
    ok("fs", "volume", "rename", "cephfs", "other", "--yes-i-really-mean-it")
    ok("fs", "set", "other", "refuse_client_session", "false")
    ok("fs", "set", "other", "joinable", "true")
    assert ok("fs", "lsflags", "other") == "joinable allow_snaps allow_multimds_snaps"
    with cluster.mount(fs="other", **cluster.authorize("other", "/", "r", fs="other")) as fs:
        assert listdir(fs, "/files") == written
        assert all(read(fs, f"/files/{name}") == name.encode() for name in written)
    until("subvolumes are served", lambda: '"s"' in ceph("fs", "subvolume", "ls", "other").stdout)


with cluster.mount(**cluster.authorize("user", "/", "rws")) as client:
    client.mkdir("/files", 0o755)
    ok("fs", "subvolume", "create", "cephfs", "s")
    assert ceph("fs", "quiesce", "cephfs", "s").returncode == errno.EOPNOTSUPP
    upgrade(client, 18)
    upgrade(client, 20)
    keys_become_aes256k(client)
    the_limit_of_xattrs_reaches_the_daemon(client)
    quiescing_pauses_writes_on_two_ranks(client)
a_renamed_volume_keeps_its_files()
