"""The work that outlasts its command: copying clones and deleting trees. Both resume after a restart."""

import contextlib
import errno
import logging
import os
import stat
import threading
from collections.abc import Callable
from typing import Any

import cephfs  # type: ignore[import-not-found]

from layout import CLONES, QUOTA, TRASH, UNFINISHED, Refused, Subvolume, Volume, error_number, tracked_clone

log = logging.getLogger(__name__)

CHUNK_BYTES = 4 << 20
RETRY_SECONDS = 30
MOUNT_SECONDS = 30


class Canceled(Exception):
    """The clone that is being copied is no longer wanted."""


class Worker:
    """Mounts a volume, and runs one thread for its clones and one for its trash."""

    def __init__(self, volume: Volume) -> None:
        self.volume = volume
        self.error: Exception | None = None
        self._is_stopped = False
        self._mounted = threading.Event()
        self._wakers = [threading.Event(), threading.Event()]
        threading.Thread(target=self._start, daemon=True).start()

    def wait_until_mounted(self) -> None:
        if not self._mounted.wait(MOUNT_SECONDS):
            raise Refused(errno.EAGAIN, f"file system '{self.volume.name}' cannot be mounted; see `ceph fs status`")

    def wake(self) -> None:
        for waker in self._wakers:
            waker.set()

    def stop(self) -> None:
        self._is_stopped = True
        self.wake()

    def _start(self) -> None:
        while not self._attempt(Volume.mount):
            if self._is_stopped:
                return
            self._wakers[0].wait(1)
        self._mounted.set()
        for job, waker in zip((copy_clones, empty_trash), self._wakers, strict=True):
            threading.Thread(target=self._repeat, args=(job, waker), daemon=True).start()

    def _repeat(self, job: Callable[[Volume], None], waker: threading.Event) -> None:
        while not self._is_stopped:
            waker.clear()
            self._attempt(job)
            waker.wait(RETRY_SECONDS)

    def _attempt(self, job: Callable[[Volume], None]) -> bool:
        try:
            job(self.volume)
        except Exception as error:
            log.exception("%s of %s failed and will be retried", job.__name__, self.volume.name)
            self.error = error
            return False
        return True


def empty_trash(volume: Volume) -> None:
    """Deletes every entry that can be deleted, and then raises the last error."""
    failure = None
    for name in volume.names(TRASH, only_directories=False):
        try:
            purge(volume, f"{TRASH}/{name}")
        except cephfs.Error as error:
            failure = error
    if failure:
        raise failure


def purge(volume: Volume, entry: str) -> None:
    if not stat.S_ISLNK(volume.fs.lstat(entry).st_mode):
        remove_tree(volume, entry.encode())
        return
    # The files of a subvolume whose snapshots are retained cannot be moved out of it.
    target = volume.fs.readlink(entry, 4096)
    with volume.lock:
        is_trash = b"/.trash/" in target and volume.exists(target.decode())
    if is_trash:
        remove_tree(volume, target)
    volume.fs.unlink(entry)


def remove_tree(volume: Volume, top: bytes) -> None:
    stack = [top]
    while stack:
        depth, directory = len(stack), stack[-1]
        for entry in volume.entries(directory):
            path = directory + b"/" + entry.d_name
            if entry.is_dir():
                stack.append(path)
            else:
                volume.fs.unlink(path)
        if len(stack) == depth:
            volume.fs.rmdir(stack.pop())


def copy_clones(volume: Volume) -> None:
    for key in volume.names(CLONES, only_directories=False):
        try:
            copy_clone(volume, key)
        except Canceled:
            continue
        except (Refused, cephfs.Error) as error:
            if error_number(error) == errno.ESHUTDOWN:
                raise
            with volume.lock:
                finish_clone(volume, key, "failed", error_number(error))


def copy_clone(volume: Volume, key: str) -> None:
    def check_wanted() -> None:
        with volume.lock:
            if not volume.exists(f"{CLONES}/{key}"):
                raise Canceled

    with volume.lock:
        clone = tracked_clone(volume, key)
        if not clone or clone.state not in UNFINISHED:
            finish_clone(volume, key, "failed")
            return
        source = clone.source().snapshot_files(clone.meta["source"]["snapshot"])
        clone.save(state="in-progress")
    copy_tree(volume, source.encode(), clone.path.encode(), check_wanted)
    # The quota comes last, because a snapshot may hold more than its quota allows.
    if quota := volume.xattr(source, QUOTA):
        volume.set_xattr(clone.path, QUOTA, quota)
    volume.fs.sync_fs()
    with volume.lock:
        finish_clone(volume, key, "complete")


def finish_clone(volume: Volume, key: str, state: str, number: int = 0) -> None:
    """Gives an unfinished clone its final state, and releases its snapshot. The caller holds the volume's lock."""
    clone = tracked_clone(volume, key)
    if clone and clone.meta.has_section("source"):
        origin = clone.source()
        if clone.state in UNFINISHED:
            if number:
                text = "user interrupted clone operation" if state == "canceled" else os.strerror(number)
                clone.section("CLONE_FAILURE").update(errno=str(number), error_msg=text)
            else:
                clone.meta.remove_section("source")
            clone.save(state=state)
        # It is read again, because a subvolume may be restored from its own retained snapshot.
        source = Subvolume(origin.group, origin.name)
        if source.exists and source.meta.has_option("clone snaps", key):
            source.meta.remove_option("clone snaps", key)
            source.save()
    with contextlib.suppress(cephfs.ObjectNotFound):
        volume.fs.unlink(f"{CLONES}/{key}")


def copy_tree(volume: Volume, source: bytes, target: bytes, check_wanted: Callable[[], None]) -> None:
    """Copies directories, files and symbolic links with their owners, modes and times, over an earlier attempt."""
    fs, directories = volume.fs, [(source, target)]
    for source_directory, target_directory in directories:
        for entry in volume.entries(source_directory):
            check_wanted()
            old, new = (parent + b"/" + entry.d_name for parent in (source_directory, target_directory))
            if entry.is_dir():
                with contextlib.suppress(cephfs.ObjectExists):
                    fs.mkdir(new, 0o700)
                directories.append((old, new))
                continue
            if entry.is_symbol_file():
                with contextlib.suppress(cephfs.ObjectExists):
                    fs.symlink(fs.readlink(old, 4096), new)
            elif entry.is_file():
                copy_file(fs, old, new, check_wanted)
            else:
                log.warning("%r is a special file and is not cloned", old)
                continue
            copy_attributes(fs, old, new)
        copy_attributes(fs, source_directory, target_directory)


def copy_file(fs: Any, source: bytes, target: bytes, check_wanted: Callable[[], None]) -> None:
    with contextlib.ExitStack() as stack:
        old = fs.open(source, os.O_RDONLY)
        stack.callback(fs.close, old)
        new = fs.open(target, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        stack.callback(fs.close, new)
        offset = 0
        while chunk := fs.read(old, offset, CHUNK_BYTES):
            check_wanted()
            is_hole = chunk.count(0) == len(chunk)
            offset += len(chunk) if is_hole else fs.write(new, chunk, offset)
        fs.ftruncate(new, offset)
        fs.fsync(new, 0)


def copy_attributes(fs: Any, source: bytes, target: bytes) -> None:
    status = fs.lstat(source)
    fs.lchown(target, status.st_uid, status.st_gid)
    if not stat.S_ISLNK(status.st_mode):
        fs.chmod(target, stat.S_IMODE(status.st_mode))
    fs.lutimes(target, (status.st_atime.timestamp(), status.st_mtime.timestamp()))
