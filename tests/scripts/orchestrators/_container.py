"""A container of an unpacked release of Ceph, in which an orchestrator has only its own keys.

The orchestrators read and write fixed paths, so each gets its own root file system. What it writes is kept in memory.
Its processes and mounts end with the script. It shares the host's network.
"""

import atexit
import os
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path

from harness import Cluster, ceph, run, skip, until

# The container's first process. It lives until its standard input is closed.
INIT = """
mount -t tmpfs tmpfs "$1"; cd "$1"; mkdir upper work root
mount -t overlay -o "lowerdir=$2,upperdir=upper,workdir=work" overlay root; cd root
mkdir -p dev/shm host opt proc root run tmp var/tmp
for device in null zero random urandom fuse; do
    if [ -e /dev/$device ]; then touch dev/$device; mount --bind /dev/$device dev/$device; fi
done
mount -t proc proc proc; ln -s /proc/self/fd dev/fd; ln -s /proc/mounts etc/mtab; rm -r var/run; ln -s /run var/run
cp /etc/passwd /etc/group /etc/hosts etc
pivot_root . host; umount --lazy /host
echo ready; read -r _
"""
ENVIRONMENT = {"PATH": "/opt:/usr/bin:/usr/sbin", "HOME": "/root", "LC_ALL": "C"}


def unpacked(release):
    """Returns the directory of a release of Ceph. Skips the script unless that has the orchestrators."""
    directory = os.environ.get(f"CEPH_{release}")
    if not directory or not Path(directory, "bin/virsh").exists():
        skip(f"$CEPH_{release} names no directory made by `tests/scripts/ceph/unpack SUITE DIR orchestrators`")
    return Path(directory)


def dev_up(directory, *options):
    """Starts or extends a development cluster, with the daemons of Ceph 20."""
    environment = os.environ | {"PATH": f"{unpacked(20)}/bin:{os.environ['PATH']}", "LC_ALL": "C"}
    Cluster(directory, environment=environment).up(*options)


def create_pools(*names):
    for name in names:
        ceph("osd", "pool", "create", name, 4)
        run("rbd", "pool", "init", name)


def create_key(name, **caps):
    words = [word for pair in caps.items() for word in pair]
    return ceph("auth", "get-or-create-key", f"client.{name}", *words)["key"]


def monitors(protocol):
    """Returns each monitor's HOST:PORT for the protocol `v1` or `v2`."""
    addresses = [address for mon in ceph("mon", "dump")["mons"] for address in mon["public_addrs"]["addrvec"]]
    return [address["addr"] for address in addresses if address["type"] == protocol]


class Container:
    def __init__(self, release=20):
        unshare = ["unshare", "--mount", "--pid", "--fork", "--kill-child"]
        command = [*unshare, "bash", "-ec", INIT, "init", tempfile.mkdtemp(), unpacked(release) / "root"]
        self.init = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.daemons = []
        atexit.register(self.stop)
        assert self.init.stdout.readline() == b"ready\n"

    def stop(self):
        self.init.communicate()
        for daemon in self.daemons:
            daemon.wait()

    def path(self, path):
        """Returns the host's name for a path in the container."""
        return Path(f"/proc/{self.init.pid}/root{path}")

    def write(self, path, text):
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(text)

    def install(self, *programs):
        """Copies programs from $PATH into /opt. Skips the script if one is missing."""
        for program in programs:
            source = shutil.which(program) or skip(f"{program} is not on $PATH; docs/testing.md has its source")
            shutil.copy(source, self.path("/opt"))

    def configure(self, **keys):
        """Writes /etc/ceph as on a client host, with a keyring for each user."""
        self.write("/etc/ceph/ceph.conf", run("ceph", "config", "generate-minimal-conf"))
        for user, key in keys.items():
            self.write(f"/etc/ceph/ceph.client.{user}.keyring", f"[client.{user}]\nkey = {key}\n")

    def command(self, line):
        namespaces = f"/proc/{self.init.pid}/ns"
        return ["nsenter", f"--mount={namespaces}/mnt", f"--pid={namespaces}/pid_for_children", *shlex.split(line)]

    def run(self, line):
        """Runs a command that must succeed, and returns its output."""
        return run(*self.command(line), env=ENVIRONMENT)

    def attempt(self, line):
        """Runs a command that may fail, and returns the completed process."""
        return subprocess.run(self.command(line), env=ENVIRONMENT, capture_output=True, text=True, check=False)

    def start(self, line, socket):
        """Starts a daemon, and waits for its socket. Its log goes to the script's output."""
        daemon = subprocess.Popen(self.command(line), env=ENVIRONMENT)
        self.daemons.append(daemon)
        until(f"{socket} exists", lambda: self.path(socket).exists() or daemon.poll() is not None)
        assert daemon.poll() is None, f"{line}: exit code {daemon.returncode}"
