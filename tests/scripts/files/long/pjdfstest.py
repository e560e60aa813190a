"""pjdfstest checks the POSIX behaviour of ceph-fuse. It must fail the tests that it fails on Ceph 16.2.15, and no others."""

import os
import re
import shutil
import subprocess
import sys

sys.path.append(os.path.join(os.path.dirname(__file__), ".."))
from _fs import FileSystem, need_fuse

# These are properties of ceph-fuse and ceph-mds, whatever stores the data.
FAIL_ON_CEPH = {"ftruncate::affected_create_flags_only", "rename::updates_link_parent", "utimensat::y2038"}
CONFIGURATION = """
[features]
utimensat = {}
utime_now = {}
[settings]
naptime = 0.02
[dummy_auth]
entries = [["nobody", "nogroup"], ["daemon", "daemon"]]
"""

need_fuse()
# `cargo xtask test --long --install-deps` puts it there.
tools = f"{os.path.dirname(os.environ['KERMES_RELEASES'])}/tools/bin"
pjdfstest = shutil.which("pjdfstest") or shutil.which("pjdfstest", path=tools)
if not pjdfstest:
    print("pjdfstest is not installed: cargo install --locked pjdfstest")
    sys.exit(77)

with open("pjdfstest.toml", "w") as file:
    file.write(CONFIGURATION)
cluster = FileSystem()
with cluster.fuse("mnt", "user", cluster.authorize("user", "/", "rw")["conf"]["key"]):
    command = [pjdfstest, "-c", "pjdfstest.toml", "-p", os.path.abspath("mnt")]
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout
print(output)
passed, failed = (set(re.findall(rf"^(\S+)\s+{result}$", output, re.MULTILINE)) for result in ("ok", "FAILED"))
assert len(passed) > 300, f"only {len(passed)} tests passed"
assert failed == FAIL_ON_CEPH, f"these differ from Ceph: {sorted(failed ^ FAIL_ON_CEPH)}"
print(f"{len(passed)} passed, and {len(failed)} failed as on Ceph")
