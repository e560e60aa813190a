"""What becomes of a watch when a request replaces its object. The expected answers are those of Ceph 16.2.15."""

import errno
import subprocess

import rados


def watchers(name):
    command = ["rados", "-p", "rbd", "listwatchers", name]
    return subprocess.check_output(command, text=True).count("watcher=")


def rollback(pool, name, snapshot):
    try:
        pool.rollback_self_managed_snap(name, snapshot)
    except rados.Error as error:
        return error.errno
    return 0


with rados.Rados(conffile="") as cluster, cluster.open_ioctx("rbd") as pool:
    for name in ("source", "copied", "rolled-back", "recreated"):
        pool.write_full(name, name.encode())
    snapshot = pool.create_self_managed_snap()
    pool.set_self_managed_snap_write([snapshot])
    for name in ("rolled-back", "younger"):
        pool.write_full(name, b"after the snapshot")
    names = ("source", "copied", "rolled-back", "recreated", "younger")
    watches = {name: pool.watch(name, lambda *_: None) for name in names}

    subprocess.run(["rados", "-p", "rbd", "cp", "source", "copied"], check=True)
    assert rollback(pool, "rolled-back", snapshot) == 0
    assert rollback(pool, "younger", snapshot) == errno.EBUSY
    with rados.WriteOpCtx() as request:
        request.remove()
        request.write_full(b"again")
        pool.operate_write_op(request, "recreated")

    found = {name: (pool.read(name), watchers(name)) for name in names}
    assert found == {
        "source": (b"source", 1),
        "copied": (b"source", 1),
        "rolled-back": (b"rolled-back", 1),
        "recreated": (b"again", 0),
        "younger": (b"after the snapshot", 1),
    }, found
    for watch in watches.values():
        watch.close()
    assert rollback(pool, "younger", snapshot) == 0
    assert "younger" not in {entry.key for entry in pool.list_objects()}
