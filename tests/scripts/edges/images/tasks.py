"""`ceph rbd task`, on which ceph-csi depends to delete a volume that has clones, with the key of its manual."""

import errno
import json
import os

import rados
import rbd
from harness import ceph, until

DATA = os.urandom(4096)


def send(words, **args):
    code, output, status = cluster.mgr_command(json.dumps({"prefix": f"rbd task {words}", **args}), b"")
    # go-ceph takes any status for an error.
    assert code or not status, status
    # By these words ceph-csi knows that it has to do the work itself.
    assert code != -errno.EACCES or "access denied:" in status, status
    return code or json.loads(output)


def remove(name):
    with rbd.Image(io, name) as image:
        image_id = image.id()
    rbd.RBD().trash_move(io, name)
    return send("add trash remove", image_id_spec=f"rbd/{image_id}")["id"]


def clone(parent, name):
    with rbd.Image(io, parent) as image:
        image.create_snap(name)
        rbd.RBD().clone(io, parent, name, io, name)
        image.remove_snap(name)


def tasks():
    return ceph("rbd", "task", "list")


def a_parent_is_removed_once_its_clone_is_flat():
    rbd.RBD().create(io, "parent", 8 << 20)
    with rbd.Image(io, "parent") as image:
        image.write(DATA, 0)
    clone("parent", "clone")
    task = remove("parent")
    assert "snapshots" in until("it has failed", lambda: ceph("rbd", "task", "list", task).get("retry_message"))
    send("add flatten", image_spec="rbd/clone")
    until("both tasks have ended", lambda: not tasks())
    assert not list(rbd.RBD().trash_list(io))
    with rbd.Image(io, "clone") as image:
        assert image.read(0, len(DATA)) == DATA


def an_image_with_a_journal_is_removed_and_tasks_without_work_end():
    features = rbd.RBD_FEATURE_EXCLUSIVE_LOCK | rbd.RBD_FEATURE_JOURNALING
    rbd.RBD().create(io, "journaled", 8 << 20, features=features)
    remove("journaled")
    send("add trash remove", image_id_spec="rbd/none")
    for name in "clone", "none":
        send("add flatten", image_spec=f"rbd/{name}")
    until("the tasks have ended", lambda: not tasks())
    assert not list(rbd.RBD().trash_list(io)) and rbd.RBD().list(io) == ["clone"]


def a_task_that_hangs_can_be_canceled():
    assert send("add flatten", image_spec="other/image") == -errno.EACCES
    # The pool's rule finds no OSD, so its requests wait.
    ceph("osd", "crush", "add-bucket", "empty", "root")
    ceph("osd", "crush", "rule", "create-replicated", "nowhere", "empty", "host")
    ceph("osd", "pool", "create", "other", 1, 1, "replicated", "nowhere")
    task = ceph("rbd", "task", "add", "flatten", "other/image")["id"]
    remove("clone")
    until("it runs", lambda: tasks()[0].get("in_progress"))
    ceph("rbd", "task", "cancel", task)
    until("the task behind it has ended", lambda: not tasks())
    assert not list(rbd.RBD().trash_list(io))


caps = ["mon", "profile rbd", "mgr", "profile rbd pool=rbd", "osd", "profile rbd pool=rbd"]
conf = {"key": ceph("auth", "get-or-create-key", "client.images", *caps)["key"], "rbd_default_clone_format": "2"}
with rados.Rados(conffile="", name="client.images", conf=conf) as cluster, cluster.open_ioctx("rbd") as io:
    a_parent_is_removed_once_its_clone_is_flat()
    an_image_with_a_journal_is_removed_and_tasks_without_work_end()
    a_task_that_hangs_can_be_canceled()
