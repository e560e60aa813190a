"""One function for each command. It returns the output: JSON, a line of text, or nothing."""

import concurrent.futures
import contextlib
import datetime
import errno
import json
import os
import stat
import urllib.parse
import uuid
from collections.abc import Callable, Iterator
from typing import Any

import cephfs  # type: ignore[import-not-found]

import access
from background import finish_clone
from layout import (
    CLONES,
    ISOLATED,
    NAMESPACE,
    POOL,
    QUOTA,
    RESERVED,
    RETAINED,
    ROOT,
    TRASH,
    UNFINISHED,
    Group,
    Refused,
    Subvolume,
    Volume,
)

Args = dict[str, Any]
Output = list[Any] | dict[str, Any] | str | None
Handler = Callable[[Volume, Args], Output]

COMMANDS: dict[str, Handler] = {}
FEATURES = ["snapshot-clone", "snapshot-autoprotect", "snapshot-retention"]
PINS = {"export": "ceph.dir.pin", "distributed": "ceph.dir.pin.distributed", "random": "ceph.dir.pin.random"}
BROKEN = ("failed", "canceled")
# The monitor replaces a server that has not asked for work for 90 seconds.
KEEP_ALIVE_SECONDS = 30


def command(*prefixes: str) -> Callable[[Handler], Handler]:
    def register(handler: Handler) -> Handler:
        COMMANDS.update({f"fs {prefix}": handler for prefix in prefixes})
        return handler

    return register


def group_of(volume: Volume, args: Args) -> Group:
    return Group(volume, args.get("group_name")).opened()


def subvolume_of(volume: Volume, args: Args, *also: str) -> Subvolume:
    """The subvolume that a command names. It must be complete, or in one of the states `also`."""
    operation = "-".join(args["prefix"].split()[2:])
    return Subvolume(group_of(volume, args), args["sub_name"]).opened(operation, *also)


@contextlib.contextmanager
def missing_is_fine_if_forced(args: Args) -> Iterator[None]:
    try:
        yield
    except Refused as error:
        if error.errno != errno.ENOENT or not args.get("force"):
            raise


def named(names: list[str]) -> list[dict[str, str]]:
    return [{"name": name} for name in names]


# What groups and subvolumes have in common.


def refuse_newer_attributes(args: Args) -> None:
    for name in ("earmark", "normalization", "casesensitive"):
        if args.get(name) not in (None, ""):
            raise Refused(errno.EOPNOTSUPP, f"Kermes does not set the attribute {name}: use setfattr in a mount")


def set_attributes(volume: Volume, path: str, args: Args) -> None:
    """Applies the size, pool, owner and mode that a command specifies."""
    if args.get("size"):
        volume.set_xattr(path, QUOTA, int(args["size"]))
    if args.get("pool_layout"):
        volume.set_xattr(path, POOL, args["pool_layout"])
    status = volume.fs.stat(path)
    uid, gid = args.get("uid", status.st_uid), args.get("gid", status.st_gid)
    if not all(isinstance(number, int) and 0 <= number < 2**32 - 1 for number in (uid, gid)):
        raise Refused(errno.EINVAL, f"invalid owner {uid}:{gid}")
    volume.fs.chown(path, uid, gid)
    if "mode" in args:
        if not args["mode"] or len(args["mode"]) > 6 or not set(args["mode"]) <= set("01234567"):
            raise Refused(errno.EINVAL, f"Invalid mode '{args['mode']}'")
        volume.fs.chmod(path, stat.S_IMODE(int(args["mode"], 8)))


def percent(used: int, quota: int) -> str:
    return f"{100 * used / quota:.2f}" if quota else "undefined"


def directory_info(volume: Volume, path: str) -> dict[str, Any]:
    status = volume.fs.statx(path, cephfs.CEPH_STATX_BASIC_STATS | cephfs.CEPH_STATX_BTIME, 0)
    used, quota = int(volume.xattr(path, "ceph.dir.rbytes")), int(volume.xattr(path, QUOTA) or 0)
    return {
        **{field: str(status[field]) for field in ("atime", "ctime", "mtime")},
        **{field: status[field] for field in ("uid", "gid", "mode")},
        "created_at": str(status["btime"]),
        "bytes_used": used,
        "bytes_quota": quota or "infinite",
        "bytes_pcent": percent(used, quota),
        "data_pool": volume.inherited(path, POOL),
        "mon_addrs": volume.cluster.monitor_addresses(),
    }


def resize(volume: Volume, path: str, args: Args) -> Output:
    text = str(args["new_size"])
    if text.lower() not in ("inf", "infinite") and not (text.isdecimal() and int(text) > 0):
        raise Refused(errno.EINVAL, f"invalid size option '{text}'")
    used, quota = int(volume.xattr(path, "ceph.dir.rbytes")), int(text) if text.isdecimal() else 0
    if args.get("no_shrink") and 0 < quota < used:
        raise Refused(errno.EINVAL, f"The new size '{quota}' would be lesser than the current used size '{used}'")
    volume.set_xattr(path, QUOTA, quota)
    return [{"bytes_used": used}, {"bytes_quota": quota}, {"bytes_pcent": percent(used, quota)}]


def pin(volume: Volume, path: str, args: Args) -> Output:
    setting = str(args["pin_setting"]).lower()
    volume.set_xattr(path, PINS[args["pin_type"]], {"true": "1", "false": "0"}.get(setting, setting))
    return "{}"


# Volumes and groups.


@command("volume info")
def volume_info(volume: Volume, _: Args) -> Output:
    fs = next(fs for fs in volume.cluster.command("fs ls") if fs["name"] == volume.name)
    stats = {pool["name"]: pool["stats"] for pool in volume.cluster.command("df")["pools"]}

    def pools(names: list[str]) -> list[dict[str, Any]]:
        return [{"name": name, "avail": stats[name]["max_avail"], "used": stats[name]["bytes_used"]} for name in names]

    info: dict[str, Any] = {
        "mon_addrs": volume.cluster.monitor_addresses(),
        "pools": {"metadata": pools([fs["metadata_pool"]]), "data": pools(fs["data_pools"])},
    }
    if volume.exists(ROOT):
        info["used_size"] = int(volume.xattr(ROOT, "ceph.dir.rbytes"))
        info["pending_subvolume_deletions"] = len(volume.names(TRASH, only_directories=False))
    return info


def group_names(volume: Volume) -> list[str]:
    return [name for name in volume.names(ROOT) if name not in RESERVED]


@command("subvolumegroup ls")
def list_groups(volume: Volume, _: Args) -> Output:
    return named(group_names(volume))


@command("subvolumegroup exist")
def any_group(volume: Volume, _: Args) -> Output:
    return "subvolumegroup exists" if group_names(volume) else "no subvolumegroup exists"


@command("subvolumegroup create")
def create_group(volume: Volume, args: Args) -> None:
    refuse_newer_attributes(args)
    path = Group(volume, args["group_name"]).path
    is_new = not volume.exists(path)
    volume.make_directories(path)
    try:
        set_attributes(volume, path, {"pool_layout": volume.inherited(path, POOL), **args})
    except Refused:
        if is_new:
            volume.fs.rmdir(path)
        raise


@command("subvolumegroup rm")
def remove_group(volume: Volume, args: Args) -> None:
    with missing_is_fine_if_forced(args):
        volume.fs.rmdir(group_of(volume, args).path)


@command("subvolumegroup getpath")
def group_path(volume: Volume, args: Args) -> Output:
    return group_of(volume, args).path


@command("subvolumegroup info")
def group_info(volume: Volume, args: Args) -> Output:
    return directory_info(volume, group_of(volume, args).path)


@command("subvolumegroup resize")
def resize_group(volume: Volume, args: Args) -> Output:
    return resize(volume, group_of(volume, args).path, args)


@command("subvolumegroup pin")
def pin_group(volume: Volume, args: Args) -> Output:
    return pin(volume, group_of(volume, args).path, args)


# Subvolumes.


@command("subvolume ls")
def list_subvolumes(volume: Volume, args: Args) -> Output:
    return named(volume.names(group_of(volume, args).path))


@command("subvolume exist")
def any_subvolume(volume: Volume, args: Args) -> Output:
    return "subvolume exists" if volume.names(group_of(volume, args).path) else "no subvolume exists"


def isolate(volume: Volume, path: str) -> None:
    """Gives a subvolume's files their own RADOS namespace, unless they have one, which keys may name.

    It has the directory's UUID, because names repeat in other groups and after a removal.
    """
    if not volume.xattr(path, NAMESPACE).startswith(ISOLATED):
        volume.set_xattr(path, NAMESPACE, ISOLATED + os.path.basename(path))


@command("subvolume create")
def create_subvolume(volume: Volume, args: Args) -> None:
    refuse_newer_attributes(args)
    subvolume = Subvolume(group_of(volume, args), args["sub_name"])

    def configure(path: str, defaults: Args) -> None:
        set_attributes(volume, path, {**defaults, **args})
        if args.get("namespace_isolated"):
            isolate(volume, path)

    if subvolume.exists and subvolume.state != RETAINED:
        configure(subvolume.opened("create").path, {})
        return
    with subvolume.creating("subvolume", "complete") as path:
        group = volume.fs.stat(subvolume.group.path)
        configure(path, {"uid": group.st_uid, "gid": group.st_gid, "pool_layout": volume.inherited(path, POOL)})
        isolate(volume, path)


@command("subvolume rm")
def remove_subvolume(volume: Volume, args: Args) -> None:
    with missing_is_fine_if_forced(args):
        subvolume = subvolume_of(volume, args, RETAINED, *BROKEN, *UNFINISHED)
        if subvolume.state in UNFINISHED or (subvolume.state in BROKEN and not args.get("force")):
            text = f"subvolume '{subvolume.name}' is a clone in state {subvolume.state}: cancel it, and use --force"
            raise Refused(errno.EAGAIN, text)
        if not subvolume.snapshots():
            volume.trash(subvolume.base)
        elif not args.get("retain_snapshots"):
            raise Refused(errno.ENOTEMPTY, f"subvolume '{subvolume.name}' has snapshots")
        elif subvolume.state != RETAINED:
            retain_snapshots(subvolume)
        access.forget(subvolume)


def retain_snapshots(subvolume: Subvolume) -> None:
    """Deletes a subvolume's files, and keeps the directory that has its snapshots."""
    volume, name = subvolume.volume, os.path.basename(subvolume.path)
    target = f"{subvolume.base}/.trash/{name}"
    volume.make_directories(os.path.dirname(target), 0o700)
    volume.make_directories(TRASH, 0o700)
    if volume.exists(subvolume.path):
        with contextlib.suppress(cephfs.ObjectExists):
            volume.fs.symlink(target, f"{TRASH}/{name}")
        volume.fs.rename(subvolume.path, target)
    for section in ("USER_METADATA", "source", "CLONE_FAILURE"):
        subvolume.meta.remove_section(section)
    subvolume.save(path="", state=RETAINED)


@command("subvolume getpath")
def subvolume_path(volume: Volume, args: Args) -> Output:
    return subvolume_of(volume, args).path


@command("subvolume info")
def subvolume_info(volume: Volume, args: Args) -> Output:
    subvolume = subvolume_of(volume, args, RETAINED)
    info = {"type": subvolume.kind, "state": subvolume.state, "features": FEATURES}
    if subvolume.state == RETAINED:
        return {**info, "mon_addrs": volume.cluster.monitor_addresses()}
    path = subvolume.path
    return {**info, **directory_info(volume, path), "path": path, "pool_namespace": volume.xattr(path, NAMESPACE)}


@command("subvolume resize")
def resize_subvolume(volume: Volume, args: Args) -> Output:
    return resize(volume, subvolume_of(volume, args).path, args)


@command("subvolume pin")
def pin_subvolume(volume: Volume, args: Args) -> Output:
    return pin(volume, subvolume_of(volume, args).base, args)


@command(*(f"subvolume {of}metadata {verb}" for of in ("", "snapshot ") for verb in ("set", "get", "ls", "rm")))
def metadata(volume: Volume, args: Args) -> Output:
    verb = args["prefix"].split()[-1]
    with missing_is_fine_if_forced(args):
        if "snapshot" in args["prefix"]:
            subvolume = subvolume_of(volume, args, RETAINED)
            subvolume.snapshot_files(args["snap_name"])
            section = subvolume.section(f"SNAP_METADATA_{args['snap_name']}")
        else:
            subvolume = subvolume_of(volume, args)
            section = subvolume.section("USER_METADATA")
        if verb == "ls":
            return dict(section)
        key = args["key_name"]
        if verb == "set":
            # Other keys and values would not be read back from an INI file as they were written.
            if not key.isprintable() or key != key.strip() or key[:1] in "#;[" or set(key) & set("=:"):
                raise Refused(errno.EINVAL, f"invalid key '{key}'")
            if not args["value"].isprintable():
                raise Refused(errno.EINVAL, "a value must be one line of printable characters")
            section[key] = args["value"]
        elif key not in section:
            raise Refused(errno.ENOENT, f"key '{key}' does not exist.")
        elif verb == "get":
            return section[key]
        else:
            del section[key]
        subvolume.save()
    return None


@command("subvolume authorize")
def authorize(volume: Volume, args: Args) -> Output:
    level, tenant, existing = args.get("access_level", "rw"), args.get("tenant_id"), args.get("allow_existing_id")
    return access.authorize(subvolume_of(volume, args), args["auth_id"], level, tenant, allow_existing=bool(existing))


@command("subvolume deauthorize")
def deauthorize(volume: Volume, args: Args) -> None:
    access.deauthorize(subvolume_of(volume, args), args["auth_id"])


@command("subvolume authorized_list")
def authorized(volume: Volume, args: Args) -> Output:
    return access.authorized(subvolume_of(volume, args))


@command("subvolume evict")
def evict(volume: Volume, args: Args) -> None:
    access.evict(subvolume_of(volume, args), args["auth_id"])


# Snapshots and clones.


@command("subvolume snapshot create")
def create_snapshot(volume: Volume, args: Args) -> None:
    subvolume, name = subvolume_of(volume, args), args["snap_name"]
    if not name.isprintable():
        raise Refused(errno.EINVAL, f"invalid name {name!r}")
    if name not in subvolume.snapshots():
        volume.fs.mkdir(subvolume.snapshot_path(name), 0o755)


@command("subvolume snapshot ls")
def list_snapshots(volume: Volume, args: Args) -> Output:
    return named(subvolume_of(volume, args, RETAINED).snapshots())


@command("subvolume snapshot getpath")
def snapshot_path(volume: Volume, args: Args) -> Output:
    return subvolume_of(volume, args, RETAINED).snapshot_files(args["snap_name"])


@command("subvolume snapshot info")
def snapshot_info(volume: Volume, args: Args) -> Output:
    subvolume, name = subvolume_of(volume, args, RETAINED), args["snap_name"]
    files, clones = subvolume.snapshot_files(name), subvolume.pending_clones(name)
    created = datetime.datetime.fromtimestamp(float(volume.xattr(files, "ceph.snap.btime")))
    info: dict[str, Any] = {
        "created_at": created.isoformat(" ", "microseconds"),
        "data_pool": volume.inherited(files, POOL),
        "has_pending_clones": "yes" if clones else "no",
    }
    for clone in clones:
        group = {} if clone.group.is_default else {"target_group": clone.group.name}
        info.setdefault("pending_clones", []).append({"name": clone.name, **group})
    return info


@command("subvolume snapshot protect", "subvolume snapshot unprotect")
def protect_snapshot(volume: Volume, args: Args) -> None:
    """Does nothing but check the names: a snapshot is protected while it has pending clones."""
    subvolume_of(volume, args, RETAINED).snapshot_files(args["snap_name"])


@command("subvolume snapshot rm")
def remove_snapshot(volume: Volume, args: Args) -> None:
    with missing_is_fine_if_forced(args):
        subvolume, name = subvolume_of(volume, args, RETAINED, *BROKEN, *UNFINISHED), args["snap_name"]
        subvolume.snapshot_files(name)
        if subvolume.pending_clones(name):
            raise Refused(errno.EAGAIN, f"snapshot '{name}' has pending clones")
        volume.fs.rmdir(subvolume.snapshot_path(name))
        if subvolume.state == RETAINED and not subvolume.snapshots():
            volume.trash(subvolume.base)
        elif subvolume.meta.remove_section(f"SNAP_METADATA_{name}"):
            subvolume.save()


@command("subvolume snapshot clone")
def start_clone(volume: Volume, args: Args) -> None:
    source, snapshot = subvolume_of(volume, args, RETAINED), args["snap_name"]
    files = source.snapshot_files(snapshot)
    clone = Subvolume(Group(volume, args.get("target_group_name")).opened(), args["target_sub_name"])
    if clone.exists and clone.state != RETAINED:
        raise Refused(errno.EEXIST, f"subvolume '{clone.name}' exists")
    if clone.base == source.base:
        clone = source
    with clone.creating("clone", "pending") as path:
        volume.set_xattr(path, POOL, args.get("pool_layout") or volume.inherited(files, POOL))
        namespace = volume.xattr(files, NAMESPACE)
        if clone is not source:
            isolate(volume, path)
        elif namespace.startswith(ISOLATED) or (namespace and not args.get("pool_layout")):
            volume.set_xattr(path, NAMESPACE, namespace)
        # The index comes before the clone's metadata, so that every pending clone is found after a crash.
        key = str(uuid.uuid4())
        volume.make_directories(CLONES, 0o700)
        volume.fs.symlink(clone.base, f"{CLONES}/{key}")
        source.section("clone snaps")[key] = snapshot
        source.save()
        group = {} if source.group.is_default else {"group": source.group.name}
        clone.section("source").update(volume=volume.name, subvolume=source.name, snapshot=snapshot, **group)


def quiesce_root(volume: Volume, member: str, default_group: str | None) -> str:
    """Replaces `[GROUP/]SUBVOLUME` in a member of a quiesce set with the subvolume's path."""
    parts = urllib.parse.urlsplit(member)
    group, _, name = parts.path.strip("/").rpartition("/")
    subvolume = Subvolume(Group(volume, group or default_group).opened(), name).opened("quiesce")
    return urllib.parse.urlunsplit(parts._replace(path=subvolume.path))


@command("quiesce")
def quiesce(volume: Volume, args: Args) -> Output:
    """Passes the command to the metadata server that leads the quiesce database."""
    mdsmap = volume.cluster.command("fs get", fs_name=volume.name)["mdsmap"]
    if "feature_12" not in mdsmap["compat"]["incompat"]:
        raise Refused(errno.EOPNOTSUPP, f"the metadata servers of '{volume.name}' are older than Ceph 19")
    leader = args.get("with_leader") or mdsmap.get("qdb_leader")
    if not leader:
        raise Refused(errno.ENOENT, f"no metadata server of '{volume.name}' is active")
    if args.get("leader"):
        return f"mds.{leader}"
    roots = [quiesce_root(volume, member, args.get("group_name")) for member in args.get("members", [])]
    request = json.dumps({**args, "prefix": "quiesce db", "roots": roots})
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        reply = pool.submit(volume.fs.mds_command, str(leader), request, b"")
        while not concurrent.futures.wait([reply], KEEP_ALIVE_SECONDS).done:
            volume.cluster.client.mgr_command(json.dumps({"prefix": "volumes next"}), b"")
    code, output, status = reply.result()
    if code != 0:
        raise Refused(-code, status, output.decode())
    return str(output.decode().rstrip())


def clone_of(volume: Volume, args: Args, operation: str) -> Subvolume:
    clone = Subvolume(group_of(volume, args), args["clone_name"]).opened(operation, *BROKEN, *UNFINISHED)
    if clone.kind != "clone":
        text = f"operation '{operation}' is not allowed on subvolume '{clone.name}' of type {clone.kind}"
        raise Refused(errno.EOPNOTSUPP, text)
    return clone


@command("clone status")
def clone_status(volume: Volume, args: Args) -> Output:
    clone = clone_of(volume, args, "clone-status")
    status: dict[str, Any] = {"state": clone.state}
    for field, section in (("source", "source"), ("failure", "CLONE_FAILURE")):
        if clone.meta.has_section(section):
            status[field] = dict(clone.meta[section])
    return {"status": status}


@command("clone cancel")
def cancel_clone(volume: Volume, args: Args) -> None:
    clone = clone_of(volume, args, "clone-cancel")
    if clone.state not in UNFINISHED:
        raise Refused(errno.EINVAL, "cannot cancel -- clone finished (check clone status)")
    for key in volume.names(CLONES, only_directories=False):
        if volume.fs.readlink(f"{CLONES}/{key}", 4096).decode() == clone.base:
            finish_clone(volume, key, "canceled", errno.EINTR)
