"""Each operation of the differential test, once through librbd and once through Kermes.

A driver works in one RADOS namespace. It keeps images open after I/O, so that it still holds their exclusive locks when the
other driver comes to them. A method returns what is to be compared, or raises an error with an errno."""
import itertools
import struct
import time
import uuid

import rbd
from _clients import WRITE, Nbd, kermes
from _state import RBD, image_ids
from harness import run, until

FEATURES = {1: "layering", 4: "exclusive-lock", 8: "object-map", 16: "fast-diff", 32: "deep-flatten"}


def feature_names(bits):
    return ",".join(name for bit, name in FEATURES.items() if bits & bit)


class Driver:
    def __init__(self, io):
        self.io, self.handles = io, {}

    def disk(self, name):
        if name not in self.handles:
            self.handles[name] = self.open(name)
        return self.handles[name]

    def close(self):
        while self.handles:
            self.handles.popitem()[1].close()

    def write(self, name, offset, data):
        self.disk(name).write(data, offset)

    def zero(self, name, offset, size):
        self.disk(name).write_zeroes(offset, size)

    def read(self, name, offset, size):
        return self.disk(name).read(offset, size)

    def backup(self, name, start, end, *options):
        """Returns the data at `end`, rebuilt from the data at `start` and the diff between them."""
        size, changes = self.diff(name, start, end, *options)
        data = bytearray(self.export(name, start) if start else b"")[:size].ljust(size, b"\0")
        for offset, piece in changes:
            data[offset:offset + len(piece)] = piece
        return bytes(data)

    def trash_id(self, name):
        return image_ids(self.io)["trash/" + name]


class Librbd(Driver):
    def open(self, name):
        return rbd.Image(self.io, name)

    def disk(self, name):
        image = super().disk(name)
        # librbd checks the range of a request before it reads a header that another client has changed.
        image.size()
        return image

    def on(self, name, method, *arguments):
        if name in self.handles:
            getattr(self.handles[name], method)(*arguments)
        else:
            with self.open(name) as image:
                getattr(image, method)(*arguments)

    def burst(self, name, writes):
        image = self.disk(name)
        for write in [image.aio_write(data, offset, lambda _: None) for data, offset in writes]:
            write.wait_for_complete_and_cb()
            assert write.get_return_value() == 0

    def kill(self, name, writes, _):
        self.burst(name, writes)

    def create(self, name, size, shape):
        RBD.create(self.io, name, size, **shape)

    def clone(self, name, snapshot, child, shape):
        RBD.clone(self.io, name, snapshot, self.io, child, **shape)

    def copy(self, name, target):
        # While librbd holds a clone's lock, its copy skips what only the parent has.
        with rbd.Image(self.io, name, read_only=True) as image:
            image.copy(self.io, target)

    def remove(self, name):
        RBD.remove(self.io, name)

    def rename(self, name, target):
        RBD.rename(self.io, name, target)

    def resize(self, name, size, may_shrink):
        self.on(name, "resize", size, may_shrink)

    def flatten(self, name):
        self.on(name, "flatten")

    def features(self, name, bits, enable):
        self.on(name, "update_features", bits, enable)

    def snap(self, name, verb, snapshot):
        self.on(name, {"rm": "remove_snap"}.get(verb, verb + "_snap"), snapshot)

    def snap_rename(self, name, snapshot, target):
        self.on(name, "rename_snap", snapshot, target)

    def snap_limit(self, name, limit):
        self.on(name, "set_snap_limit", limit)

    def rollback(self, name, snapshot):
        self.on(name, "rollback_to_snap", snapshot)

    def metadata(self, name, key, value):
        self.on(name, *(["metadata_set", key, value] if value else ["metadata_remove", key]))

    def trash_move(self, name, seconds):
        RBD.trash_move(self.io, name, seconds)

    def trash_restore(self, name):
        RBD.trash_restore(self.io, self.trash_id(name), name)

    def trash_remove(self, name, force):
        RBD.trash_remove(self.io, self.trash_id(name), force)

    def trash_purge(self):
        RBD.trash_purge(self.io)

    def export(self, name, snapshot):
        with rbd.Image(self.io, name, snapshot, read_only=True) as image:
            return image.read(0, image.size()) if image.size() else b""

    def diff(self, name, start, end):
        data, extents = self.export(name, end), []
        with rbd.Image(self.io, name, end, read_only=True) as image:
            image.diff_iterate(0, len(data), start, lambda *extent: extents.append(extent))
        return len(data), [(at, data[at:at + size] if exists else bytes(size)) for at, size, exists in extents]

    def backups(self, name, snapshots):
        """What all backups must restore."""
        return b"".join(self.export(name, end) for end in [*snapshots, None])

    def migration_prepare(self, name, target):
        RBD.migration_prepare(self.io, name, self.io, target)

    def migration_step(self, name, step):
        if step == "abort":
            # The OSDs refuse librbd's.
            Kermes(self.io).migration_step(name, step)
        else:
            getattr(RBD, f"migration_{step}")(self.io, name)

    # Kermes has no commands for the operations below, but it must cope with what they leave.

    def rebuild(self, name):
        self.on(name, "rebuild_object_map")

    def sparsify(self, name):
        self.on(name, "sparsify", 4096)


class Kermes(Driver):
    def place(self):
        return f"{self.io.name}/{self.io.nspace}"

    def spec(self, name, snapshot=None):
        return f"{self.place()}/{name}" + (f"@{snapshot}" if snapshot else "")

    def open(self, name):
        return Nbd(self.spec(name))

    def burst(self, name, writes):
        self.disk(name).write_together(writes)

    def kill(self, name, writes, delay):
        """Kills a server with writes in flight. Each of their bytes must then be old or new, and all others old.

        Each of the image's blocks also gets its first byte again. Those writes are not repeated, so their debris stays."""
        theirs, server = Librbd(self.io), self.disk(name)
        old = theirs.export(name, None)
        new = bytearray(old)
        server.write(*writes[0])
        starts = range(0, len(old), 4096)
        same = [(old[at:at + 1], at) for at in starts if not any(0 <= at - offset < len(data) for data, offset in writes)]
        for data, offset in writes + same:
            new[offset:offset + len(data)] = data
            server.send(WRITE, offset, len(data), data)
        time.sleep(delay)
        self.handles.pop(name).process.kill()
        server.process.communicate()
        # This ends its watch at once.
        with rbd.Image(self.io, name, read_only=True) as image:
            for watcher in image.watchers_list():
                run("ceph", "osd", "blocklist", "add", watcher["addr"])
            until("the watch has ended", lambda: not list(image.watchers_list()))
        assert all(byte in pair for byte, *pair in zip(theirs.export(name, None), old, new))
        self.burst(name, writes)

    @staticmethod
    def flags(shape):
        special = {"features": lambda bits: f"--image-feature={feature_names(bits)}", "order": lambda order: f"--object-size={1 << order}"}
        return [special[key](value) if key in special else f"--{key.replace('_', '-')}={value}" for key, value in shape.items()]

    def create(self, name, size, shape):
        kermes("create", self.spec(name), f"--size={size >> 10}K", *self.flags(shape))

    def clone(self, name, snapshot, child, shape):
        kermes("clone", self.spec(name, snapshot), self.spec(child), *self.flags(shape))

    def copy(self, name, target):
        kermes("cp", self.spec(name), self.spec(target))

    def remove(self, name):
        kermes("rm", self.spec(name))

    def rename(self, name, target):
        kermes("mv", self.spec(name), target)

    def resize(self, name, size, may_shrink):
        kermes("resize", self.spec(name), f"--size={size >> 10}K", *["--allow-shrink"] * may_shrink)

    def flatten(self, name):
        kermes("flatten", self.spec(name))

    def features(self, name, bits, enable):
        kermes("feature", "enable" if enable else "disable", self.spec(name), feature_names(bits))

    def snap(self, name, verb, snapshot):
        kermes("snap", verb, self.spec(name, snapshot))

    def snap_rename(self, name, snapshot, target):
        kermes("snap", "rename", self.spec(name, snapshot), self.spec(name, target))

    def snap_limit(self, name, limit):
        kermes("snap", "limit", "set", self.spec(name), f"--limit={limit}")

    def rollback(self, name, snapshot):
        self.snap(name, "rollback", snapshot)

    def metadata(self, name, key, value):
        kermes("image-meta", *(["set", self.spec(name), key, value] if value else ["remove", self.spec(name), key]))

    def trash_move(self, name, seconds):
        kermes("trash", "mv", self.spec(name), f"--expires-at={seconds}s")

    def trash_restore(self, name):
        kermes("trash", "restore", self.spec(self.trash_id(name)))

    def trash_remove(self, name, force):
        kermes("trash", "rm", self.spec(self.trash_id(name)), *["--force"] * force)

    def trash_purge(self):
        kermes("trash", "purge", self.place())

    def migration_prepare(self, name, target):
        kermes("migration", "prepare", self.spec(name), self.spec(target))

    def migration_step(self, name, step):
        kermes("migration", step, self.spec(name))

    def export(self, name, snapshot):
        return kermes("export", self.spec(name, snapshot), "-")

    def backups(self, name, snapshots):
        """Returns the data of all states. Both kinds of diff between each pair of them, and a deep copy, must agree with that."""
        states, copy = {end: self.export(name, end) for end in [*snapshots, None]}, f"{self.io.name}/{uuid.uuid4()}"
        for start, end in itertools.combinations([None, *states], 2):
            for options in [], ["--whole-object"]:
                assert self.backup(name, start, end, *options) == states[end], f"the backup from {start} to {end} {options}"
        kermes("deep", "cp", self.spec(name), copy)
        for end, data in states.items():
            assert kermes("export", f"{copy}@{end}" if end else copy, "-") == data, f"the deep copy at {end}"
        return b"".join(states.values())

    def diff(self, name, start, end, *options):
        stream = kermes("export-diff", self.spec(name, end), "-", *options, *([f"--from-snap={start}"] if start else []))
        at, size, changes = len(b"rbd diff v1\n"), None, []
        while (tag := chr(stream[at])) != "e":
            at += 1
            if tag in "ft":
                at += 4 + struct.unpack_from("<I", stream, at)[0]
            elif tag == "s":
                size, at = struct.unpack_from("<Q", stream, at)[0], at + 8
            else:
                offset, length = struct.unpack_from("<QQ", stream, at)
                changes.append((offset, stream[at + 16:at + 16 + length] if tag == "w" else bytes(length)))
                at += 16 + length * (tag == "w")
        return size, changes
