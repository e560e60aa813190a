"""A temporary cluster for Ceph's test programs, and the unpacked releases that have those programs."""

import contextlib
import os
import select
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

TARGET = Path(os.environ.get("CARGO_TARGET_DIR", Path(__file__).resolve().parents[2] / "target"))
KERMES = os.path.abspath(os.environ.get("KERMES", TARGET / "debug/kermes"))
PORT = int(os.environ.get("PORT", "7500"))
RELEASES = (18, 20)


def release_directory(release):
    directory = Path(os.environ.get(f"CEPH_{release}", TARGET / f"tools/ceph-{release}")).absolute()
    if not (directory / "bin").is_dir():
        sys.exit(f"{directory} has no Ceph {release}; `cargo xtask test --install-deps --long` unpacks it")
    return directory


class Cluster:
    """A development cluster in `directory`. Ceph's daemons, such as those of `--fs`, come from `release`."""

    def __init__(self, directory, release, port, options):
        self.directory = directory
        self.conf = directory / "ceph.conf"
        self.up_command = [KERMES, "dev", "up", "--dir", directory, "--port", str(port), "--cpu-latency", "off"]
        self.up_command += options
        self.environment = os.environ | {"CEPH_CONF": str(self.conf), "LC_ALL": "C"}
        self.environment["PATH"] = f"{release_directory(release)}/bin:{os.environ['PATH']}"

    def start(self):
        """Starts the daemons that are not running. The returned process ends when all PGs are clean."""
        return subprocess.Popen(self.up_command, env=self.environment, stdout=subprocess.DEVNULL)

    def kill(self, name):
        """Kills a daemon, and waits until its process has ended."""
        process = os.pidfd_open(int((self.directory / f"pids/{name}.pid").read_text()))
        signal.pidfd_send_signal(process, signal.SIGKILL)
        select.select([process], [], [])
        os.close(process)

    def stopped_daemons(self):
        """Returns the name and the end of the log of each monitor and OSD that is not running."""
        stopped = []
        for path in sorted(self.directory.glob("pids/[mo][os][nd].*.pid")):
            try:
                state = Path(f"/proc/{int(path.read_text())}/stat").read_text().rpartition(") ")[2][0]
            except (FileNotFoundError, ProcessLookupError):
                state = "Z"
            if state == "Z":
                log = (self.directory / f"log/{path.stem}.log").read_text(errors="replace")
                stopped.append(f"{path.stem} has stopped:\n{log[-2000:]}")
        return stopped


@contextlib.contextmanager
def cluster(release, port, options):
    with tempfile.TemporaryDirectory() as parent:
        os.chmod(parent, 0o755)
        started = Cluster(Path(parent) / "c", release, port, options)
        try:
            if started.start().wait() != 0:
                raise RuntimeError("kermes dev up failed")
            yield started
        finally:
            down = [KERMES, "dev", "down", "--dir", started.directory]
            subprocess.run(down, check=False, stdout=subprocess.DEVNULL)
