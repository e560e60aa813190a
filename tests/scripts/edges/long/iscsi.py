"""The manual's recipe for iSCSI: tgt serves an image through Kermes's library, and QEMU's initiator uses it."""

import os
import shutil
import subprocess
from pathlib import Path

from harness import KERMES, run, skip, until

PORTAL = f"127.0.0.1:{os.environ['PORT']}"
TARGET = "iqn.2026-01.com.example:disks"
URI = f"iscsi://{PORTAL}/{TARGET}/1"
MIB = 1 << 20

if not shutil.which("tgtd") or not Path("/usr/lib/tgt/backing-store/bs_rbd.so").exists():
    skip("it needs the packages tgt and tgt-rbd")
# The control socket is private, so that no command reaches the machine's own tgtd.
os.environ["TGT_IPC_SOCKET"] = str(Path("control").absolute())
manual = (Path(__file__).resolve().parents[4] / "docs/librbd.md").read_text()
recipe = [line.replace("10.0.0.0/24", "127.0.0.1") for line in manual.splitlines() if line.startswith("tgtadm ")]
run("rbd", "create", "--size", "16M", "disk")
data = os.urandom(16 * MIB)
Path("data").write_bytes(data)

with subprocess.Popen([KERMES, "run", "--no-fallback", "--", "tgtd", "--foreground", "--iscsi", f"portal={PORTAL}"]) as tgtd:
    try:
        until("tgtd listens", Path("control.0").exists)
        for line in recipe:
            run(*line.split())
        threads = [path.read_text().strip() for path in Path(f"/proc/{tgtd.pid}/task").glob("*/comm")]
        assert "msgr-worker-0" not in threads, "tgtd runs on Ceph's library"
        run("qemu-img", "convert", "-n", "-f", "raw", "-O", "raw", "data", URI)
        run("rbd", "snap", "create", "disk@before")
        run("qemu-io", "-f", "raw", "-c", "write -P 7 512 1024", "-c", "flush", URI)
        run("qemu-img", "convert", "-f", "raw", "-O", "raw", URI, "read")
    finally:
        tgtd.kill()

expected = data[:512] + b"\7" * 1024 + data[1536:]
assert Path("read").read_bytes() == expected
for image, content in (("disk", expected), ("disk@before", data)):
    run("rbd", "export", image, image)
    assert Path(image).read_bytes() == content, image
