"""`ceph nvmeof` with two gateways: what the commands do to images and listeners, and what they refuse."""
import atexit
import json
import os
import socket
import struct
import subprocess

import rbd
from _clients import connect
from harness import KERMES, PATIENCE, run, until

NQN = "nqn.2026-01.com.example:disks"
HOST = "nqn.2026-01.com.example:host"
PORT = int(os.environ["PORT"])
SINGLE_WRITER = rbd.RBD_FEATURE_EXCLUSIVE_LOCK | rbd.RBD_FEATURE_OBJECT_MAP | rbd.RBD_FEATURE_FAST_DIFF
MIB = 1 << 20


def gateway(name, entity="client.nvmeof"):
    options = ["--gateway", name, "--cores", "1", "--discovery-port", str(PORT + 9)]
    process = subprocess.Popen([KERMES, "nvmeof", *options, "--name", entity, "--keyring", entity])
    atexit.register(process.wait)
    atexit.register(process.kill)
    return process


def command(prefix, **arguments):
    """Returns the code, the JSON output and the status line. The `ceph` program would take a second for each."""
    code, output, status = cluster.mon_command(json.dumps({"prefix": prefix, "format": "json", **arguments}), b"")
    return code, json.loads(output or "null"), status


def nvmeof(words, **arguments):
    code, output, status = command(f"nvmeof {words}", nqn=NQN, **arguments)
    assert code == 0, status
    return output


def refused(image, reason):
    code, _, status = command("nvmeof namespace add", nqn=NQN, rbd_image_name=image)
    assert code < 0 and image in status and reason in status, status


def images_served():
    return [(it["rbd_image_name"], it["rbd_image_size"]) for it in nvmeof("namespace list")["namespaces"]]


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def admin_queue(port):
    """Returns the socket of a new controller of HOST, or None if Connect is refused."""
    queue = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE)
    queue.sendall(struct.pack("<BxBxI120x", 0, 128, 128))
    queue.recv(128, socket.MSG_WAITALL)
    header = struct.pack("<BxBBI", 4, 72, 72, 72 + 1024)
    request = struct.pack("<BBxxB27xI3xB4xH18x", 0x7F, 0x40, 1, 1024, 1, 31)
    queue.sendall(header + request + struct.pack("<16sH238x256s256s256x", b"1", 0xFFFF, NQN.encode(), HOST.encode()))
    return queue if queue.makefile("rb").read(24)[22:] == bytes(2) else None


def checks():
    return {code for code in command("health")[1]["checks"] if code.startswith("NVMEOF")}


cluster = connect()
pool, images = cluster.open_ioctx("rbd"), rbd.RBD()
for entity, caps in [("client.nvmeof", 'profile rbd, allow command "nvmeof beacon"'), ("client.rw", "allow rw")]:
    [created] = command("auth get-or-create", entity=entity, caps=["mon", caps, "osd", "profile rbd pool=rbd"])[1]
    with open(entity, "w") as keyring:
        keyring.write(f"[{entity}]\nkey = {created['key']}\n")
assert gateway("x", "client.rw").wait() == 1, "a key that may not read secrets has become a gateway"
a, b = gateway("a"), gateway("b")
until("both are up", lambda: command("status")[1].get("nvmeof", {}).get("num_up_gateways") == 2)
nvmeof("subsystem add")

# A listener is open when its command returns. One that fails is reported and tried again.
with socket.create_server(("127.0.0.1", PORT + 1)):
    for name, port in [("a", PORT), ("b", PORT + 1)]:
        nvmeof("listener add", host_name=name, traddr="127.0.0.1", trsvcid=port)
    assert listens(PORT) and listens(PORT + 9)
    assert checks() == {"NVMEOF_LISTENER_FAILED"}
until("the second listener is open", lambda: listens(PORT + 1))
nvmeof("listener del", host_name="a", traddr="127.0.0.1", trsvcid=PORT)
assert not listens(PORT)

# A host is admitted, and its connection has ended, when the command returns.
assert admin_queue(PORT + 1) is None
nvmeof("host add", host_nqn=HOST)
with admin_queue(PORT + 1) as admitted:
    assert [(it["nqn"], it["gateway"]) for it in nvmeof("connection list")["connections"]] == [(HOST, "b")]
    nvmeof("host del", host_nqn=HOST)
    assert command("status")[1]["nvmeof"]["num_hosts"] == 0 and admitted.recv(1) == b""

refused("missing", "no such image")
images.create(pool, "journaled", MIB, features=rbd.RBD_FEATURE_EXCLUSIVE_LOCK | rbd.RBD_FEATURE_JOURNALING)
refused("journaled", "journaling")
images.create(pool, "disk", 8 * MIB)
with rbd.Image(pool, "disk") as image:
    image.write(b"x", 0)
    refused("disk", "in use by client.")
images.create(pool, "locked", MIB, features=rbd.RBD_FEATURE_LAYERING)
with rbd.Image(pool, "locked") as image:
    image.lock_exclusive("mine")
refused("locked", "locked by client.")

# A served image has no exclusive lock, cannot be removed, and takes snapshots, a new size and a new name.
assert [nvmeof("namespace add", rbd_image_name="disk")["nsid"] for _ in range(2)] == [1, 1]
flags = ["--nqn", NQN, "--rbd-image-name", "new", "--create-image", "--size", "4", "--block-size", "4096"]
assert run("ceph", "nvmeof", "ns", "add", *flags) == f"Adding namespace 2 to {NQN}: Successful\n"
assert subprocess.run(["rbd", "rm", "new"], capture_output=True, check=False).returncode == 16
nvmeof("namespace resize", nsid=2, rbd_image_size="1G")
with rbd.Image(pool, "disk") as image:
    assert image.features() & SINGLE_WRITER == 0
    image.create_snap("s")
    image.resize(16 * MIB)
    image.write(b"y", 12 * MIB)
until("the monitors know the size", lambda: images_served() == [("disk", 16 * MIB), ("new", 1024 * MIB)])
images.rename(pool, "disk", "renamed")
assert command("nvmeof namespace add", nqn=NQN, rbd_image_name="disk")[0] < 0
assert images_served()[0][0] == "renamed"

# The image gets its features back, with a map that has the objects written meanwhile.
nvmeof("namespace del", nsid=1)
with rbd.Image(pool, "renamed", read_only=True) as image:
    assert (image.features() & SINGLE_WRITER, image.flags(), list(image.watchers_list())) == (SINGLE_WRITER, 0, [])
    assert (image.read(0, 1), image.read(12 * MIB, 1)) == (b"x", b"y")

# A gateway that stops says so, and an image that vanishes is reported.
with rbd.Image(pool, "new", read_only=True) as image:
    pool.remove_object(f"rbd_header.{image.id()}")
a.terminate()
assert a.wait() == 0
until("both are reported", lambda: checks() == {"NVMEOF_GATEWAY_DOWN", "NVMEOF_IMAGE_UNUSABLE"})
assert command("nvmeof gateway del", host_name="a")[0] == 0
nvmeof("subsystem del", force=True)
assert not checks() and not listens(PORT + 1)
