"""Quotas of namespaces, for librados and librbd on a replicated and an erasure-coded pool."""

import errno
import os
import subprocess

import rados
from harness import KERMES, Cluster, run, until

MIB = 1 << 20
FULL_TRY = 64
OPTIONS = "--mons", 3, "--osds", 3, "--osd-size", "1GiB", "--pool", "p:3:4"

with Cluster("quota", "--port", os.environ["PORT"], *OPTIONS) as c:
    c.command("osd erasure-code-profile set", name="e", profile=["k=2", "m=1", "crush-failure-domain=osd"])
    c.command("osd pool create", pool="ec", pg_num=2, pool_type="erasure", erasure_code_profile="e")
    c.command("osd pool set", pool="ec", var="allow_ec_overwrites", val="true")

    def set_quota(pool, namespace, field, value):
        run("ceph", "-c", c.conf, "osd", "pool", "namespace", "set-quota", pool, namespace, field, str(value))

    def await_status(pool, namespace, **wanted):
        def matches():
            status = c.command("osd pool namespace get-quota", pool=pool, namespace=namespace)
            return status["counted"] and all(status[key] == value for key, value in wanted.items())

        until(f"{pool}/{namespace} has {wanted}", matches)

    def rbd(*words):
        return run("rbd", "-c", c.conf, *words)

    def open_namespace(client, name):
        io = client.open_ioctx("p")
        io.set_namespace(name)
        return io

    # Both tenants share their connections, and the client's own throttle is out of the way.
    shared = c.connect(objecter_inflight_op_bytes=str(1 << 30))
    a, b = open_namespace(shared, "a"), open_namespace(shared, "b")
    for n in range(8):
        a.write_full(f"old{n}", bytes(MIB))
    set_quota("p", "a", "max_bytes", "8M")

    # An image whose data is in the erasure-coded pool.
    rbd("pool", "init", "p")
    rbd("namespace", "create", "p/vm")
    rbd("create", "p/vm/disk", "--size", "64M", "--data-pool", "ec")
    rbd("bench", "p/vm/disk", "--io-type", "write", "--io-size", "4M", "--io-total", "16M", "--io-threads", 1)
    set_quota("ec", "vm", "max_objects", 4)

    await_status("p", "a", full=True, current_num_bytes=8 * MIB, current_num_objects=8)
    await_status("ec", "vm", full=True, current_num_bytes=16 * MIB)
    assert "namespace 'a' of pool 'p' is full" in str(c.command("health", detail="detail"))
    rbd("export", "p/vm/disk", "exported")
    rbd("rm", "p/vm/disk")

    # Together they exceed the budgets of a connection and of an OSD.
    waiting = [a.aio_append("log", bytes([n]) * 4 * MIB) for n in range(20)]
    waiting += [a.aio_write_full("large", bytes(4 * MIB)) for _ in range(50)]

    def check_only_writes_of_a_wait():
        for n in range(8):
            b.write_full(f"o{n}", bytes(4 * MIB))
            assert len(a.read(f"old{n}")) > 0
        with rados.WriteOpCtx() as op:
            op.write_full(b"x")
            try:
                a.operate_write_op(op, "refused", flags=FULL_TRY)
                raise AssertionError("a write passed the quota")
            except rados.Error as error:
                assert error.errno == errno.EDQUOT, error
        assert not any(write.is_complete() for write in waiting)

    check_only_writes_of_a_wait()
    await_status("ec", "vm", full=False, current_num_bytes=0)

    c.start("osd.0", c.kill("osd.0"))
    c.kill("mon." + c.command("quorum_status")["quorum_leader_name"])
    c.command("osd primary-affinity", id=1, weight=0.0)
    for pg_num in 8, 7:
        c.command("osd pool set", pool="p", var="pg_num", val=str(pg_num))
        until("the PGs are split or merged", lambda n=pg_num: c.command("osd dump")["pools"][0]["pg_num"] == n)
        await_status("p", "a", full=True, current_num_bytes=8 * MIB)
    check_only_writes_of_a_wait()

    # Our own client waits too, and removes an image meanwhile.
    own = [KERMES, "rbd", "-c", c.conf]
    rbd("namespace", "create", "p/own")
    run(*own, "import", "exported", "p/own/old")
    set_quota("p", "own", "max_objects", 1)
    await_status("p", "own", full=True)
    with subprocess.Popen([*own, "import", "--no-progress", "exported", "p/own/new"]) as importer:
        try:
            run(*own, "rm", "p/own/old")
            check_only_writes_of_a_wait()
            assert importer.poll() is None
            set_quota("p", "own", "max_objects", 0)
            until("the import has ended", lambda: importer.poll() is not None)
            assert importer.returncode == 0
        finally:
            importer.kill()

    a.remove_object("old0")
    until("the removal has released a write", waiting[0].is_complete)
    set_quota("p", "a", "max_bytes", "1G")
    until("the waiting writes are done", lambda: all(write.is_complete() for write in waiting))
    assert {write.get_return_value() for write in waiting} == {0}
    assert a.read("log", 80 * MIB)[:: 4 * MIB] == bytes(range(20))
    await_status("p", "a", full=False, current_num_bytes=(7 + 80 + 4) * MIB)
