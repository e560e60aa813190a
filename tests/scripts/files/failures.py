"""A source tree is unpacked through ceph-fuse while a metadata server, an OSD and the leading monitor are killed."""

import os
import subprocess
import tarfile
import time

from harness import until

from _fs import FileSystem, need_fuse

REPOSITORY = os.path.join(os.path.dirname(__file__), "../../..")
TREE = ["common/maps", "mon"]

need_fuse()
cluster = FileSystem("files", "--port", os.environ["PORT"], "--mons", 3, "--osd-size", "1GiB")
key = cluster.authorize("user", "/", "rw")["conf"]["key"]
with tarfile.open("tree.tar", "w") as archive:
    for name in TREE:
        archive.add(f"{REPOSITORY}/{name}", name)
with tarfile.open("tree.tar") as archive:
    archive.extractall("expected")


def kill_active_mds():
    before = cluster.ranks("active")[0]
    begin = time.monotonic()
    cluster.kill(f"mds.{before['name']}")
    os.mkdir(f"mnt/after-{before['gid']}")
    pauses.append(time.monotonic() - begin)
    after = cluster.map()
    assert after["up"]["mds_0"] != before["gid"]
    blocklist = cluster.command("osd dump", epoch=after["last_failure_osd_epoch"])["blocklist"]
    assert all(f"{addr['addr']}/{addr['nonce']}" in blocklist for addr in before["addrs"]["addrvec"])
    log = [line["message"] for line in cluster.command("log last", num=100, channel="cluster")]
    assert f"mds.{before['name']} is no longer rank 0 of cephfs: its process has ended" in log, log


def kill_leader():
    cluster.kill(f"mon.{cluster.command('quorum_status')['quorum_leader_name']}")


pauses = []
with cluster.fuse("mnt", "user", key), tarfile.open("tree.tar") as archive:
    members = archive.getmembers()
    faults = [kill_active_mds, lambda: cluster.kill("osd.1"), cluster.up, kill_leader, kill_active_mds]
    schedule = {len(members) * (index + 1) // (len(faults) + 1): fault for index, fault in enumerate(faults)}
    # Closed files are still dirty in the client's cache, and changes are not yet in the journal, at each fault.
    for index, member in enumerate(members):
        archive.extract(member, "mnt")
        if index in schedule:
            schedule[index]()

# A new client of a new daemon has only what the OSDs hold.
cluster.up()
cluster.command("mds fail", role_or_gid="cephfs:0")
until("the standby is active", lambda: cluster.ranks("active"))
with cluster.fuse("mnt", "user", key):
    for name in TREE:
        subprocess.run(["diff", "-r", "--no-dereference", f"expected/{name}", f"mnt/{name}"], check=True)
print(f"{len(members)} files; the client paused {pauses[0]:.1f} s and {pauses[1]:.1f} s for a killed MDS")
