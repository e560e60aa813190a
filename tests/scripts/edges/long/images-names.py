"""Names of snapshots and metadata are any bytes, for `kermes rbd` and for the library."""
import ctypes
import os
import subprocess
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).absolute().parent.parent / area) for area in ("images", "librbd")]
from _clients import kermes
from _library import Client, connect_ceph, ok, restricted_key

NAME, OTHER = b"f\xe9vrier", b"ao\xfbt"
DATA = os.urandom(4096)


def rbd(*words, **options):
    return subprocess.run(["rbd", *words], stdout=subprocess.PIPE, check=True, **options).stdout


rbd("import", "--no-progress", "-", "disk", input=DATA)
rbd("snap", "create", "--no-progress", b"disk@" + NAME)
rbd("image-meta", "set", "disk", b"label " + NAME, OTHER)
assert kermes("export", "disk", "-") == DATA

kermes("deep", "cp", "disk", "copy")
assert rbd("export", "--no-progress", b"copy@" + NAME, "-") == DATA
assert rbd("image-meta", "get", "copy", b"label " + NAME).strip() == OTHER
kermes("snap", "purge", "copy")
assert not rbd("snap", "ls", "copy")

rbd("export-diff", "--no-progress", b"disk@" + NAME, "theirs.diff")
kermes("import-diff", "theirs.diff", "copy")
assert NAME in rbd("snap", "ls", "copy")
[_, row] = kermes("snap", "ls", "copy").decode().splitlines()
assert NAME in kermes("export-diff", "copy@" + row.split()[1], "-")

client = Client(restricted_key(connect_ceph()))
with client.create("library", 4096) as image:
    ok(image.call("snap_create", OTHER))
    assert OTHER in rbd("snap", "ls", "library")
    # Each entry is an ID, a size and a name.
    entries, capacity = (ctypes.c_char_p * 6)(), ctypes.c_int(2)
    assert image.call("snap_list", entries, ctypes.byref(capacity)) == 1 and entries[2] == OTHER
    ok(image.call("snap_rollback", OTHER))
    ok(image.call("snap_remove", OTHER))
client.close()
print("PASS")
