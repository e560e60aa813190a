"""The part of openstack.py that runs in the container. It calls the drivers as their services do.

Cinder's database is SQLite, and its message bus is oslo.messaging's transport within a process.
"""

import contextlib
import hashlib
import io
import os
import uuid
from pathlib import Path

from cinder import monkey_patch

monkey_patch.patch("threading")

from cinder import context, objects, rpc

objects.register_all()

from cinder.backup.drivers.ceph import CephBackupDriver
from cinder.common import config
from cinder.db import api, models
from cinder.volume import configuration, qos_specs
from cinder.volume.drivers.rbd import RBD_OPTS, RBDDriver, RBDVolumeProxy
from glance_store import exceptions, location, multi_backend
from os_brick.initiator.connectors.rbd import RBDConnector
from oslo_config import cfg

GLANCE_CONF = """
[DEFAULT]
enabled_backends = ceph:rbd
[glance_store]
default_backend = ceph
[ceph]
rbd_store_pool = images
rbd_store_user = glance
rbd_store_ceph_conf = /etc/ceph/ceph.conf
"""
BACKEND = """
rbd_user = cinder
rbd_ceph_conf = /etc/ceph/ceph.conf
rados_connection_interval = 1
"""
CINDER_CONF = f"""
[DEFAULT]
transport_url = fake:/
backup_ceph_user = cinder-backup
backup_ceph_pool = backups
[database]
connection = sqlite:////tmp/cinder.db
[volumes]
rbd_pool = volumes
rbd_max_clone_depth = 1
{BACKEND}
[vms]
rbd_pool = vms
rbd_exclusive_cinder_pool = false
{BACKEND}
"""
DATA = os.urandom(9 << 20)


def load(conf, text):
    Path("/tmp/service.conf").write_text(text)
    conf(["--config-file", "/tmp/service.conf"])


def start_glance():
    conf = cfg.ConfigOpts()
    conf.register_opt(cfg.DictOpt("enabled_backends"))
    load(conf, GLANCE_CONF)
    multi_backend.register_store_opts(conf)
    multi_backend.create_multi_stores(conf)
    return location.SCHEME_TO_CLS_BACKEND_MAP["rbd"]["ceph"]["store"]


def start_backend(name):
    backend = RBDDriver(configuration=configuration.Configuration(RBD_OPTS, config_group=name))
    backend.do_setup(admin)
    backend.check_for_setup_error()
    return backend


def record(kind, **fields):
    """Creates an object in Cinder's database."""
    created = kind(admin, **fields)
    created.create()
    return created


def new_volume(size=1):
    return record(objects.Volume, size=size, status="available", volume_type_id=plain.id)


@contextlib.contextmanager
def attached(volume, backend=None):
    """Opens a volume as a file, with nothing but the connection properties that Cinder gives to other hosts."""
    properties = (backend or cinder).initialize_connection(volume, {})["data"]
    connector = RBDConnector(None)
    device = connector.connect_volume(properties)
    try:
        yield device["path"]
    finally:
        connector.disconnect_volume(properties, device)


def write(volume, data):
    with attached(volume) as file:
        file.write(data)
        file.flush()


def has(volume, data, backend=None):
    with attached(volume, backend) as file:
        return file.read(len(data)) == data


def written_volume():
    volume = new_volume()
    cinder.create_volume(volume)
    write(volume, DATA)
    return volume


def fails(error, action, *args):
    try:
        action(*args)
    except error:
        return True
    return False


def capacity_is_reported():
    stats = cinder.get_volume_stats(refresh=True)
    assert stats["backend_state"] == "up" and 0 < stats["free_capacity_gb"] <= stats["total_capacity_gb"], stats
    stats = vms.get_volume_stats(refresh=True)
    assert (stats["total_capacity_gb"], stats["provisioned_capacity_gb"]) == (1, 0), stats


def an_image_becomes_a_volume():
    # With a size of 0, Glance grows the image as the data arrive.
    for size in len(DATA), 0:
        url, stored, _, digest, _ = glance.add(str(uuid.uuid4()), io.BytesIO(DATA), size, "sha256")
        place = location.get_location_from_uri_and_backend(url, "ceph", glance.conf)
        assert (stored, digest) == (len(DATA), hashlib.sha256(DATA).hexdigest())
        assert b"".join(glance.get(place)[0]) == DATA
        volume = new_volume()
        assert cinder.clone_image(admin, volume, (url, None), {"disk_format": "raw"}, None)[1]
        write(volume, b"boot")
        assert has(volume, b"boot" + DATA[4:])
        assert fails(exceptions.InUseByStore, glance.delete, place)
        cinder.delete_volume(volume)
        glance.delete(place)
        assert fails(exceptions.NotFound, glance.get, place)


def snapshots_are_cloned_and_reverted_to():
    volume, clone = written_volume(), new_volume(2)
    snapshot = record(objects.Snapshot, volume_id=volume.id, volume_size=1, volume_type_id=plain.id)
    cinder.create_snapshot(snapshot)
    write(volume, b"later")
    cinder.create_volume_from_snapshot(clone, snapshot)
    cinder.revert_to_snapshot(admin, volume, snapshot)
    assert has(volume, DATA)
    # This flattens the clone.
    cinder.delete_snapshot(snapshot)
    cinder.delete_volume(volume)
    cinder.extend_volume(clone, 3)
    assert has(clone, DATA) and cinder.manage_existing_get_size(clone, {"source-name": clone.name}) == 3
    cinder.delete_volume(clone)


def a_chain_of_clones_is_flattened():
    chain = [written_volume(), new_volume(), new_volume()]
    cinder.create_cloned_volume(chain[1], chain[0])
    cinder.create_cloned_volume(chain[2], chain[1])
    for volume in reversed(chain):
        assert has(volume, DATA)
        cinder.delete_volume(volume)
    # Cinder leaves the snapshot from which a deleted clone was made, and renames its volume.
    with RBDVolumeProxy(cinder, f"{chain[0].name}.deleted") as image:
        image.unprotect_snap(f"{chain[1].name}.clone_snap")
        image.remove_snap(f"{chain[1].name}.clone_snap")
    cinder._execute("rbd", "--id", "cinder", "rm", f"volumes/{chain[0].name}.deleted")


def a_volume_is_retyped_adopted_and_migrated():
    volume, adopted = written_volume(), new_volume()
    limits = qos_specs.create(admin, "slow", {"consumer": "back-end", "total_iops_sec": "500"})
    shared = record(
        objects.VolumeType,
        name="shared",
        is_public=True,
        projects=[],
        description="",
        extra_specs={"multiattach": "<is> True"},
    )
    qos_specs.associate_qos_with_type(admin, limits.id, shared.id)
    assert cinder.retype(admin, volume, objects.VolumeType.get_by_id(admin, shared.id), None, None)[0]
    assert cinder.get_rbd_image_qos(volume)["rbd_qos_iops_limit"] == "500"

    def is_safe_to_adopt():
        (found,) = cinder.get_manageable_volumes([], None, 10, 0, ["size"], ["asc"])
        return found["safe_to_manage"]

    with attached(volume):
        assert not is_safe_to_adopt()
    assert is_safe_to_adopt()
    cinder.manage_existing(adopted, {"source-name": volume.name})
    assert cinder.migrate_volume(admin, adopted, {"capabilities": vms.get_volume_stats(refresh=True)})[0]
    assert has(adopted, DATA, vms)
    vms.delete_volume(adopted)


def incremental_backups_are_restored():
    driver, volume, backups = CephBackupDriver(admin), written_volume(), []
    driver.check_for_setup_error()
    for parent in False, True:
        owner = {"user_id": "user", "project_id": "project", "volume_id": volume.id}
        backup = record(objects.Backup, parent_id=backups[0].id if parent else None, **owner)
        with attached(volume) as file:
            backup.update(driver.backup(backup, file))
        backup.save()
        backups.append(backup)
        write(volume, b"changed")
    for backup, data in zip(backups, (DATA, b"changed" + DATA[7:]), strict=True):
        restored = new_volume()
        cinder.create_volume(restored)
        with attached(restored) as file:
            driver.restore(backup, restored.id, file, True)
        assert has(restored, data)
        cinder.delete_volume(restored)
    for backup in reversed(backups):
        driver.delete_backup(backup)
    cinder.delete_volume(volume)


glance = start_glance()
load(config.CONF, CINDER_CONF)
rpc.init(config.CONF)
models.BASE.metadata.create_all(api.get_engine())
admin = context.get_admin_context()
plain = record(objects.VolumeType, name="plain", extra_specs={}, is_public=True, projects=[], description="")
cinder, vms = start_backend("volumes"), start_backend("vms")
for case in (
    capacity_is_reported,
    an_image_becomes_a_volume,
    snapshots_are_cloned_and_reverted_to,
    a_chain_of_clones_is_flattened,
    a_volume_is_retyped_adopted_and_migrated,
    incremental_backups_are_restored,
):
    case()
    print("ok", case.__name__)
