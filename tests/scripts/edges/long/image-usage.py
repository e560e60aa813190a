"""`kermes rbd du` accounts for a whole pool at a cost that follows its data, and the metrics count every request."""

import json
import os
import subprocess
import sys
import urllib.request
from pathlib import Path

import rbd
from harness import Cluster, ceph, run, until

sys.path.append(str(Path(__file__).parent.parent / "images"))
from _clients import command, connect, kermes

PORT = int(os.environ["PORT"])
OBJECT = 4 << 20
RBD = rbd.RBD()


def write(io, name, *objects):
    with rbd.Image(io, name) as image:
        for index in objects:
            image.write(b"x" * 4096, index * OBJECT)


def create(io, name, *objects, size=1 << 30, **options):
    RBD.create(io, name, size, **options)
    write(io, name, *objects)


def du(*words):
    return json.loads(kermes("du", "--format=json", *words))


def cephs_du(*words):
    return json.loads(run("rbd", "du", "--format=json", *words))


def requests():
    return sum(json.loads(client.osd_command(osd, '{"prefix": "perf dump"}', b"")[1])["osd"]["op"] for osd in range(2))


def metrics():
    with urllib.request.urlopen(f"http://127.0.0.1:{PORT + 90}/metrics") as reply:
        return dict(line.rsplit(" ", 1) for line in reply.read().decode().splitlines() if "_rbd_" in line and line[0] != "#")


def the_cost_follows_the_data():
    costs = []
    for size in 256 << 30, 2560 << 30:
        create(io, "thin", 7, 8, size=size, features=rbd.RBD_FEATURE_LAYERING)
        with rbd.Image(io, "thin") as image:
            io.trunc(f"{image.block_name_prefix()}.{8:016x}", 0)
        before = requests()
        assert du("thin")["images"][0]["used_size"] == OBJECT
        costs.append(requests() - before)
        with rbd.Image(io, "thin") as image:
            image.discard(7 * OBJECT, 2 * OBJECT)
            # Ceph's removal would ask for every object.
            io.execute("rbd_header." + image.id(), "rbd", "set_size", bytes(8))
        RBD.remove(io, "thin")
    assert costs[0] == costs[1] < 20, costs


def objects_that_only_a_snapshot_has_are_found():
    create(io, "mapless", 1, 2, 200, features=rbd.RBD_FEATURE_LAYERING)
    with rbd.Image(io, "mapless") as image:
        image.create_snap("s")
        image.discard(OBJECT, OBJECT)
    write(io, "mapless", 2)
    assert [row["used_size"] for row in du("mapless")["images"]] == [3 * OBJECT, OBJECT]
    assert du("--exact", "mapless") == cephs_du("--exact", "mapless")


def everything_is_counted_and_cephs_fields_stay():
    create(tenant, "disk", 0, 1, features=rbd.RBD_FEATURE_LAYERING)
    create(tenant, "gone", 0)
    RBD.trash_move(tenant, "gone")
    create(io, "member", 0, 1)
    RBD.group_create(io, "group")
    group = rbd.Group(io, "group")
    group.add_image(io, "member")
    group.create_snap("g")
    write(io, "member", 1, 2)
    report, theirs = du(), cephs_du()
    assert {key: report[key] for key in theirs} == theirs
    others = [(row["namespace"], row["name"], row["trash"], row.get("snapshot_kind"), row["used_size"]) for row in report["others"]]
    assert others == [("", "member", False, "group", OBJECT), ("t", "disk", False, None, 2 * OBJECT), ("t", "gone", True, None, OBJECT)], others
    assert report["overall_used_size"] == du("--sums")["total_used_size"] == 11 * OBJECT
    assert du("--namespace=t")["overall_used_size"] == 3 * OBJECT
    assert kermes("du").decode().split()[-5:] == ["<TOTAL>", "4", "GiB", "44", "MiB"]

    create(io, "old", 0, 1)
    RBD.migration_prepare(io, "old", io, "new")
    write(io, "new", 5)
    used = {row["name"]: row["used_size"] for row in du("--sums")["namespaces"][0]["images"]}
    assert (used["old"], used["new"]) == (2 * OBJECT, OBJECT), used
    assert du("new")["images"][0]["used_size"] == OBJECT


def a_confined_key_gets_its_part_and_a_warning():
    key = ceph("auth", "get-or-create-key", "client.one", "mon", "profile rbd", "osd", "profile rbd pool=rbd namespace=''")["key"]
    environment = os.environ | {"CEPH_ARGS": f"--key={key}"}
    done = subprocess.run(command("--id=one", "du", "--format=json"), env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0 and "the namespace t is not counted" in done.stderr, done.stderr
    assert json.loads(done.stdout)["complete"] is False


def every_request_is_in_the_metrics():
    assert not metrics()
    ceph("config", "set", "mgr", "mgr/prometheus/rbd_stats_pools", "rbd")
    for osd in range(2):
        until("the OSDs count", lambda osd=osd: ceph("tell", f"osd.{osd}", "config", "get", "kermes_counted_pools")["kermes_counted_pools"])
    kermes("du", "--exact", "rbd/t/disk")
    with rbd.Image(tenant, "disk") as image:
        for index in range(50):
            image.write(b"x" * 512, index % 2 * OBJECT)
            image.read(0, 1024)
    labels = '{pool="rbd",namespace="t",image="disk"}'
    wanted = {
        "ceph_rbd_write_ops" + labels: 50,
        "ceph_rbd_write_bytes" + labels: 50 * 512,
        "ceph_rbd_read_ops" + labels: 50,
        "ceph_rbd_read_bytes" + labels: 50 * 1024,
        "kermes_rbd_read_latency_seconds_count" + labels: 50,
        "kermes_rbd_image_used_bytes" + labels: 2 * OBJECT,
        'kermes_rbd_namespace_used_bytes{pool="rbd",namespace="t"}': 3 * OBJECT,
        'kermes_rbd_namespace_provisioned_bytes{pool="rbd",namespace="t"}': 2 << 30,
        'ceph_rbd_write_ops{pool="rbd",namespace="",image="member"}': 0,
    }
    until("the metrics are complete", lambda: {(name, str(value)) for name, value in wanted.items()} <= metrics().items(), 60)

    write(tenant, "disk", *range(20))
    cluster.stop("osd.0")
    cluster.stop("osd.1")
    until("OSDs that stop send their last counts", lambda: metrics()["ceph_rbd_write_ops" + labels] == "70", 60)


with Cluster("usage", "--osds", 2, "--cores-per-osd", 2, "--pool", "rbd:1:4", "--port", PORT, "--web-port", PORT + 90) as cluster:
    os.environ["CEPH_CONF"] = cluster.conf
    client = connect()
    io, tenant = client.open_ioctx("rbd"), client.open_ioctx("rbd")
    RBD.namespace_create(io, "t")
    tenant.set_namespace("t")
    the_cost_follows_the_data()
    objects_that_only_a_snapshot_has_are_found()
    everything_is_counted_and_cephs_fields_stay()
    a_confined_key_gets_its_part_and_a_warning()
    every_request_is_in_the_metrics()
