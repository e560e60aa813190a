"""Restricted keys, two ranks with a subtree that moves under load, snapshots, and standby-replay."""

import os
import threading

import cephfs
from harness import until

from _fs import FileSystem, fails, listdir, read, write

cluster = FileSystem()
# Metadata servers report removed snapshots and follow pins at their next tick.
cluster.command("config set", who="mds", name="mds_tick_interval", value="0.5")
DATA = "cephfs.cephfs.data"


def keys_are_confined(fs):
    fs.mkdir("/home", 0o777)
    write(fs, "/secret", b"secret")
    with cluster.mount("/home", **cluster.authorize("home", "/home", "rw")) as user:
        write(user, "/file", b"mine")
        assert fails(cephfs.Error, lambda: user.mkdir("/.snap/s", 0o755))
    assert read(fs, "/home/file") == b"mine"
    assert fails(cephfs.Error, cluster.mount("/", **cluster.authorize("home", "/home", "rw")).__enter__)
    with cluster.mount(**cluster.authorize("reader", "/", "r")) as reader:
        assert read(reader, "/secret") == b"secret"
        assert fails(cephfs.Error, lambda: write(reader, "/secret", b"changed"))


def snapshots_keep_data_and_return_space(fs):
    old, new = os.urandom(9 << 20), os.urandom(9 << 20)
    fs.mkdir("/snapped", 0o755)
    write(fs, "/snapped/file", old)
    fs.mkdir("/snapped/.snap/first", 0o755)
    write(fs, "/snapped/file", new)
    with cluster.mount() as other:
        assert read(other, "/snapped/.snap/first/file") == old
    until("both versions are counted", lambda: cluster.pool(DATA)["stored"] >= 18 << 20)
    fs.rmdir("/snapped/.snap/first")
    until("the snapshot is trimmed", lambda: cluster.pool(DATA)["stored"] < 10 << 20)
    with cluster.mount() as other:
        assert read(other, "/snapped/file") == new


def owner(path):
    trees = cluster.tell(1, "get subtrees")
    return next((tree["auth_first"] for tree in trees if tree["dir"]["path"] == path), 0)


def a_subtree_moves_under_load(fs):
    cluster.set("max_mds", "2")
    until("two ranks are active", lambda: len(cluster.ranks("active")) == 2)
    fs.mkdir("/moving", 0o755)
    written, done = [], threading.Event()

    def load():
        while not done.wait(0.02):
            name = f"{len(written):05}"
            write(fs, f"/moving/{name}", name.encode())
            written.append(name)

    writer = threading.Thread(target=load)
    writer.start()
    try:
        fs.setxattr("/moving", "ceph.dir.pin", b"1", 0)
        until("rank 1 has the subtree", lambda: owner("/moving") == 1)
        # A client that has no session with the importing rank yet would miss its reconnect phase.
        moved_at = len(written)
        until("rank 1 serves the client", lambda: len(written) > moved_at + 2)
        cluster.kill(f"mds.{cluster.ranks('active')[1]['name']}")
        until("the rank has failed", lambda: cluster.map()["failed"] == [1])
        assert "FS_WITH_FAILED_MDS" in cluster.command("health")["checks"]
        cluster.up()
        cluster.set("max_mds", "1")
        until("rank 1 has stopped", lambda: cluster.map()["stopped"] == [1])
        assert writer.is_alive()
    finally:
        done.set()
        writer.join()
    with cluster.mount() as other:
        assert listdir(other, "/moving") == written
        assert all(read(other, f"/moving/{name}") == name.encode() for name in written[::10])


def the_daemons_report_their_counters():
    until("the client is counted", lambda: cluster.command("fs status")["clients"][0]["clients"] > 0)
    rank = cluster.command("fs status")["mdsmap"][0]
    assert rank["state"] == "active" and rank["inos"] > 10, rank


def standby_replay_takes_over(fs):
    cluster.set("allow_standby_replay", "true")
    follower = until("a daemon follows rank 0", lambda: cluster.ranks("standby-replay"))[0]
    write(fs, "/last", b"last")
    cluster.kill(f"mds.{cluster.ranks('active')[0]['name']}")
    fs.rename("/last", "/renamed")
    assert cluster.map()["up"] == {"mds_0": follower["gid"]}
    assert read(fs, "/renamed") == b"last"


def a_second_file_system_is_separate():
    for pool in ("meta2", "data2"):
        cluster.command("osd pool create", pool=pool, pg_num=4)
    cluster.command("fs new", fs_name="second", metadata="meta2", data="data2")
    cluster.up()
    key = cluster.authorize("second", "/", "rw", fs="second")
    with cluster.mount(fs="second", **key) as second:
        assert listdir(second, "/") == []
        write(second, "/file", b"second")
    assert fails(cephfs.Error, cluster.mount(fs="cephfs", **key).__enter__)


with cluster.mount(**cluster.authorize("owner", "/", "rwps")) as owner_fs:
    keys_are_confined(owner_fs)
    snapshots_keep_data_and_return_space(owner_fs)
    a_subtree_moves_under_load(owner_fs)
    the_daemons_report_their_counters()
    standby_replay_takes_over(owner_fs)
a_second_file_system_is_separate()
