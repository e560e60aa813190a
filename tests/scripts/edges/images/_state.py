"""The stored state of the images in one namespace, without the IDs and times that differ from run to run."""
import contextlib
import re
import struct
import zlib

import rados
import rbd

RBD = rbd.RBD()


def image_ids(io):
    """Returns the ID of each image by name. The name of an image in the trash is prefixed with `trash/`."""
    ids = {entry["name"]: entry["id"] for entry in RBD.list2(io)}
    # The Python binding cannot list the trash while it holds the source of a migration.
    for key, entry in omap(io, "rbd_trash").items():
        ids["trash/" + entry[11:11 + struct.unpack_from("<I", entry, 7)[0]].decode()] = key.removeprefix("id_")
    return ids


def omap(io, name):
    with rados.ReadOpCtx() as operation, contextlib.suppress(rados.ObjectNotFound):
        values, _ = io.get_omap_vals(operation, "", "", 1000)
        io.operate_read_op(operation, name)
        return dict(values)
    return {}


def check_object_map(cluster, io, image, snapshot_id):
    """A valid object map must list every object that exists, or readers would see zeros in its place."""
    if not image.features() & rbd.RBD_FEATURE_OBJECT_MAP or image.flags() & rbd.RBD_FLAG_OBJECT_MAP_INVALID:
        return
    encoded = io.read(f"rbd_object_map.{image.id()}" + (f".{snapshot_id:016x}" if snapshot_id else ""))
    count = struct.unpack_from("<Q", encoded, 10)[0]
    assert count >= image.stat()["num_objs"], f"the object map has only {count} objects"
    with cluster.open_ioctx2(image.data_pool_id()) as data:
        data.set_namespace(io.nspace)
        data.set_read(snapshot_id or rados.LIBRADOS_SNAP_HEAD)
        for index in range(count):
            if encoded[18 + index // 4] >> 6 - index % 4 * 2 & 3 == 0:
                try:
                    size, _ = data.stat(f"{image.block_name_prefix()}.{index:016x}")
                except rados.ObjectNotFound:
                    continue
                assert size == 0, f"the object map of snapshot {snapshot_id} misses object {index}"


def view(cluster, io, image, snapshot_id):
    """What the image shows at its head or at a snapshot."""
    if snapshot_id:
        image.set_snap_by_id(snapshot_id)
    check_object_map(cluster, io, image, snapshot_id)
    size = image.size()
    data = zlib.crc32(image.read(0, size)) if size else 0
    overlap = image.overlap()
    parent = None
    # The target of a migration has an overlap, but no parent.
    with contextlib.suppress(rbd.ImageNotFound):
        parent = image.get_parent_image_spec()["image_name"] if overlap else None
    return {"size": size, "data": data, "flags": image.flags(), "overlap": overlap, "parent": parent}


def image_state(cluster, io, image_id):
    try:
        image = rbd.Image(io, image_id=image_id, read_only=True)
    except rbd.ReadOnlyImage:
        return {"migration source": True}
    with image:
        state = view(cluster, io, image, None) | {
            "features": image.features(),
            "operations": image.op_features(),
            "layout": (image.stat()["order"], image.stripe_unit(), image.stripe_count(), image.data_pool_id()),
            "metadata": dict(image.metadata_list()),
            "limit": image.get_snap_limit(),
            "keys": [re.sub("[0-9a-f]{16}", "ID", key) for key in omap(io, "rbd_header." + image_id) if key != "flags"],
            "snapshots": [],
        }
        for snapshot in image.list_snaps():
            is_users = snapshot["namespace"] == rbd.RBD_SNAP_NAMESPACE_TYPE_USER
            name = snapshot["name"] if is_users else "hidden/" + snapshot["trash"]["original_name"]
            facts = view(cluster, io, image, snapshot["id"]) | {"name": name}
            facts["protected"] = is_users and image.is_protected_snap(name)
            facts["children"] = sorted(child["image"] for child in image.list_children2())
            state["snapshots"].append(facts)
        return state


def objects(cluster, io, data_pool):
    """The objects that are not data. Data objects appear only if their image is gone."""
    ids, names = image_ids(io), [entry.key for entry in io.list_objects()]
    with cluster.open_ioctx(data_pool) as data:
        data.set_namespace(io.nspace)
        names += [entry.key for entry in data.list_objects()]
    owners = {image_id: name for name, image_id in ids.items()}
    names = [".".join(owners.get(part, part) for part in name.split(".")) for name in names
             if not name.startswith("rbd_data.") or name.split(".")[-2] not in owners]
    shared = {"rbd_trash", "rbd_children", "rbd_mirroring"}
    return sorted(re.sub("[0-9a-f]{16}$", "ID", name) for name in names if name not in shared)
