#!/usr/bin/python3
"""`ceph osd qos` and `ceph osd top`, with librbd and librados as tenants."""

import subprocess
import time

import rados
import rbd
from harness import KERMES, ceph, run, until


def refusal(*words):
    result = subprocess.run(["ceph", "osd", "qos", "set", *words], capture_output=True, text=True, check=False)
    assert result.returncode != 0, words
    return result.stderr


def rules():
    return {rule["spec"]: rule for rule in ceph("osd", "qos", "ls")}


def wrong_values_are_refused():
    for setting in ["iops=0", "iops=-1", "iops=many", "iops=", "iops"]:
        assert "from 1 to 1000000000" in refusal("pool", "rbd", setting)
    assert "from 1 to 10000" in refusal("pool", "rbd", "iops=5", "weight=10001")
    assert "from 4096" in refusal("pool", "rbd", "bps=0")
    assert "from 10us to 10000ms" in refusal("pool", "rbd", "latency=2")
    assert "does not set" in refusal("pool", "rbd", "speed=1")
    assert "unrecognized pool" in refusal("image", "none/disk", "iops=1")
    assert "is not pool" in refusal("image", "rbd", "iops=1")
    assert rules() == {}


def a_limit_holds_and_stays_with_its_image(pool):
    rbd.RBD().create(pool, "disk", 64 << 20)
    ceph("osd", "qos", "set", "image", "rbd/disk", "iops=20", "bps=1M")
    until("the rule is in force", lambda: rules()["rbd/disk"]["in_force"])
    rbd.RBD().rename(pool, "disk", "renamed")
    with rbd.Image(pool, "renamed") as image:

        def write_and_look():
            began = time.monotonic()
            for number in range(100):
                image.write(b"x" * 4096, number % 16 << 22)
            # The burst and the stocks of the cores are less than two seconds of the limit.
            assert 100 <= 20 * (time.monotonic() - began + 2)
            return [row for row in ceph("osd", "top") if row["image"] == "renamed" and row["limit_wait_us"]]

        until("`osd top` shows the wait", write_and_look)
    assert until("the rule has the new name", lambda: rules().get("rbd/renamed"))["bps"] == 1 << 20
    ceph("osd", "qos", "set", "image", "rbd/renamed", "iops=none", "bps=none")
    assert rules() == {}


def copy_ups_do_not_wait_for_the_limit_of_their_source(pool):
    """Fetches that waited were repeated faster than they were served, so the flatten never ended."""
    data = b"x" * (512 << 10)
    rbd.RBD().create(pool, "template", len(data), order=12)
    with rbd.Image(pool, "template") as image:
        image.write(data, 0)
        image.create_snap("s")
        image.protect_snap("s")
    rbd.RBD().clone(pool, "template", "s", pool, "clone")
    ceph("osd", "qos", "set", "image", "rbd/template", "iops=1")
    until("the rule is in force", lambda: rules()["rbd/template"]["in_force"])
    subprocess.run([KERMES, "rbd", "--no-progress", "flatten", "clone"], check=True, timeout=60)
    ceph("osd", "qos", "rm", "image", "rbd/template")
    with rbd.Image(pool, "clone") as image:
        assert image.read(0, len(data)) == data


def a_missed_target_is_reported(pool):
    ceph("osd", "qos", "set", "image", "rbd/renamed", "latency=10us")
    assert rules()["rbd/renamed"]["latency_us"] == 10
    with rbd.Image(pool, "renamed") as image:

        def write_and_look():
            for _ in range(20):
                image.write(b"x" * 4096, 0)
            is_missed = any(row["is_target_missed"] for row in ceph("osd", "top"))
            return is_missed and "rbd/renamed: " in run("ceph", "health", "detail")

        until("`osd top` and the health show the target as missed", write_and_look)
    ceph("osd", "qos", "rm", "image", "rbd/renamed")


def waiting_writes_of_a_fenced_client_are_not_applied(pool, client):
    ceph("osd", "qos", "set", "namespace", "rbd/slow-one", "iops=1")
    pool.set_namespace("slow-one")
    writes = [pool.aio_append("log", b"x") for _ in range(500)]
    writes[0].wait_for_complete()
    # A lock passes them.
    pool.lock_exclusive("other", "lock", "cookie")
    run("ceph", "osd", "blocklist", "add", client.get_addrs())
    ceph("osd", "qos", "rm", "namespace", "rbd/slow-one")
    for write in writes:
        write.wait_for_complete()
    applied = sum(write.get_return_value() == 0 for write in writes)
    assert applied < 400, applied
    assert f"size {applied}" in run("rados", "-p", "rbd", "-N", "slow-one", "stat", "log")


wrong_values_are_refused()
KEY = ceph("auth", "get-or-create", "client.tenant", "mon", "profile rbd", "osd", "profile rbd pool=rbd")[0]["key"]
OPTIONS = {"key": KEY, "rbd_cache": "false"}
with rados.Rados(conffile="", name="client.tenant", conf=OPTIONS) as tenant, tenant.open_ioctx("rbd") as ioctx:
    a_limit_holds_and_stays_with_its_image(ioctx)
    copy_ups_do_not_wait_for_the_limit_of_their_source(ioctx)
    a_missed_target_is_reported(ioctx)
    waiting_writes_of_a_fenced_client_are_not_applied(ioctx, tenant)
