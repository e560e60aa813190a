"""Three monitors are restored from a backup while the whole cluster is off, and are used before the OSDs start.

Nothing that was stored since the backup may be lost, and no ID may be given twice.
"""

import atexit
import glob
import os
import shutil
import subprocess

import rados
from harness import KERMES, Cluster, ceph, until

DIR, BACKUP = os.path.abspath("restored"), os.path.abspath("backup")
CONF = os.environ["CEPH_CONF"] = f"{DIR}/ceph.conf"
PORT = int(os.environ["PORT"])
daemons = Cluster(DIR, "--port", PORT, "--mons", 3, "--osd-size", "256MiB", "--pool", "old:3:4")


def start(name, *words):
    daemons.start(name, [KERMES, *words, "--conf", CONF])


def checks():
    return ceph("health")["checks"]


daemons.up()
daemons.down()
for name in "abc":
    shutil.copytree(f"{DIR}/mon.{name}", f"{BACKUP}/mon.{name}")
daemons.up()
ceph("osd", "pool", "create", "payroll", 4)
with rados.Rados(conffile=CONF) as cluster:
    earlier_client = cluster.get_instance_id()
    with cluster.open_ioctx("payroll") as io:
        io.write_full("salary", b"kept")
    with cluster.open_ioctx("old") as io:
        earlier_snapshot = io.create_self_managed_snap()
daemons.down()

shutil.copytree(BACKUP, DIR, dirs_exist_ok=True)
try:
    for name in "abc":
        start(f"mon.{name}", "mon", "--name", name, "--data", f"{DIR}/mon.{name}")
    with rados.Rados(conffile=CONF) as cluster:
        assert cluster.get_instance_id() > earlier_client
        # The monitors pass the OSDs' epoch.
        for prefix in ["osd set", "osd unset"] * 20:
            assert (
                cluster.mon_command(f'{{"prefix": "{prefix}", "key": "noout"}}', b"")[0]
                == 0
            )
        create = subprocess.Popen(["ceph", "osd", "pool", "create", "guests", "4"])
        atexit.register(create.kill)
        until("the new pool waits", lambda: "MON_MAP_UNCONFIRMED" in checks())
        for index, osd in enumerate(sorted(glob.glob(f"{DIR}/osd.*"))):
            files = ["--device", f"{osd}/block", "--keyring", f"{osd}/keyring"]
            start(
                f"osd.{index}",
                "osd",
                *files,
                "--listen",
                f"127.0.0.1:{PORT + 10 + index}",
                "--cpu-latency",
                "off",
            )
        assert create.wait() == 0
        assert ceph("osd", "pool", "ls") == ["old", "payroll", "guests"]
        cluster.wait_for_latest_osdmap()
        with cluster.open_ioctx("payroll") as io:
            assert io.read("salary") == b"kept"
        with cluster.open_ioctx("guests") as io:
            assert list(io.list_objects()) == []
        with cluster.open_ioctx("old") as io:
            assert io.create_self_managed_snap() > earlier_snapshot
    assert not {"MON_CATCHING_UP", "OSD_OTHER_HISTORY"} & checks().keys()
finally:
    daemons.down()
