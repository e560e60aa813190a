"""ceph-csi's drivers in a container, tested with csi-sanity and with the life of volumes that have data and clones.

The drivers do not look for Kubernetes, as the container's environment names none.
"""

import contextlib
import json
import os
import re
import uuid

import cephfs
import rados
import rbd
from harness import ceph, run, skip, until

import _grpc
from _container import Container

CONTROLLER_CALLS = (
    "CreateVolume",
    "DeleteVolume",
    "ControllerExpandVolume",
    "ControllerValidateVolumeCapabilities",
    "CreateSnapshot",
    "DeleteSnapshot",
)
NODE_CALLS = ("NodeStageVolume", "NodePublishVolume")
ABORTED = 10
SIZE = 1 << 30
DATA = os.urandom(5 << 20)
# The cases of csi-sanity 5.4 that ceph-csi 3.12 fails on Ceph too. First, those with IDs that are not of its format.
FAIL_EVERYWHERE = (
    "when an invalid (snapshot|volume) id is used",
    "when the volume source snapshot is not found",
    "when the requested volume does not exist",
    "NodeGetVolumeStats should fail when volume (is not found|does not exist)",
    # It returns another status code than the specified one, or none.
    "GetVolumeGroupSnapshot",
    "create a snapshot with already existing name and different source",
)


class Drivers:
    """Both drivers. RBD has only its controller, as its node service needs the kernel's rbd or nbd module."""

    def __init__(self, monitors, namespace="", group="csi"):
        self.container = container = Container()
        container.install("cephcsi", "csi-sanity")
        if not container.path("/dev/fuse").exists():
            skip("there is no /dev/fuse")
        self.fsid, self.namespace, self.group = ceph("fsid")["fsid"], namespace, group
        places = {"rbd": {"radosNamespace": namespace}, "cephFS": {"subvolumeGroup": group}}
        cluster = {"clusterID": self.fsid, "monitors": monitors, **places}
        container.write("/etc/ceph-csi-config/config.json", json.dumps([cluster]))
        # ceph-csi passes an option of libfuse 2, and Debian builds ceph-fuse with libfuse 3.
        container.write("/opt/ceph-fuse", '#!/bin/bash\nexec /usr/bin/ceph-fuse "${@/#nonempty/rw}"\n')
        container.path("/opt/ceph-fuse").chmod(0o755)
        container.run("mkdir -p /tmp/csi/keys /csi/mountinfo")
        for driver, services in ("rbd", "--controllerserver"), ("cephfs", "--controllerserver --nodeserver"):
            sockets = f"--endpoint unix:///run/{driver} --csi-addons-endpoint unix:///run/{driver}-addons"
            names = f"--type {driver} --drivername {driver}.csi.ceph.com --nodeid node"
            container.start(f"cephcsi {names} {services} {sockets} --setmetadata", f"/run/{driver}")


class StorageClass:
    """A driver with the parameters and the users of a StorageClass. A user is a pair of a name and a key."""

    def __init__(self, drivers, provisioner, node=None, **parameters):
        self.drivers, self.container = drivers, drivers.container
        self.cluster = {"clusterID": drivers.fsid}
        self.parameters = self.cluster | parameters
        self.secret, self.node_secret = (
            dict(zip(self.SECRET_FIELDS, user, strict=True)) for user in (provisioner, node or provisioner)
        )

    def run_sanity(self):
        secrets = dict.fromkeys(CONTROLLER_CALLS, self.secret) | dict.fromkeys(NODE_CALLS, self.node_secret)
        # JSON is valid YAML.
        self.container.write("/tmp/secrets", json.dumps({f"{call}Secret": s for call, s in secrets.items()}))
        self.container.write("/tmp/parameters", json.dumps(self.parameters))
        self.container.write("/tmp/snapshots", json.dumps(self.cluster))
        # csi-sanity unpublishes every volume before it deletes it, for which any node service will do.
        done = self.container.attempt(
            f"csi-sanity --csi.controllerendpoint unix:///run/{self.DRIVER} --csi.endpoint unix:///run/cephfs"
            " --csi.secrets /tmp/secrets --csi.testvolumeparameters /tmp/parameters"
            f" --csi.testsnapshotparameters /tmp/snapshots --csi.testvolumesize {SIZE}"
            f" --ginkgo.no-color --ginkgo.skip '{'|'.join(FAIL_EVERYWHERE + self.SKIPPED)}'"
        )
        assert done.returncode == 0, done.stdout + done.stderr
        passed = int(re.search(r"(\d+) Passed", done.stdout)[1])
        assert passed >= self.CASES, done.stdout
        print(f"{self.DRIVER}: {passed} cases of csi-sanity passed", flush=True)

    def call(self, method, *message, socket=""):
        """Repeats a call while its work is in progress, as Kubernetes does. Returns the encoded reply."""

        def attempt():
            try:
                return [_grpc.call(self.container.path(f"/run/{self.DRIVER}{socket}"), method, message)]
            except _grpc.CallError as error:
                if error.code != ABORTED and "in progress" not in str(error):
                    raise
                return None

        return until(f"{method} has ended", attempt)[0]

    def create_volume(self, *source):
        """Returns the new volume's ID and context."""
        mounted_by_one_writer = [(2, []), (3, [(1, 1)])]
        request = (1, str(uuid.uuid4())), (2, [(1, SIZE)]), (3, mounted_by_one_writer), (4, self.parameters)
        reply = self.call("csi.v1.Controller/CreateVolume", *request, (5, self.secret), *source)
        (volume,) = _grpc.fields(reply, 1)
        pairs = [[b"".join(_grpc.fields(pair, n)).decode() for n in (1, 2)] for pair in _grpc.fields(volume, 3)]
        return _grpc.fields(volume, 2)[0].decode(), dict(pairs)

    def delete(self, kind, identifier):
        self.call(f"csi.v1.Controller/Delete{kind}", (1, identifier), (2, self.secret))

    def check_clones(self, depth):
        """Restores a snapshot of a deleted volume, and clones the result `depth` times. Sources are deleted first."""
        volume, context = self.create_volume()
        self.write(context)
        request = (1, volume), (2, str(uuid.uuid4())), (3, self.secret), (4, self.cluster)
        (snapshot,) = _grpc.fields(self.call("csi.v1.Controller/CreateSnapshot", *request), 1)
        snapshot = _grpc.fields(snapshot, 2)[0].decode()
        self.delete("Volume", volume)
        chain = [self.create_volume((6, [(1, [(1, snapshot)])]))]
        for _ in range(depth):
            chain.append(self.create_volume((6, [(2, [(1, chain[-1][0])])])))
        self.settle()
        self.delete("Snapshot", snapshot)
        for volume, context in chain:
            assert self.read(context) == DATA
            self.delete("Volume", volume)
        until("all space is freed", self.is_empty, seconds=900)
        print(f"{self.DRIVER}: a snapshot and {depth} clones have the data, and are deleted", flush=True)

    def fence(self, verb):
        """Sends CSI-Addons' `Fence` or `Unfence` for a network. Returns whether that is blocklisted afterwards."""
        request = (1, self.cluster), (2, self.secret), (3, [(1, "192.0.2.1/32")])
        self.call(f"fence.FenceController/{verb}ClusterNetwork", *request, socket="-addons")
        return "192.0.2.1:" in run("ceph", "osd", "blocklist", "ls")

    def settle(self):
        pass


class Rbd(StorageClass):
    DRIVER, SECRET_FIELDS, CASES = "rbd", ("userID", "userKey"), 23
    SKIPPED = (
        "Node Service",
        "when the volume source volume is not found",
        # The plugin's capabilities are taken from the CephFS driver.
        "GroupController",
        # ceph-csi 3.12 leaves the source volume out of its reply to CreateSnapshot.
        "create a snapshot with already existing name and same source",
        "snapshot with maximum-length name",
        "DeleteSnapshot.*should return appropriate values",
        "from an existing source snapshot",
    )

    @contextlib.contextmanager
    def pool(self, name):
        with rados.Rados(conffile="") as cluster, cluster.open_ioctx(name) as io:
            io.set_namespace(self.drivers.namespace)
            yield io

    def write(self, context):
        with self.pool(context["pool"]) as io, rbd.Image(io, context["imageName"]) as image:
            image.write(DATA, 0)

    def read(self, context):
        with self.pool(context["pool"]) as io, rbd.Image(io, context["imageName"], read_only=True) as image:
            return image.read(0, len(DATA))

    def settle(self):
        """Waits for the flattens, as ceph-csi does not delete an image that is open."""
        until("nothing is flattened", lambda: "Flattening" not in str(ceph("rbd", "task", "list")))

    def is_empty(self):
        for name in self.parameters["pool"], self.parameters.get("dataPool", self.parameters["pool"]):
            with self.pool(name) as io:
                if any(o.key.startswith(("rbd_header", "rbd_data")) for o in io.list_objects()):
                    return False
        return not ceph("rbd", "task", "list")


class CephFs(StorageClass):
    DRIVER, SECRET_FIELDS, CASES = "cephfs", ("adminID", "adminKey"), 40
    SKIPPED = (
        # A clone is copied in the background, and csi-sanity does not repeat the call.
        "from an existing source (snapshot|volume)",
        # The driver does not check these arguments.
        "CreateSnapshot.*should fail when no (name|source volume id) is provided",
        "(DeleteVolume|ValidateVolumeCapabilities) should fail when no volume",
        "already existing name and different capacity",
    )

    @contextlib.contextmanager
    def file(self, context, mode):
        with cephfs.LibCephFS(conffile="") as fs:
            file = fs.open(f"{context['subvolumePath']}/file", mode, 0o644)
            yield fs, file
            fs.close(file)

    def write(self, context):
        with self.file(context, "w") as (fs, file):
            fs.write(file, DATA, 0)

    def read(self, context):
        with self.file(context, "r") as (fs, file):
            return fs.read(file, 0, len(DATA) + 1)

    def is_empty(self):
        name = self.parameters["fsName"]
        is_deleting = ceph("fs", "volume", "info", name)["pending_subvolume_deletions"]
        return not is_deleting and not ceph("fs", "subvolume", "ls", name, self.drivers.group)
