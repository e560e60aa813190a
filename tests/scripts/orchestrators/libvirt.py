"""libvirtd's RBD storage pools, driven by virsh, with the key of Ceph's page on libvirt."""

import os
import re

import rados
import rbd
from harness import ceph

from _container import Container, create_key, create_pools, monitors

POOL = "libvirt-pool"
SECRET = "5ad1e0b4-0000-4000-8000-000000000001"
MIB = 1 << 20


def virsh(line):
    driver = "secret" if line.startswith("secret") else "storage"
    return container.run(f"virsh --quiet --connect {driver}:///system {line}")


def sizes(line):
    """Returns the numbers of bytes that an `-info` command prints."""
    return {name: int(size) for name, size in re.findall(r"(\w+): +(\d+)(?: bytes)?$", virsh(line), re.MULTILINE)}


def start_pool(name, address):
    host, port = address.rsplit(":", 1)
    container.write(
        "/tmp/pool.xml",
        f"""<pool type='rbd'>
              <name>{name}</name>
              <source>
                <name>{POOL}</name>
                <host name='{host}' port='{port}'/>
                <auth type='ceph' username='libvirt'><secret uuid='{SECRET}'/></auth>
              </source>
              <refresh><volume allocation='default'/></refresh>
            </pool>""",
    )
    virsh("pool-define /tmp/pool.xml")
    virsh(f"pool-start {name}")


def content(name):
    with rbd.Image(io, name, read_only=True) as image:
        return image.read(0, image.size())


def volumes_are_created_cloned_wiped_and_deleted():
    data = os.urandom(5 * MIB) + bytes(11 * MIB)
    virsh("vol-create-as v2 disk 8M")
    virsh("vol-resize --pool v2 disk 16M")
    with rbd.Image(io, "disk") as image:
        image.write(data[: 5 * MIB], 0)
    virsh("pool-refresh v2")
    info = sizes("vol-info --bytes --pool v2 disk")
    assert info == {"Capacity": 16 * MIB, "Allocation": 8 * MIB}, info
    # The second clone finds, by a diff, that the first one's snapshot is still current.
    for clone in "zeroed", "trimmed":
        virsh(f"vol-clone --pool v2 disk {clone}")
        assert content(clone) == data
    with rbd.Image(io, "disk") as image:
        assert len(list(image.list_snaps())) == 1
    for clone, algorithm in ("zeroed", "zero"), ("trimmed", "trim"):
        virsh(f"vol-wipe --pool v2 {clone} --algorithm {algorithm}")
        assert content(clone) == bytes(16 * MIB)
    assert content("disk") == data

    start_pool("v1", monitors("v1")[0])
    assert re.findall(rf"{POOL}/(\w+)", virsh("vol-list v1")) == ["disk", "trimmed", "zeroed"]
    for name in "zeroed", "trimmed", "disk":
        virsh(f"vol-delete --pool v1 --delete-snapshots {name}")
    virsh("pool-refresh v2")
    assert not virsh("vol-list v2").strip() and not rbd.RBD().list(io)


# libvirt 12.8 sets the option auth_supported, which the librados of Ceph 20.2.4 no longer has.
container = Container(18)
create_pools(POOL)
container.write("/tmp/key", create_key("libvirt", mon="profile rbd", osd=f"profile rbd pool={POOL}"))
container.write("/tmp/secret.xml", f"<secret><uuid>{SECRET}</uuid><usage type='ceph'><name>c</name></usage></secret>")
# The container has no polkit.
container.write("/etc/libvirt/libvirtd.conf", 'auth_unix_rw = "none"\n')
container.start("libvirtd", "/run/libvirt/libvirt-sock")
virsh("secret-define /tmp/secret.xml")
virsh(f"secret-set-value {SECRET} --file /tmp/key")
start_pool("v2", monitors("v2")[0])
space = sizes("pool-info --bytes v2")
assert 0 < space["Available"] <= space["Capacity"] == ceph("df")["stats"]["total_bytes"], space
with rados.Rados(conffile="") as cluster, cluster.open_ioctx(POOL) as io:
    volumes_are_created_cloned_wiped_and_deleted()
