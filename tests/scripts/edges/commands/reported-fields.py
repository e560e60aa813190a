"""Fields that tools read, and that only real daemons can fill."""

import os

from harness import ceph, run, until

osd = ceph("osd", "metadata", 0)
assert os.path.samefile(f"{osd['osd_data']}/block", osd["bluestore_bdev_path"]), osd
assert (osd["front_iface"], osd["back_iface"]) == ("lo", "lo"), osd

ceph("osd", "pool", "create", "trimmed", 1)
run("rados", "-p", "trimmed", "put", "object", __file__)
pg = ceph("pg", "ls-by-pool", "trimmed")["pg_stats"][0]["pgid"]
ceph("osd", "set", "nosnaptrim")
run("rados", "-p", "trimmed", "mksnap", "s")
run("rados", "-p", "trimmed", "put", "object", __file__)
run("rados", "-p", "trimmed", "rmsnap", "s")


def queues():
    listed = ceph("pg", "ls-by-pool", "trimmed")["pg_stats"][0]
    return listed["snaptrimq_len"], ceph("pg", pg, "query")["snap_trimq_len"]


until("the snapshot is queued", lambda: queues() == (1, 1))
ceph("osd", "unset", "nosnaptrim")
until("the snapshot is trimmed", lambda: queues() == (0, 0))
