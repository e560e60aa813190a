"""A temporary cluster for Ceph's test programs, and the unpacked releases that have those programs."""

import contextlib
import os
import sys
import tempfile
from pathlib import Path

TARGET = Path(os.environ.get("CARGO_TARGET_DIR", Path(__file__).resolve().parents[3] / "target"))
# The scripts of this directory are also run by hand, without the environment of `cargo xtask scripts`.
os.environ["KERMES"] = os.path.abspath(os.environ.get("KERMES", TARGET / "debug/kermes"))
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "harness"))
from harness import Cluster

PORT = int(os.environ.get("PORT", "7500"))
RELEASES = (18, 20)


def release_directory(release):
    directory = Path(os.environ.get(f"CEPH_{release}", TARGET / f"tools/ceph-{release}")).absolute()
    if not (directory / "bin").is_dir():
        sys.exit(f"{directory} has no Ceph {release}; `cargo xtask test --install-deps --long` unpacks it")
    return directory


@contextlib.contextmanager
def cluster(release, port, options):
    """Runs a new cluster. Ceph's daemons, such as those of `--fs`, come from `release`."""
    with tempfile.TemporaryDirectory() as parent:
        os.chmod(parent, 0o755)
        environment = os.environ | {"CEPH_CONF": f"{parent}/c/ceph.conf", "LC_ALL": "C"}
        environment["PATH"] = f"{release_directory(release)}/bin:{os.environ['PATH']}"
        with Cluster(f"{parent}/c", "--port", port, *options, environment=environment) as running:
            yield running
