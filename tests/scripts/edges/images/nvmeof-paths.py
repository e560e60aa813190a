"""Two NVMe-oF gateways serve one image: librbd's snapshots and diffs while both write, and reservations that hold on both."""
import atexit
import itertools
import json
import os
import struct
import subprocess
import threading

import rbd
from _clients import connect
from _nvme import NQN, Queue
from harness import KERMES, run, until

PORTS = [int(os.environ["PORT"]), int(os.environ["PORT"]) + 1]
BLOCK, OBJECT, OBJECTS = 512, 1 << 16, 5
WRITE, READ, REGISTER, REPORT, ACQUIRE = 1, 2, 0x0D, 0x0E, 0x11
LOG, IDENTIFY, SET, GET, EVENT, FABRICS = 2, 6, 9, 0x0A, 0x0C, 0x7F
CONFLICT = 0x83


class Path:
    def __init__(self, port, host):
        self.admin = Queue(port, host)
        assert self.admin.run(FABRICS, [0, 0x14, 0x460001], nsid=0)[0] == 0
        self.io = Queue(port, host, 1, self.admin.controller)

    def write(self, number):
        """Each number goes to the next object."""
        return self.io.run(WRITE, [number % OBJECTS * OBJECT // BLOCK], struct.pack("<Q", number) * (BLOCK // 8))[0]

    def reserve(self, opcode, flags, *keys):
        return self.io.run(opcode, [flags], struct.pack("<2Q", *keys))[0]

    def registrants(self):
        page = self.io.run(REPORT, [63, 1], length=256)[2]
        return [struct.unpack_from("<2xB5xQ", page, 64 * (1 + index)) for index in range(page[5])]


def command(prefix, **arguments):
    code, output, status = cluster.mon_command(json.dumps({"prefix": prefix, "format": "json", **arguments}), b"")
    assert code == 0, status
    return json.loads(output or "null")


def numbers(name, snapshot):
    with rbd.Image(pool, name, snapshot, read_only=True) as image:
        return sorted(struct.unpack("<Q", image.read(index * OBJECT, 8))[0] for index in range(OBJECTS))


cluster = connect()
pool = cluster.open_ioctx("rbd")
caps = ["mon", 'profile rbd, allow command "nvmeof beacon"', "osd", "profile rbd pool=rbd"]
with open("keyring", "w") as keyring:
    keyring.write(f"[client.gw]\nkey = {command('auth get-or-create', entity='client.gw', caps=caps)[0]['key']}\n")
gateways = []
for name, cores in [("a", "1"), ("b", "2")]:
    options = ["--gateway", name, "--cores", cores, "--discovery-port", "0", "--name", "client.gw", "--keyring", "keyring"]
    gateways.append(subprocess.Popen([KERMES, "nvmeof", *options]))
    atexit.register(gateways[-1].wait)
    atexit.register(gateways[-1].kill)
until("both are up", lambda: command("status").get("nvmeof", {}).get("num_up_gateways") == 2)
for name in ["disk", "copy"]:
    rbd.RBD().create(pool, name, OBJECTS * OBJECT, order=16)
command("nvmeof subsystem add", nqn=NQN)
command("nvmeof namespace add", nqn=NQN, rbd_image_name="disk", block_size=BLOCK)
command("nvmeof host add", nqn=NQN, host_nqn="*")
for name, port in zip("ab", PORTS):
    command("nvmeof listener add", nqn=NQN, host_name=name, traddr="127.0.0.1", trsvcid=port)
one, two = ([Path(port, host) for port in PORTS] for host in [1, 2])

# Each write follows the completion of the last, on the other gateway. A snapshot must have consecutive numbers.
written, stop = [0], threading.Event()


def write_until_stopped():
    for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count(1)):
        status = one[number % 2].write(number)
        assert status == 0, hex(status)
        written[0] = number


writer, seen = threading.Thread(target=write_until_stopped, daemon=True), {}
writer.start()
with rbd.Image(pool, "disk") as disk:
    for snapshot in ["s0", "s1", "s2", "s3", "ours"]:
        goal = written[0] + OBJECTS
        until("writes go on", lambda goal=goal: written[0] > goal or not writer.is_alive())
        assert writer.is_alive()
        before = written[0]
        if snapshot == "ours":
            run(KERMES, "rbd", "snap", "create", "disk@ours")
        else:
            disk.create_snap(snapshot)
        after, seen[snapshot] = written[0], numbers("disk", snapshot)
        assert before <= seen[snapshot][-1] <= after + 1, (before, seen, after)
        assert seen[snapshot][-1] - seen[snapshot][0] == OBJECTS - 1, seen
for start, end in [([], "s0"), (["--from-snap", "s0"], "ours")]:
    run("rbd", "export-diff", *start, f"disk@{end}", end)
    run("rbd", "import-diff", end, "copy")
    assert numbers("copy", end) == seen[end]
assert writer.is_alive()
stop.set()
writer.join()
assert {snapshot: numbers("disk", snapshot) for snapshot in seen} == seen

# A reservation that is made on one gateway holds on the other.
assert one[0].admin.run(IDENTIFY, length=4096)[2][31] == 0xFF
assert one[0].reserve(REGISTER, 3 << 30, 0, 11) == 0 and two[1].reserve(REGISTER, 0, 0, 22) == 0
assert two[0].admin.run(GET, [0x83])[:2] == (0, 1)
assert one[0].reserve(ACQUIRE, 0x200, 11, 0) == 0
assert [path.write(1) for path in one + two] == [0, 0, CONFLICT, CONFLICT]
assert two[1].io.run(READ, length=BLOCK)[0] == CONFLICT

# The preempted host gets one notice on each controller that has not masked it.
assert one[0].admin.run(SET, [0x82, 1 << 1])[0] == 0
one[1].admin.send(EVENT)
assert two[0].reserve(ACQUIRE, 0x102, 22, 11) == 0
assert [path.write(1) for path in one + two] == [CONFLICT, CONFLICT, 0, 0]
assert one[1].admin.receive()[:2] == (0, 0x800006)
pages = [path.admin.run(LOG, [0x80 | 15 << 16], length=64)[2] for path in [one[1], one[1], one[0]]]
assert [struct.unpack_from("<QBB2xI", page) for page in pages] == [(1, 1, 0, 1), (0, 0, 0, 0), (0, 0, 0, 0)]

# The state outlives a gateway, and ends with the namespace.
gateways[0].terminate()
gateways[0].wait()
assert one[1].reserve(REGISTER, 0, 0, 12) == 0 and one[1].registrants() == [(0, 12), (1, 22)]
command("nvmeof namespace del", nqn=NQN, nsid=1)
until("the state is removed", lambda: not any(it.key.startswith("nvmeof_") for it in pool.list_objects()))
