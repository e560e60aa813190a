"""What Proxmox VE and ceph-csi ask of a cluster, in their order and with their options: docs/orchestrators.md.

Its cluster has a pool `rbd`. Prints each request that fails, and exits with 1 if there was one.
"""
import json
import subprocess
import sys

import rados
import rbd

POOL = "rbd"
failed = []


def attempt(what, function, *args, **named):
    try:
        return function(*args, **named)
    except Exception as e:  # Whatever it is, the next request is tried too.
        failed.append(what)
        print(f"{what}: {type(e).__name__}: {e}")


def run(*words):
    done = subprocess.run(words, capture_output=True, text=True, timeout=100)
    if done.returncode:
        raise RuntimeError(f"exit code {done.returncode}: {done.stderr.strip()[-300:]}")
    return done.stdout


def expect(what, found, wanted):
    if found != wanted:
        failed.append(what)
        print(f"{what}: {found!r} in place of {wanted!r}")


def proxmox(monitors, keyring):
    """RBDPlugin.pm of pve-storage with `monhost`, the form for clusters that are not its own."""

    def command(*words):
        where = ["-p", POOL, "-m", monitors, "--auth_supported", "cephx"]
        words = ["rbd", *where, "-n", "client.pve", "--keyring", keyring, *words]
        return attempt("Proxmox: rbd " + " ".join(words[11:]), run, *words) or "{}"

    disk, base = "vm-100-disk-0", "base-100-disk-0"
    command("ls")
    command("create", "--image-format", "2", "--size", "65536K", disk)
    size = json.loads(command("info", disk, "--format", "json")).get("size")
    expect("Proxmox: size of a disk", size, 64 << 20)
    command("ls", "-l", "--format", "json")
    command("du", disk, "--format", "json")
    command("config", "image", "set", disk, "rbd_cache_policy", "writeback")
    command("resize", "--size", "131072K", disk)
    command("snap", "create", "--snap", "before", disk)
    command("snap", "ls", disk, "--format", "json")
    command("snap", "rollback", "--snap", "before", disk)
    command("snap", "rm", "--snap", "before", disk)
    command("rename", f"{POOL}/{disk}", f"{POOL}/{base}")
    command("snap", "create", "--snap", "__base__", base)
    command("snap", "protect", base, "--snap", "__base__")
    command("clone", f"{POOL}/{base}", "--snap", "__base__", f"{POOL}/vm-101-disk-0")
    command("children", base, "--snap", "__base__", "--format", "json")
    command("flatten", "vm-101-disk-0")
    command("rm", "vm-101-disk-0")
    command("snap", "unprotect", base, "--snap", "__base__")
    command("snap", "purge", base)
    command("rm", base)


def mon_commands(cluster):
    """Proxmox' status of the storage, and what ceph-csi looks up."""
    for prefix in ["fsid", "df", "status", "osd dump"]:
        question = json.dumps({"prefix": prefix, "format": "json"})
        result, output, status = cluster.mon_command(question, b"")
        expect(f"mon command {prefix}: {status}", result, 0)
        attempt(f"mon command {prefix}: JSON", json.loads, output)


def ceph_csi(cluster):
    """internal/rbd and internal/journal: volumes by names in omap, snapshots as clones, trash."""
    with cluster.open_ioctx(POOL) as io:
        images = rbd.RBD()
        with rados.WriteOpCtx() as op:
            io.set_omap(op, ("csi.volume.pvc-1",), (b"uuid-1",))
            attempt("ceph-csi: journal", io.operate_write_op, op, "csi.volumes.default")
        with rados.ReadOpCtx() as op:
            values, _ = io.get_omap_vals_by_keys(op, ("csi.volume.pvc-1",))
            io.operate_read_op(op, "csi.volumes.default")
            expect("ceph-csi: journal", dict(values), {"csi.volume.pvc-1": b"uuid-1"})

        layering, deep_flatten = rbd.RBD_FEATURE_LAYERING, rbd.RBD_FEATURE_DEEP_FLATTEN
        attempt("ceph-csi: create", images.create, io, "csi-vol-1", 64 << 20, features=layering)
        with rbd.Image(io, "csi-vol-1") as image:
            attempt("ceph-csi: metadata", image.metadata_set, "csi.storage.k8s.io/pvc/name", "p")
            attempt("ceph-csi: watchers", lambda: list(image.watchers_list()))
            attempt("ceph-csi: snapshot", image.create_snap, "csi-snap-1")
        # In the second format, which needs no protected snapshot.
        clone = (io, "csi-vol-1", "csi-snap-1", io, "csi-snap-1")
        features = layering | deep_flatten
        attempt("ceph-csi: clone", images.clone, *clone, features=features)
        with rbd.Image(io, "csi-vol-1") as image:
            attempt("ceph-csi: snapshot with a clone is removed", image.remove_snap, "csi-snap-1")
        with rbd.Image(io, "csi-snap-1") as image:
            attempt("ceph-csi: parent", image.parent_info)
            attempt("ceph-csi: resize", image.resize, 128 << 20)
            attempt("ceph-csi: flatten", image.flatten)
        for name in ["csi-snap-1", "csi-vol-1"]:
            with rbd.Image(io, name) as image:
                image_id = image.id()
            attempt("ceph-csi: trash", images.trash_move, io, name, 0)
            task = {"prefix": "rbd task add trash remove", "format": "json"}
            task["image_id_spec"] = f"{POOL}/{image_id}"
            result, _, status = cluster.mgr_command(json.dumps(task), b"")
            # By these words it knows that it has to remove the image itself.
            if result and "No handler found" not in status:
                failed.append("ceph-csi: rbd task")
                print(f"ceph-csi: rbd task add trash remove: {result} {status!r}")
            if result:
                attempt("ceph-csi: removal", images.trash_remove, io, image_id, True)
        expect("ceph-csi: trash in the end", [i["id"] for i in images.trash_list(io)], [])


def main():
    with rados.Rados(conffile="") as cluster:
        monitors = cluster.conf_get("mon_host").replace(" ", "")
        keyring = "pve.keyring"
        caps = ["mon", "profile rbd", "osd", f"profile rbd pool={POOL}"]
        run("ceph", "auth", "get-or-create", "client.pve", *caps, "-o", keyring)
        proxmox(monitors, keyring)
        mon_commands(cluster)
        cluster.conf_set("rbd_default_clone_format", "2")
        ceph_csi(cluster)
    print(f"{len(failed)} requests failed")
    sys.exit(bool(failed))


main()
