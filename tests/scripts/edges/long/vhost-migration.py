"""A Linux guest that checks its disk migrates between two `kermes rbd serve --vhost-user-blk`, and back.

One migration is cancelled after the guest has stopped. The exclusive lock follows the guest, and no client is blocklisted.
The guest runs from its initramfs, because the shared directories of `tests/vm/run` rule out a migration.
"""

import json
import lzma
import os
import re
import shutil
import socket
import struct
import subprocess
from contextlib import ExitStack
from pathlib import Path

import rbd
from harness import KERMES, PATIENCE, Cluster, run, skip, until

ROOT = Path(__file__).resolve().parents[4]
KERNEL = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "tools/kernel"
MEMORY = "192M"
# As in disk-check.c.
BLOCKS, OBJECTS, OBJECT_BYTES = 128, 256, 4 << 20


def start(*command, **options):
    process = subprocess.Popen(command, **options)
    cleanup.callback(process.wait)
    cleanup.callback(process.kill)
    return process


def build_initramfs():
    Path("root").mkdir()
    run("cc", "-static", "-O2", "-pthread", "-o", "root/init", ROOT / "tests/vm/disk-check.c")
    version = next((KERNEL / "lib/modules").iterdir()).name
    needed = run("modprobe", "-d", KERNEL, "-S", version, "--show-depends", "-a", "virtio_pci", "virtio_blk")
    for number, module in enumerate(dict.fromkeys(re.findall(r"insmod (\S+)", needed))):
        data = Path(module).read_bytes()
        Path(f"root/{number}.ko").write_bytes(lzma.decompress(data) if module.endswith(".xz") else data)
    run("sh", "-c", "find . | cpio --create --format=newc >../initramfs", cwd="root")


def serve(path):
    options = ["--vhost-user-blk", path, "--threads", "2", "--busy-poll-us", "0"]
    server = start(KERMES, "rbd", "serve", "disk", *options, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert server.stdout.readline(), server.stderr.read()
    return server


def passes():
    console = Path("console").read_text()
    assert "FAIL" not in console and "panic" not in console, console[-4000:]
    return max(map(int, re.findall(r"pass (\d+)\n", console)), default=0)


def guest_goes_on():
    before = passes()
    until("the guest has checked all its blocks", lambda: passes() >= before + 2)


def lock_owner():
    (lock,) = json.loads(run("rbd", "lock", "ls", "--format=json", "disk"))
    return lock["locker"]


class Machine:
    """A QEMU process and its QMP connection."""

    def __init__(self, server, *options):
        ours, theirs = socket.socketpair()
        line = (
            f"qemu-system-x86_64 -nodefaults -display none -accel tcg,thread=single -smp 2 -m {MEMORY}"
            f" -object memory-backend-memfd,id=m,size={MEMORY},share=on -machine memory-backend=m"
            f" -chardev socket,id=disk,path={server} -device vhost-user-blk-pci,chardev=disk,num-queues=2"
            f" -chardev socket,id=qmp,fd={theirs.fileno()} -mon qmp,mode=control"
            " -chardev file,id=console,path=console,append=on -serial chardev:console -initrd initramfs"
        )
        kernel = ["-kernel", next(KERNEL.glob("boot/vmlinuz-*"))]
        kernel += ["-append", "console=ttyS0 quiet mitigations=off no_timer_check nowatchdog nokaslr"]
        self.process = start(*line.split(), *kernel, *options, pass_fds=[theirs.fileno()])
        theirs.close()
        ours.settimeout(PATIENCE)
        self.socket, self.replies = ours, map(json.loads, ours.makefile())
        self.ask("qmp_capabilities")

    def ask(self, command, **arguments):
        arguments = {name.replace("_", "-"): value for name, value in arguments.items()}
        self.socket.sendall(json.dumps({"execute": command, "arguments": arguments}).encode())
        reply = next(reply for reply in self.replies if "return" in reply or "error" in reply)
        assert "return" in reply, reply
        return reply["return"]

    def migration(self):
        state = self.ask("query-migrate")
        assert state["status"] != "failed", state
        return state

    def wait_for(self, status):
        until(f"the migration is {status}", lambda: self.migration()["status"] == status)

    def copy_to(self, server):
        """Copies the running guest to a new machine, and stops it just before the switchover."""
        target = Machine(server, "-incoming", "unix:migration")
        self.ask("migrate-set-capabilities", capabilities=[{"capability": "pause-before-switchover", "state": True}])
        self.ask("migrate-set-parameters", downtime_limit=500, max_bandwidth=32 << 20)
        self.ask("migrate", uri="unix:migration")
        self.wait_for("pre-switchover")
        return target

    def move_to(self, server):
        target = self.copy_to(server)
        self.ask("migrate-continue", state="pre-switchover")
        self.wait_for("completed")
        self.end()
        guest_goes_on()
        return target

    def end(self):
        self.process.kill()
        self.process.wait()


if not (KERNEL / "boot").exists() or not shutil.which("qemu-system-x86_64"):
    skip("it needs QEMU and the guest kernel of `cargo xtask test --long --install-deps`")
build_initramfs()
run("rbd", "create", "--size", "1G", "disk")
with ExitStack() as cleanup:
    servers = [serve("a"), serve("b")]
    machine = Machine("a")
    guest_goes_on()
    first_owner = lock_owner()

    unused = machine.copy_to("b")
    machine.ask("migrate_cancel")
    machine.wait_for("cancelled")
    unused.end()
    guest_goes_on()
    assert lock_owner() == first_owner

    machine = machine.move_to("b")
    assert lock_owner() != first_owner
    machine = machine.move_to("a")
    assert lock_owner() == first_owner
    machine.end()
    for server in servers:
        server.terminate()
        assert (server.communicate(timeout=PATIENCE)[1], server.returncode) == (b"", 0)

assert run("ceph", "osd", "blocklist", "ls").strip() == ""
run("rbd", "object-map", "check", "disk")
with Cluster().connect().open_ioctx("rbd") as pool, rbd.Image(pool, "disk", read_only=True) as image:
    assert image.flags() == 0
    for number in range(1, passes() + 1)[-OBJECTS // 2:]:
        expected = b"".join(struct.pack("<II", block, number) * 512 for block in range(BLOCKS))
        assert image.read(number % OBJECTS * OBJECT_BYTES, len(expected)) == expected, number
print(f"the guest has checked {passes() * BLOCKS} writes")
