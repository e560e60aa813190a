"""The object maps that Kermes leaves are right for librbd, which trusts some that are flagged as invalid."""
import os

import rbd
from _clients import Nbd, connect, kermes

OBJECT, SIZE = 16 << 10, 80 << 10
DATA = os.urandom(SIZE)
LOCKED = rbd.RBD_FEATURE_LAYERING | rbd.RBD_FEATURE_EXCLUSIVE_LOCK | rbd.RBD_FEATURE_DEEP_FLATTEN
MAPS = rbd.RBD_FEATURE_OBJECT_MAP | rbd.RBD_FEATURE_FAST_DIFF
pool, images = connect().open_ioctx("rbd"), rbd.RBD()


def create(name, data=DATA):
    images.create(pool, name, SIZE, order=14, features=LOCKED)
    with rbd.Image(pool, name) as image:
        image.write(data, 0)
        image.create_snap("old")


def check_rollback(name, snapshot):
    """librbd uses the map once it owns the lock."""
    with rbd.Image(pool, name) as image:
        image.rebuild_object_map()
        image.rollback_to_snap(snapshot)
        if image.overlap():
            image.flatten()
        image.write(DATA[:1], 0)
        assert image.read(0, SIZE) == DATA, name


# Kermes enables the feature. The map of a clone must not list the objects that only its parent has.
create("ours")
with rbd.Image(pool, "ours") as image:
    image.protect_snap("old")
images.clone(pool, "ours", "old", pool, "clone", features=LOCKED)
kermes("snap", "create", "clone@old")
for name in ("ours", "clone"):
    kermes("feature", "enable", name, "object-map")
    check_rollback(name, "old")

# librbd enables the feature, and leaves empty maps as release 0.3.0 did. Kermes repairs them when it takes the lock.
create("theirs")
with rbd.Image(pool, "theirs") as image:
    image.update_features(MAPS, True)
kermes("snap", "create", "theirs@new")
check_rollback("theirs", "old")
check_rollback("theirs", "new")

# librbd does all of it. The class keeps the image's map invalid until that of the snapshot is rebuilt.
create("alone")
with rbd.Image(pool, "alone") as image:
    image.update_features(MAPS, True)
    image.create_snap("new")
for snapshot in "old", "new":
    check_rollback("alone", snapshot)
for snapshot in "old", "new", None:
    with rbd.Image(pool, "alone", snapshot) as image:
        assert image.flags() != 0
        image.rebuild_object_map()
with rbd.Image(pool, "alone") as image:
    assert image.flags() == 0

# Kermes writes while the map is invalid, and librbd copies that map for a snapshot.
create("written", DATA[:OBJECT])
with rbd.Image(pool, "written") as image:
    image.update_features(MAPS, True)
with Nbd("written") as disk:
    disk.write(DATA, 0)
with rbd.Image(pool, "written") as image:
    image.create_snap("new")
check_rollback("written", "new")

# Kermes rebuilds the map of a clone for librbd, which then flattens it.
images.clone(pool, "ours", "old", pool, "rebuilt", features=LOCKED | MAPS)
with Nbd("rebuilt") as disk, rbd.Image(pool, "rebuilt") as image:
    disk.write(DATA[:1], 0)
    image.rebuild_object_map()
with rbd.Image(pool, "rebuilt") as image:
    assert image.flags() == 0
    image.flatten()
    assert image.read(0, SIZE) == DATA

# The middle of a chain is flattened and its parent removed, while a server has their maps in memory.
images.create(pool, "base", SIZE, order=14)
for name, child, data in ("base", "middle", DATA), ("middle", "top", DATA[:1]):
    with rbd.Image(pool, name) as image:
        image.write(data, 0)
        image.create_snap("old")
        image.protect_snap("old")
    images.clone(pool, name, "old", pool, child)
with Nbd("top") as disk:
    assert disk.read(0, SIZE) == DATA
    kermes("flatten", "middle")
    with rbd.Image(pool, "base") as image:
        image.unprotect_snap("old")
        image.remove_snap("old")
        image.write(b"x" * SIZE, 0)
    disk.write(DATA[OBJECT:OBJECT + 1], OBJECT)
    assert disk.read(0, SIZE) == DATA

# A rollback removes an object for which the parent has zeros. The next write must not hide an older change from diffs.
images.create(pool, "zeros", OBJECT, order=14)
with rbd.Image(pool, "zeros") as image:
    image.write(bytes(OBJECT), 0)
    image.create_snap("old")
    image.protect_snap("old")
images.clone(pool, "zeros", "old", pool, "returned")
with rbd.Image(pool, "returned") as image:
    image.create_snap("before")
    image.write(b"changed", 0)
    image.create_snap("after")
    image.rollback_to_snap("before")
with Nbd("returned") as disk:
    disk.write(b"x", 0)
assert b"changed" in kermes("export-diff", "--from-snap", "before", "returned@after", "-")
