"""The RBD drivers of Glance, Cinder and Cinder's backups, with the pools and keys of Ceph's page on OpenStack."""

from pathlib import Path

from harness import ceph, run

from _container import Container, create_key, create_pools

OWN = "profile rbd pool=volumes, profile rbd pool=vms"
CAPS = {
    "glance": {"osd": "profile rbd pool=images", "mgr": "profile rbd pool=images"},
    "cinder": {"osd": f"{OWN}, profile rbd-read-only pool=images", "mgr": OWN},
    "cinder-backup": {"osd": "profile rbd pool=backups", "mgr": "profile rbd pool=backups"},
}
POOLS = ("images", "volumes", "vms", "backups")

container = Container()
create_pools(*POOLS)
ceph("osd", "pool", "set-quota", "vms", "max_bytes", 1 << 30)
container.configure(**{user: create_key(user, mon="profile rbd", **caps) for user, caps in CAPS.items()})
container.write("/opt/drivers.py", Path(__file__).with_name("_openstack.py").read_text())
print(container.run("python3 /opt/drivers.py"))
for pool in POOLS:
    left = [name for name in run("rados", "-p", pool, "ls").split() if name.startswith(("rbd_data", "rbd_header"))]
    assert not left, f"{pool}: {left}"
