"""The bytes of a parent never become those of a clone that librbd encrypts with a key of its own.

Only Ceph 18 and later can make such a clone, so this one has just the start of its header."""
import os
import subprocess
import sys
from pathlib import Path

import rbd
from harness import ceph, until

sys.path.insert(0, str(Path(__file__).absolute().parent.parent / "images"))
from _clients import PATIENCE, Nbd, command, connect, kermes

ENOKEY, SIZE, MAGIC = 126, 1 << 20, b"RBDL\xba\xbe"
DATA = os.urandom(SIZE)
io = connect().open_ioctx("rbd")


def overlap():
    with rbd.Image(io, "sealed", read_only=True) as image:
        return image.overlap()


def commands_are_refused(*lines):
    for line in lines:
        done = subprocess.run(command(*line.split()), capture_output=True, timeout=PATIENCE, check=False)
        assert done.returncode == ENOKEY and overlap() == SIZE, (line, done)


def a_task_is_not_passed_to_cephs_rbd():
    task = ceph("rbd", "task", "add", "flatten", "rbd/sealed")["id"]
    until("it has failed", lambda: ceph("rbd", "task", "list", task).get("retry_message"))
    ceph("rbd", "task", "cancel", task)
    assert overlap() == SIZE


def the_owner_leaves_the_work_to_librbd(work):
    with Nbd("sealed") as server, rbd.Image(io, "sealed") as image:
        server.write(MAGIC, 0)
        commands_are_refused(*["flatten sealed"] * (overlap() == SIZE))
        work(image)
        assert image.is_exclusive_lock_owner()


Path("template").write_bytes(DATA)
kermes("import", "--object-size", "64K", "template", "template")
kermes("snap", "create", "template@s")
kermes("snap", "protect", "template@s")
kermes("clone", "template@s", "sealed")
with rbd.Image(io, "sealed") as clone:
    clone.write(MAGIC, 0)
    clone.create_snap("s")

commands_are_refused("flatten sealed", "deep cp sealed copy", "resize --allow-shrink --size 512K sealed")
commands_are_refused("export sealed raw", "export-diff sealed diff", "cp sealed copy")
a_task_is_not_passed_to_cephs_rbd()
the_owner_leaves_the_work_to_librbd(lambda image: image.resize(SIZE // 2))
the_owner_leaves_the_work_to_librbd(lambda image: image.flatten())
assert overlap() == 0 and kermes("export", "sealed@s", "-") == MAGIC + DATA[len(MAGIC):]
