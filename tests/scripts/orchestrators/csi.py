"""ceph-csi's RBD and CephFS drivers, with the keys of its docs/capabilities.md."""

import os

from harness import ceph

from _container import create_key, dev_up, monitors
from _csi import CephFs, Drivers, Rbd

drivers = Drivers(monitors("v2"))

key = create_key("csi-rbd", mon="profile rbd", mgr="profile rbd pool=rbd", osd="profile rbd pool=rbd")
images = Rbd(drivers, ("csi-rbd", key), pool="rbd", imageFeatures="layering")
images.run_sanity()
# This is deep enough for ceph-csi to have clones flattened.
images.check_clones(depth=5)

dev_up(os.path.dirname(os.environ["CEPH_CONF"]), "--fs")
ceph("fs", "subvolumegroup", "create", "cephfs", "csi")
key = create_key(
    "csi-cephfs",
    mon="allow r fsname=cephfs",
    mgr="allow rw",
    osd="allow rw tag cephfs metadata=cephfs, allow rw tag cephfs data=cephfs",
    mds="allow r fsname=cephfs path=/volumes, allow rws fsname=cephfs path=/volumes/csi",
)
shares = CephFs(drivers, ("csi-cephfs", key), fsName="cephfs", mounter="fuse")
shares.run_sanity()
shares.check_clones(depth=1)
