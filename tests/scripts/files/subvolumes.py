"""`ceph fs subvolume` as ceph-csi and Manila use it. The expected replies and files are those of Ceph 16.2.15."""

import errno
import json
import os
import subprocess

import cephfs
from harness import until

from _fs import FileSystem, fails, listdir, read, write

cluster = FileSystem()
GROUP = {"group_name": "g"}
SUB = {**GROUP, "sub_name": "s"}
SNAP = {**SUB, "snap_name": "n"}


def send(words, args):
    request = json.dumps({"prefix": f"fs {words}", "vol_name": "cephfs", "format": "json", **args})
    return cluster.client.mgr_command(request, b"")


def ok(words, args):
    code, output, status = send(words, args)
    assert code == 0, f"{words}: {code} {status}"
    return json.loads(output) if output[:1] in (b"[", b"{") else output.decode().strip()


def refused(number, words, args):
    code, _, status = send(words, args)
    assert code == -number, f"{words}: {code} {status}"


def namespace_of(subvolume):
    return ok("subvolume info", subvolume)["pool_namespace"]


def subvolumes_are_created(fs):
    refused(errno.ENOENT, "subvolume create", SUB)
    ok("subvolumegroup create", GROUP)
    assert ok("subvolumegroup ls", {}) == [{"name": "g"}]
    for name in ("..", "a/b"):
        refused(errno.EINVAL, "subvolume create", {**GROUP, "sub_name": name})
    refused(errno.EINVAL, "subvolume create", {**SUB, "pool_layout": "none"})
    refused(errno.ENOENT, "subvolume getpath", {**SUB, "vol_name": "none"})
    assert ok("subvolume ls", GROUP) == []
    for _ in range(2):
        ok("subvolume create", {**SUB, "size": 50 << 20, "namespace_isolated": True, "mode": "777"})
    path = ok("subvolume getpath", SUB)
    info = ok("subvolume info", SUB)
    assert (info["bytes_quota"], info["mode"]) == (50 << 20, 0o40777), info
    assert ok("subvolume resize", {**SUB, "new_size": str(60 << 20)})[1] == {"bytes_quota": 60 << 20}
    ok("subvolume metadata set", {**SUB, "key_name": "Csi.k/x", "value": "5%"})
    assert ok("subvolume metadata ls", SUB) == {"csi.k/x": "5%"}
    ok("subvolume metadata rm", {**SUB, "key_name": "csi.k/x"})
    meta = f"[GLOBAL]\nversion = 2\ntype = subvolume\npath = {path}\nstate = complete\n\n"
    assert read(fs, "/volumes/g/s/.meta").decode() == meta
    command = ["ceph", "fs", "subvolume", "getpath", "cephfs", "s", "--group_name", "g"]
    assert subprocess.check_output(command, text=True) == f"{path}\n"
    # Older releases of Manila send the commands to a monitor.
    assert cluster.command("fs subvolume ls", vol_name="cephfs", **GROUP) == [{"name": "s"}]
    return path


def a_guest_uses_its_subvolume(path, data):
    guest = {**SUB, "auth_id": "guest"}
    options = {"auth_id": "guest", "conf": {"key": ok("subvolume authorize", {**guest, "tenant_id": "t"})}}
    assert cluster.command("auth get", entity="client.guest")[0]["caps"] == {
        "mds": f"allow rw path={path}",
        "mon": "allow r",
        "osd": f"allow rw pool=cephfs.cephfs.data namespace={namespace_of(SUB)}",
    }
    assert ok("subvolume authorized_list", SUB) == [{"guest": "rw"}]
    refused(errno.EPERM, "subvolume authorize", {**guest, "tenant_id": "other"})
    refused(errno.EPERM, "subvolume authorize", {**SUB, "auth_id": "admin"})
    with cluster.mount(path, **options) as share:
        share.mkdirs("/a/b", 0o750)
        write(share, "/a/b/file", data)
        share.symlink("b/file", "/a/link")
        share.sync_fs()
        ok("subvolume deauthorize", guest)
        ok("subvolume evict", guest)
        assert fails(cephfs.Error, lambda: share.mkdir("/late", 0o755))
    assert "client.guest" not in str(cluster.command("auth ls"))


def a_clone_survives_its_server(fs, path, data):
    ok("subvolume snapshot create", SNAP)
    write(fs, f"{path}/a/b/file", b"changed")
    assert ok("subvolume snapshot info", SNAP)["has_pending_clones"] == "no"
    ok("subvolume snapshot clone", {**SNAP, "target_sub_name": "c"})
    cluster.kill("volumes.a")
    cluster.up()
    until("the clone is complete", lambda: ok("clone status", {"clone_name": "c"}) == {"status": {"state": "complete"}})
    refused(errno.EEXIST, "subvolume snapshot clone", {**SNAP, "target_sub_name": "c"})
    info = ok("subvolume info", {"sub_name": "c"})
    assert (info["type"], info["bytes_quota"]) == ("clone", 60 << 20), info
    assert read(fs, f"{info['path']}/a/link") == data
    assert fs.stat(f"{info['path']}/a/b").st_mode == 0o40750


def snapshots_outlive_their_subvolume(fs, data):
    namespace = namespace_of(SUB)
    refused(errno.ENOTEMPTY, "subvolume rm", SUB)
    ok("subvolume rm", {**SUB, "retain_snapshots": True})
    assert ok("subvolume info", SUB)["state"] == "snapshot-retained"
    refused(errno.ENOENT, "subvolume getpath", SUB)
    refused(errno.ENOTEMPTY, "subvolumegroup rm", GROUP)
    ok("subvolume snapshot clone", {**SNAP, "target_sub_name": "s", "target_group_name": "g"})
    until("it is restored", lambda: ok("clone status", {**GROUP, "clone_name": "s"})["status"]["state"] == "complete")
    assert read(fs, f"{ok('subvolume getpath', SUB)}/a/b/file") == data
    assert namespace_of(SUB) == namespace
    ok("subvolume rm", {**SUB, "retain_snapshots": True})
    ok("subvolume snapshot rm", SNAP)
    refused(errno.ENOENT, "subvolume rm", SUB)
    ok("subvolume rm", {**SUB, "force": True})
    ok("subvolumegroup rm", GROUP)
    ok("subvolume rm", {"sub_name": "c"})
    until("the trash is empty", lambda: ok("volume info", {})["pending_subvolume_deletions"] == 0)
    assert listdir(fs, "/volumes") == ["_deleting", "_index", "_nogroup"]


def a_key_does_not_follow_a_reused_name():
    reused, first, second = ({"sub_name": name, "auth_id": "tenant"} for name in ("reused", "first", "second"))
    for subvolume in reused, first, second:
        ok("subvolume create", subvolume)
    ok("subvolume authorize", reused)
    ok("subvolume rm", reused)
    ok("subvolume create", reused)
    for verb, subvolume in ("authorize", first), ("authorize", second), ("deauthorize", second):
        ok(f"subvolume {verb}", subvolume)
        caps = cluster.command("auth get", entity="client.tenant")[0]["caps"]
        assert ok("subvolume getpath", reused) not in caps["mds"], caps
        assert (ok("subvolume getpath", subvolume) in caps["mds"]) == (verb == "authorize"), caps
        assert caps["osd"].startswith("allow rw pool=cephfs.cephfs.data namespace=fsvolumens_"), caps


def isolated_subvolumes_share_no_namespace(fs):
    isolated, twin, seen = {"namespace_isolated": True}, {"sub_name": "s"}, []
    ok("subvolumegroup create", GROUP)
    for subvolume in SUB, twin:
        ok("subvolume create", subvolume)
        seen.append(namespace_of(subvolume))
    ok("subvolume rm", SUB)
    ok("subvolumegroup rm", GROUP)
    ok("subvolume rm", twin)
    ok("subvolume create", {**twin, **isolated})
    seen.append(namespace_of(twin))
    ok("subvolume snapshot create", {**twin, "snap_name": "n"})
    for name, layout in ("plain", {}), ("placed", {"pool_layout": "cephfs.cephfs.data"}):
        ok("subvolume snapshot clone", {**twin, "snap_name": "n", "target_sub_name": name, **layout})
        until(
            "it is cloned", lambda name=name: ok("clone status", {"clone_name": name})["status"]["state"] == "complete"
        )
        seen.append(namespace_of({"sub_name": name}))
    assert len(set(seen) - {""}) == len(seen), seen
    # A subvolume of an earlier release keeps the namespace that its keys name.
    fs.setxattr(ok("subvolume getpath", twin), "ceph.dir.layout.pool_namespace", b"fsvolumens_s", 0)
    ok("subvolume create", {**twin, **isolated})
    assert namespace_of(twin) == "fsvolumens_s"


with cluster.mount() as admin:
    content = os.urandom(1 << 20) + bytes(8 << 20) + b"end"
    share_path = subvolumes_are_created(admin)
    a_guest_uses_its_subvolume(share_path, content)
    a_clone_survives_its_server(admin, share_path, content)
    snapshots_outlive_their_subvolume(admin, content)
    a_key_does_not_follow_a_reused_name()
    isolated_subvolumes_share_no_namespace(admin)

# A server that is stopped leaves no session for which the next metadata server would wait.
cluster.down()
cluster.up()
assert ok("subvolumegroup ls", {}) == []
assert "evicting unresponsive" not in str(cluster.command("log last", num=1000, channel="cluster"))
