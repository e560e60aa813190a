"""fsx reads, writes, maps and truncates a file on ceph-fuse at random, and compares it with its own copy."""

import os
import shutil
import subprocess
import sys

sys.path.append(os.path.join(os.path.dirname(__file__), ".."))
from _fs import FileSystem, need_fuse

OPERATIONS = os.environ.get("FSX_OPERATIONS", "10000")

need_fuse()
# `cargo xtask test --long --install-deps` puts it there.
tools = f"{os.path.dirname(os.environ['KERMES_RELEASES'])}/tools/bin"
fsx = shutil.which("fsx") or shutil.which("fsx", path=tools)
if not fsx:
    print("fsx is not installed: cargo install --locked fsx")
    sys.exit(77)

cluster = FileSystem()
# Without the client's cache every operation reaches the OSDs.
cluster.command("config set", who="client", name="client_oc", value="false")
with cluster.fuse("mnt", "user", cluster.authorize("user", "/", "rw")["conf"]["key"]):
    subprocess.run([fsx, "-N", OPERATIONS, "-S", "1", "-P", ".", "mnt/file"], check=True)
print(f"{OPERATIONS} operations")
