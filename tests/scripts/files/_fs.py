"""A cluster with a file system for one test, its daemons, and libcephfs clients."""

import contextlib
import json
import os
import subprocess
import sys

import cephfs
from harness import KERMES, Cluster, until


class FileSystem(Cluster):
    """The cluster in `directory`, which is created with `options`, or by default the script's, with a file system."""

    def __init__(self, directory=None, *options):
        super().__init__(directory)
        self.up("--fs", *options)

    def set(self, name, value):
        self.command("fs set", fs_name="cephfs", var=name, val=value)

    def map(self):
        return self.command("fs get", fs_name="cephfs")["mdsmap"]

    def ranks(self, state):
        """The daemons of the file system that are in this state, by rank."""
        return {daemon["rank"]: daemon for daemon in self.map()["info"].values() if daemon["state"] == f"up:{state}"}

    def tell(self, rank, prefix):
        """Runs a command on the admin socket of the active daemon of a rank."""
        name = self.ranks("active")[rank]["name"]
        output = subprocess.check_output([KERMES, "daemon", f"{self.directory}/ceph-mds.{name}.asok", *prefix.split()])
        return json.loads(output)

    def pool(self, name):
        return next(pool["stats"] for pool in self.command("df")["pools"] if pool["name"] == name)

    def authorize(self, user, *caps, fs="cephfs"):
        """Creates a client's key with `fs authorize`, and returns the options with which it mounts."""
        key = self.command("fs authorize", filesystem=fs, entity=f"client.{user}", caps=caps)[0]["key"]
        return {"auth_id": user, "conf": {"key": key}}

    @contextlib.contextmanager
    def mount(self, root="/", fs=None, **options):
        client = cephfs.LibCephFS(conffile=self.conf, **options)
        try:
            client.mount(root.encode(), fs)
            yield client
        finally:
            client.shutdown()

    @contextlib.contextmanager
    def fuse(self, directory, user, key):
        """Mounts the file system at `directory` with ceph-fuse."""
        os.makedirs(directory, exist_ok=True)
        options = ["-c", self.conf, "--id", user, "--key", key, "--run-dir", self.directory]
        process = subprocess.Popen(["ceph-fuse", "-f", *options, directory])
        try:
            until("it is mounted", lambda: os.path.ismount(directory) or process.poll() is not None)
            assert process.poll() is None
            yield
            subprocess.run(["umount", directory], check=True)
            process.wait()
        finally:
            if process.poll() is None:
                process.kill()
                subprocess.run(["umount", "--lazy", directory], check=False)


def need_fuse():
    if not os.access("/dev/fuse", os.R_OK | os.W_OK):
        print("/dev/fuse cannot be opened")
        sys.exit(77)


def write(fs, path, data):
    file = fs.open(path, "w", 0o644)
    try:
        fs.write(file, data, 0)
        fs.fsync(file, 0)
    finally:
        fs.close(file)


def read(fs, path):
    file = fs.open(path, "r")
    try:
        return fs.read(file, 0, fs.fstat(file).st_size + 1)
    finally:
        fs.close(file)


def listdir(fs, path):
    with fs.opendir(path) as directory:
        names = [entry.d_name.decode() for entry in iter(lambda: fs.readdir(directory), None)]
    return sorted(set(names) - {".", ".."})


def fails(error, action):
    """Whether `action` raises `error`."""
    try:
        action()
    except error:
        return True
    return False
