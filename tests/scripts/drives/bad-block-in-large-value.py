#!/usr/bin/python3
"""A block of an xattr or omap value of 1 MiB is bad. Its replica still repairs the other one, an outdated replica
supplies the value, and without any good copy the PG recovers and only that value is an error."""

import os

import rados
from _rig import BLOCK, MIB, Rig, ends
from harness import until


def create(name):
    pool = rig.pool(name, size=2)
    rig.set_pool(name, "min_size", 1)
    pool.write_full("object", data := os.urandom(2 * BLOCK))
    pool.set_xattr("object", "large", value := os.urandom(MIB))
    return pool, data, value, rig.place(pool, "object")["acting"]


def await_recovery():
    rig.await_states("recovered", lambda state: state.startswith("active+clean") and "remapped" not in state)


def check_repair_of_the_other_replica():
    pool, data, value, (primary, replica) = create("repair")
    rig.spoil(replica, value[:BLOCK])
    rig.spoil(primary, data[:BLOCK])
    await_recovery()
    assert ends("a read", lambda: pool.read("object")) == data
    assert ends("a read", lambda: pool.get_xattr("object", "large")) == value


def check_outdated_replica():
    pool, _, value, (primary, replica) = create("outdated")
    rig.stop_osd(replica)
    pool.write_full("object", b"new")
    rig.spoil(primary, value[:BLOCK])
    rig.start_osd(replica)
    await_recovery()
    assert ends("a read", lambda: pool.get_xattr("object", "large")) == value


def check_last_copy():
    pool, data, value, (primary, replica) = create("last")
    pairs = {"a": b"before", "large": os.urandom(MIB), "z": b"after"}
    with rados.WriteOpCtx() as write:
        pool.set_omap(write, tuple(pairs), tuple(pairs.values()))
        pool.operate_write_op(write, "object")
    rig.spoil(replica, value[:BLOCK])
    rig.spoil(replica, pairs.pop("large")[:BLOCK])
    rig.await_active()
    rig.lose(primary)
    until("the PG has moved", lambda: len(set(rig.place(pool, "object")["acting"]) - {primary}) == 2)
    await_recovery()
    assert "inconsistent" in rig.pgs("last")[0]["state"]

    rig.stop_osd(replica)
    assert ends("a read", lambda: pool.read("object")) == data
    assert isinstance(ends("a read", lambda: pool.get_xattr("object", "large")), rados.IOError)
    with rados.ReadOpCtx() as read:
        found, _ = pool.get_omap_vals_by_keys(read, tuple(pairs))
        pool.operate_read_op(read, "object")
        assert dict(found) == pairs
    pool.set_xattr("object", "large", value)
    assert pool.get_xattr("object", "large") == value


with Rig(osds=3) as rig:
    check_repair_of_the_other_replica()
    check_outdated_replica()
    check_last_copy()
