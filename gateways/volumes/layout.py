"""Volumes, groups and subvolumes, as the `volumes` module of Ceph 16 lays them out in a file system.

/volumes/GROUP/NAME/.meta      the subvolume's type, state and metadata, as INI text
/volumes/GROUP/NAME/UUID/      its files; `_nogroup` is the default group
/volumes/GROUP/NAME/.snap/S/   a snapshot of both
/volumes/_index/clone/ID       a link to a clone that is not finished
/volumes/_deleting/ID          a directory, or a link to one, that is being deleted
"""

import configparser
import contextlib
import errno
import io
import json
import os
import stat
import threading
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import cephfs  # type: ignore[import-not-found]

ROOT = "/volumes"
CLONES = f"{ROOT}/_index/clone"
TRASH = f"{ROOT}/_deleting"
NO_GROUP = "_nogroup"
RESERVED = (NO_GROUP, "_index", "_deleting", "_legacy")
QUOTA = "ceph.quota.max_bytes"
POOL = "ceph.dir.layout.pool"
NAMESPACE = "ceph.dir.layout.pool_namespace"
# The prefix of the namespaces of isolated subvolumes.
ISOLATED = "fsvolumens_"
UNFINISHED = ("pending", "in-progress")
RETAINED = "snapshot-retained"


class Refused(Exception):
    """A command that cannot be carried out."""

    def __init__(self, number: int, text: str, output: str = "") -> None:
        super().__init__(text)
        self.errno = number
        self.output = output


def error_number(error: Exception) -> int:
    return abs(getattr(error, "errno", None) or errno.EIO)


def checked_name(name: str) -> str:
    """A name from a command, which must be one component of a path."""
    if not isinstance(name, str) or name in ("", ".", "..", ".snap") or "/" in name or "\0" in name:
        raise Refused(errno.EINVAL, f"invalid name '{name}'")
    return name


@dataclass
class Cluster:
    """The connection to the monitors."""

    client: Any

    def command(self, prefix: str, **args: Any) -> Any:
        code, output, status = self.client.mon_command(json.dumps({"prefix": prefix, "format": "json", **args}), b"")
        if code != 0:
            raise Refused(-code, status)
        return json.loads(output) if output else None

    def blocklist(self, address: str) -> None:
        """Fences a mount. The metadata servers then drop its session at once instead of waiting for it."""
        self.command("osd blocklist", blocklistop="add", addr=address, expire=86400.0)

    def monitor_addresses(self) -> list[str]:
        return [mon["addr"].split("/")[0] for mon in self.command("mon dump")["mons"]]


class Volume:
    """A mounted file system. Metadata files are read and changed only under `lock`."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster = cluster
        self.name = name
        self.lock = threading.Lock()
        self.fs: Any = None
        self.address: str | None = None

    def mount(self) -> None:
        """Mounts, after blocklisting the mount of the previous server, which may still be copying or deleting."""
        key = f"volumes/mount/{self.name}"
        if previous := self.cluster.command("config-key dump", key=key).get(key):
            self.cluster.blocklist(previous)
        self.fs = cephfs.LibCephFS(rados_inst=self.cluster.client)
        self.fs.mount(filesystem_name=self.name.encode())
        self.address = self.fs.get_addrs()
        self.cluster.command("config-key set", key=key, val=self.address)

    def exists(self, path: str) -> bool:
        try:
            self.fs.lstat(path)
        except (cephfs.ObjectNotFound, cephfs.NotDirectory):
            return False
        return True

    def entries(self, path: bytes) -> Iterator[Any]:
        with self.fs.opendir(path) as directory:
            while entry := self.fs.readdir(directory):
                if entry.d_name not in (b".", b".."):
                    yield entry

    def names(self, path: str, *, only_directories: bool = True) -> list[str]:
        """The sorted entries of a directory; none if it does not exist."""
        entries = self.entries(path.encode()) if self.exists(path) else iter(())
        return sorted(os.fsdecode(entry.d_name) for entry in entries if entry.is_dir() or not only_directories)

    def make_directories(self, path: str, mode: int = 0o755) -> None:
        if not self.exists(path):
            self.make_directories(os.path.dirname(path))
            self.fs.mkdir(path, mode)

    def read(self, path: str) -> str:
        file = self.fs.open(path, os.O_RDONLY)
        try:
            return bytes(self.fs.read(file, 0, self.fs.fstat(file).st_size + 1)).decode()
        finally:
            self.fs.close(file)

    def replace(self, path: str, text: str) -> None:
        """Writes a file so that a crash leaves either its old or its new content."""
        file = self.fs.open(f"{path}.tmp", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o640)
        try:
            self.fs.write(file, text.encode(), 0)
            self.fs.fsync(file, 0)
        finally:
            self.fs.close(file)
        self.fs.rename(f"{path}.tmp", path)

    def xattr(self, path: str, name: str) -> str:
        """The value of an extended attribute; empty if it is not set."""
        try:
            return bytes(self.fs.getxattr(path, name)).decode()
        except cephfs.NoData:
            return ""

    def inherited(self, path: str, name: str) -> str:
        """A part of the layout that new files in this directory get."""
        return self.xattr(path, name) or ("" if path == "/" else self.inherited(os.path.dirname(path), name))

    def set_xattr(self, path: str, name: str, value: object) -> None:
        try:
            self.fs.setxattr(path, name, str(value).encode(), 0)
        except cephfs.InvalidValue:
            raise Refused(errno.EINVAL, f"invalid value '{value}' for {name}") from None

    def trash(self, path: str) -> None:
        self.make_directories(TRASH, 0o700)
        self.fs.rename(path, f"{TRASH}/{uuid.uuid4()}")


class Group:
    """A directory of subvolumes."""

    def __init__(self, volume: Volume, name: str | None) -> None:
        if name in RESERVED[1:]:
            raise Refused(errno.EPERM, f"Operation not permitted for group '{name}' as it is an internal group.")
        self.volume = volume
        self.name = checked_name(name or NO_GROUP)
        self.is_default = self.name == NO_GROUP
        self.path = f"{ROOT}/{self.name}"

    def opened(self) -> "Group":
        if not self.is_default and not self.volume.exists(self.path):
            raise Refused(errno.ENOENT, f"subvolume group '{self.name}' does not exist")
        return self


class Subvolume:
    """A subvolume and its metadata file. It exists once that file does."""

    def __init__(self, group: Group, name: str) -> None:
        self.volume = group.volume
        self.group = group
        self.name = checked_name(name)
        self.base = f"{group.path}/{name}"
        self.meta = configparser.ConfigParser(interpolation=None)
        with contextlib.suppress(cephfs.ObjectNotFound, cephfs.NotDirectory):
            try:
                self.meta.read_string(self.volume.read(f"{self.base}/.meta"))
            except configparser.Error as error:
                raise Refused(errno.EIO, f"the metadata of subvolume '{name}' cannot be read: {error}") from None
        if self.exists and self.meta["GLOBAL"]["version"] != "2":
            raise Refused(errno.EOPNOTSUPP, f"subvolume '{name}' has a layout older than version 2")
        if self.exists and self.path and os.path.dirname(os.path.normpath(self.path)) != self.base:
            raise Refused(errno.EIO, f"the metadata of subvolume '{name}' name a path outside it")

    @property
    def exists(self) -> bool:
        return self.meta.has_section("GLOBAL")

    @property
    def path(self) -> str:
        return self.meta["GLOBAL"]["path"]

    @property
    def state(self) -> str:
        return self.meta["GLOBAL"]["state"]

    @property
    def kind(self) -> str:
        return self.meta["GLOBAL"]["type"]

    def opened(self, operation: str, *also: str) -> "Subvolume":
        """Checks that it exists, and is complete or in one of the states `also`."""
        if not self.exists:
            raise Refused(errno.ENOENT, f"subvolume '{self.name}' does not exist")
        if self.state == "complete" or self.state in also:
            return self
        if self.state == RETAINED:
            raise Refused(errno.ENOENT, f"subvolume '{self.name}' is removed and has only snapshots retained")
        raise Refused(errno.EAGAIN, f"subvolume '{self.name}' is not ready for operation {operation}")

    def section(self, name: str) -> configparser.SectionProxy:
        if not self.meta.has_section(name):
            self.meta.add_section(name)
        return self.meta[name]

    def save(self, **changes: str) -> None:
        """Writes the metadata file, with `changes` in its section GLOBAL."""
        self.section("GLOBAL").update(changes)
        for name in self.meta.sections():
            if not self.meta[name]:
                self.meta.remove_section(name)
        text = io.StringIO()
        self.meta.write(text)
        self.volume.replace(f"{self.base}/.meta", text.getvalue())

    @contextlib.contextmanager
    def creating(self, kind: str, state: str) -> Iterator[str]:
        """Yields a new directory for the subvolume's files, and records it if the block succeeds."""
        fs, path = self.volume.fs, f"{self.base}/{uuid.uuid4()}"
        self.volume.make_directories(self.base)
        if not self.exists:
            self._remove_leftovers()
        fs.mkdir(path, 0o755)
        try:
            self.volume.set_xattr(self.base, "ceph.dir.subvolume", 1)
            yield path
        except (Refused, cephfs.Error):
            fs.rmdir(path)
            if not self.exists:
                fs.rmdir(self.base)
            raise
        self.save(version="2", type=kind, path=path, state=state)

    def _remove_leftovers(self) -> None:
        """Removes what an interrupted creation left. Anything else in the directory is somebody's data."""
        for name in self.volume.names(self.base, only_directories=False):
            path = f"{self.base}/{name}"
            try:
                if name == ".meta.tmp":
                    self.volume.fs.unlink(path)
                else:
                    uuid.UUID(name)
                    self.volume.fs.rmdir(path)
            except (ValueError, cephfs.Error):
                raise Refused(errno.EEXIST, f"{self.base} exists and is not a subvolume") from None

    def snapshots(self) -> list[str]:
        """Its own snapshots. Those of parent directories appear with an underscore in front."""
        return [name for name in self.volume.names(f"{self.base}/.snap") if not name.startswith("_")]

    def snapshot_path(self, name: str) -> str:
        return f"{self.base}/.snap/{checked_name(name)}"

    def snapshot_files(self, name: str) -> str:
        """The files of a snapshot, which may be of an earlier subvolume with this name."""
        if name not in self.snapshots():
            raise Refused(errno.ENOENT, f"snapshot '{name}' does not exist")
        meta = configparser.ConfigParser(interpolation=None)
        meta.read_string(self.volume.read(f"{self.snapshot_path(name)}/.meta"))
        return f"{self.snapshot_path(name)}/{os.path.basename(meta['GLOBAL']['path'])}"

    def pending_clones(self, snapshot: str) -> list["Subvolume"]:
        tracked = [key for key, name in self.section("clone snaps").items() if name == snapshot]
        clones = [tracked_clone(self.volume, key) for key in tracked]
        return [clone for clone in clones if clone and clone.state in UNFINISHED]

    def source(self) -> "Subvolume":
        """The subvolume from whose snapshot an unfinished clone is copied."""
        origin = self.meta["source"]
        return Subvolume(Group(self.volume, origin.get("group")), origin["subvolume"])


def tracked_clone(volume: Volume, key: str) -> Subvolume | None:
    """The subvolume that an entry of the clone index names."""
    link = f"{CLONES}/{key}"
    if not volume.exists(link) or not stat.S_ISLNK(volume.fs.lstat(link).st_mode):
        return None
    *_, group, name = volume.fs.readlink(link, 4096).decode().split("/")
    clone = Subvolume(Group(volume, group), name)
    return clone if clone.exists else None
