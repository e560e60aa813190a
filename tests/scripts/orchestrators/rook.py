"""Rook's script that exports an external cluster, and then ceph-csi with the keys that it has created."""

import json
import os
import urllib.request

from harness import ceph, run

from _container import Container, dev_up
from _csi import CephFs, Drivers, Rbd

SCRIPT = "create-external-cluster-resources.py"
PORT = int(os.environ["PORT"])


def export(options):
    """Returns the data of the Kubernetes resources that the script prints, by name."""
    output = container.run(f"python3 /opt/{SCRIPT} --rbd-data-pool-name rbd {options}")
    return {resource["name"]: resource["data"] for resource in json.loads(output)}


def user(resources, name):
    return resources[name]["userID"], resources[name]["userKey"]


def the_operator_can_watch(resources):
    """Sends what Rook's operator asks of an external cluster. The operator itself needs Kubernetes."""
    name, key = user(resources, "rook-ceph-operator-creds")
    address = resources["rook-ceph-mon-endpoints"]["data"].split("=")[1]
    for command in "status", "quorum_status", "version", "versions", "mgr dump":
        assert json.loads(container.run(f"ceph -c /dev/null -m {address} -n {name} --key {key} {command} -f json"))


def everything_is_exported():
    resources = export(f"--cephfs-filesystem-name cephfs --rgw-endpoint {gateway}")
    assert resources["rook-ceph-mon"]["fsid"] == ceph("fsid")["fsid"]
    assert resources["cephfs"]["pool"] == "cephfs.cephfs.data"
    assert resources["ceph-rgw"]["endpoint"] == gateway
    metrics = "http://{MonitoringEndpoint}:{MonitoringPort}/metrics".format(**resources["monitoring-endpoint"])
    with urllib.request.urlopen(metrics) as reply:
        assert b"ceph_health_status" in reply.read()
    the_operator_can_watch(resources)
    assert export(f"--cephfs-filesystem-name cephfs --rgw-endpoint {gateway}") == resources


def keys_are_upgraded_and_rotated():
    caps = ceph("auth", "get", "client.csi-rbd-node")[0]["caps"]
    ceph("auth", "caps", "client.csi-rbd-node", "mon", "profile rbd")
    container.run(f"python3 /opt/{SCRIPT} --upgrade")
    assert ceph("auth", "get", "client.csi-rbd-node")[0]["caps"] == caps
    metrics = f"--monitoring-endpoint 127.0.0.1,127.0.0.2 --monitoring-endpoint-port {PORT + 90}"
    resources = export(f"--cephx-key-rotate rotate --cephx-key-type aes256k --v2-port-enable {metrics}")
    assert resources["monitoring-endpoint"]["MonitoringEndpoint"] == "127.0.0.1,127.0.0.2"
    assert user(resources, "rook-csi-rbd-node")[0] == "csi-rbd-node.1"
    the_operator_can_watch(resources)


def drivers_for(resources, *places):
    return Drivers([resources["rook-ceph-mon-endpoints"]["data"].split("=")[1]], *places)


def volumes_have_their_data_in_an_erasure_coded_pool():
    ceph("osd", "erasure-code-profile", "set", "small", "k=2", "m=1", "crush-failure-domain=osd")
    ceph("osd", "pool", "create", "data", 4, "erasure", "small")
    ceph("osd", "pool", "set", "data", "allow_ec_overwrites", "true")
    resources = export("--rbd-data-pool-name data --rbd-metadata-ec-pool-name rbd")
    pools = {name: resources["ceph-rbd"][name] for name in ("pool", "dataPool")}
    assert pools == {"pool": "rbd", "dataPool": "data"}
    images = Rbd(drivers_for(resources), user(resources, "rook-csi-rbd-provisioner"), **pools)
    images.check_clones(depth=1)


def a_tenant_provisions_volumes():
    run("rbd", "namespace", "create", "rbd/tenant")
    places = "--rados-namespace tenant --cephfs-filesystem-name cephfs --subvolume-group tenant"
    resources = export(f"--restricted-auth-permission true --k8s-cluster-name k {places}")
    drivers = drivers_for(resources, "tenant", "tenant")
    features = "layering,fast-diff,object-map,deep-flatten,exclusive-lock"
    images = Rbd(drivers, user(resources, "rook-csi-rbd-provisioner-k-rbd-tenant"), pool="rbd", imageFeatures=features)
    users = [user(resources, f"rook-csi-cephfs-{role}-k-cephfs") for role in ("provisioner", "node")]
    shares = CephFs(drivers, *users, fsName="cephfs", pool=resources["cephfs"]["pool"], mounter="fuse")
    for storage_class in images, shares:
        storage_class.run_sanity()
        storage_class.check_clones(depth=3)
    assert images.fence("Fence") and not images.fence("Unfence")
    # The CephFS driver of ceph-csi 3.12 adds single addresses and removes only ranges, so it cannot lift its fence.
    assert shares.fence("Fence")


container = Container()
container.install(SCRIPT)
ports = ["--port", PORT, "--s3", PORT + 80, "--web-port", PORT + 90]
dev_up("rook", "--mons", 3, "--pool", "rbd:3:8", "--fs", *ports)
os.environ["CEPH_CONF"] = os.path.abspath("rook/ceph.conf")
gateway = f"127.0.0.1:{PORT + 80}"
container.configure(admin=ceph("auth", "get-key", "client.admin")["key"])
everything_is_exported()
keys_are_upgraded_and_rotated()
volumes_have_their_data_in_an_erasure_coded_pool()
a_tenant_provisions_volumes()
