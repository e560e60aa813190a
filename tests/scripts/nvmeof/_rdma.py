"""Two gateways inside the virtual machine, where the RDMA device is, and the checks that only NVMe/RDMA needs."""

import json
import pathlib
import signal

from harness import KERMES, run, until

from _checks import HOSTS, controllers, disk, options
from _rig import GATEWAYS, Gateways

CAPS = ["mon", 'profile rbd, allow command "nvmeof beacon"', "osd", "profile rbd pool=rbd"]
# Without connections, the kernel has its own queue pair for rdma_cm, and each gateway its listener.
IDLE = {"qp": 1, "cm_id": 2, "mr": 0, "cq": 0, "srq": 0}


class GuestGateways(Gateways):
    """The monitors and OSDs stay on this host."""

    # Emulated gateways may not answer a keep-alive within the default of 5 s.
    transport, host_options = "rdma", "--keep-alive-tmo 15"

    def __init__(self, guest):
        self.guest = None
        super().__init__(has_gateways=False)
        self.guest, self.address = guest, "10.0.2.15"
        config = self.directory / "ceph.conf"
        keyring = run("ceph", "--conf", config, "auth", "get-or-create", "client.nvmeof", *CAPS)
        guest.run(f"echo '{keyring}' >/tmp/keyring; echo '{config.read_text()}' >/tmp/ceph.conf")
        self.up()

    def up(self, *options):
        super().up(*options)
        for name in GATEWAYS if self.guest else ():
            if self.guest.attempt(f"kill -0 $(</tmp/{name}.pid)")[0] != 0:
                self.start(name)

    def start(self, name, prefix=""):
        gateway = f"{KERMES} nvmeof --gateway {name} --cores 2 --allow-soft-roce"
        gateway += " --conf /tmp/ceph.conf --id nvmeof --keyring /tmp/keyring"
        self.guest.run(f": >/tmp/{name}.log; {prefix} {gateway} >>/tmp/{name}.log 2>&1 & echo $! >/tmp/{name}.pid")
        until(f"gateway {name} is up", lambda: "the monitors know this gateway" in self.log(name))

    def signal(self, daemon, number):
        kind, name = daemon.split(".")
        if kind != "nvmeof":
            super().signal(daemon, number)
            return
        self.guest.run(f"kill -{int(number)} $(</tmp/{name}.pid)")
        if number in (signal.SIGKILL, signal.SIGTERM):
            self.guest.until(f"kill -0 $(</tmp/{name}.pid) 2>/dev/null || echo ended", "ended")

    def log(self, gateway):
        return self.guest.run(f"cat /tmp/{gateway}.log")

    def health(self):
        return self.client.mon_command(json.dumps({"prefix": "health", "detail": "detail"}), b"")[1].decode()


def resources(guest):
    """Counts the kernel's queue pairs and rdma_cm IDs, and the memory regions and queues of the gateways."""
    counts = {kind: len(guest.run(f"rdma resource show {kind}").splitlines()) for kind in ("qp", "cm_id")}
    for kind in ("mr", "cq", "srq"):
        counts[kind] = guest.run(f"rdma resource show {kind}").count(" pid ")
    return counts


def round_trip(guest, uuid, sizes=("4k",)):
    device = f"/dev/{disk(guest, uuid)}"
    for size in sizes:
        guest.run(f"dd if=/dev/urandom of=/tmp/data bs={size} count=2 iflag=fullblock")
        guest.run(f"dd if=/tmp/data of={device} bs={size} oflag=direct")
        guest.run(f"dd if={device} bs={size} count=2 iflag=direct | cmp - /tmp/data")


def transfers(cluster, guest):
    nqn, uuid = cluster.add_subsystem("transfers", "16M")
    cluster.nvmeof("host add", nqn=nqn, host_nqn=HOSTS[0])
    before = resources(guest)
    records = json.loads(guest.run(f"nvme discover {options(cluster, 'a')} -o json"))["records"]
    found = {(record["trtype"], int(record["trsvcid"])) for record in records if record["subnqn"] == nqn}
    assert found == {("rdma", port) for port in GATEWAYS.values()}, records

    guest.run(f"nvme connect {options(cluster, 'a')} -n {nqn}")
    pairs = guest.run("rdma resource show qp")
    assert "comm core-0" in pairs and "comm core-1" in pairs, f"the queues are not on both cores: {pairs}"
    # These are in a capsule, in a piece of the pool, and in slabs. The last takes several commands.
    round_trip(guest, uuid, ("512", "4k", "16k", "20k", "100k", "1M", "3M"))
    guest.run(f"nvme disconnect -n {nqn}")
    until(f"the kernel counts {before} again", lambda: resources(guest) == before)


def file_system_through_faults(cluster, guest):
    nqn, uuid = cluster.add_subsystem("faults", "32M")
    cluster.nvmeof("host add", nqn=nqn, host_nqn=HOSTS[0])
    guest.run(f"nvme connect-all {options(cluster, 'a')} --reconnect-delay 1")
    name = disk(guest, uuid)
    guest.run(f"echo round-robin >/sys/block/{name}/device/iopolicy")
    guest.run(f"mkfs.ext4 -q -E nodiscard /dev/{name}; mkdir -p /tmp/disk; mount /dev/{name} /tmp/disk")
    verify_through_faults(cluster, guest, name, controllers(guest, nqn))
    guest.run(f"umount /tmp/disk; e2fsck -fn /dev/{name}; nvme disconnect-all")
    until("only the listeners are left", lambda: resources(guest) == IDLE)


def verify_through_faults(cluster, guest, name, paths):
    """One process of fio runs throughout, because its start is slow beside emulated gateways."""
    fio = (
        "fio --directory=/tmp/disk --rw=randwrite --direct=1 --ioengine=libaio --loops=1000000 --thread "
        "--verify=crc32c --verify_fatal=1 --verify_state_save=0 --randrepeat=0 --output-format=json --output=/tmp/fio "
        "--name=small --bs=4k --size=64k --iodepth=8 --name=large --bs=1M --size=2M --iodepth=2"
    )
    guest.run(f"{fio} >/tmp/fio.log 2>&1 & echo $! >/tmp/fio.pid")
    states = "cat " + " ".join(f"/sys/class/nvme/{path}/state" for path in paths)

    def bytes_read():
        guest.run("kill -0 $(</tmp/fio.pid) || { cat /tmp/fio.log; false; }")
        return 512 * int(guest.run(f"cat /sys/block/{name}/stat").split()[2])

    def goes_on():
        before = bytes_read()
        until("fio has verified its files again", lambda: bytes_read() > before + (2 << 20), pause=2)

    def while_writing(gateway, number):
        guest.until(states, "live live")
        path = guest.run(
            f"dirname $(grep -l 'trsvcid={GATEWAYS[gateway]}' /sys/class/nvme/{{{','.join(paths)}}}/address)"
        )
        guest.run(f"until read -r _ writes <{path}/nvme*n1/inflight && ((writes > 0)); do :; done")
        cluster.signal(f"nvmeof.{gateway}", number)
        guest.until(f"cat {path}/state", "connecting")
        goes_on()

    goes_on()
    while_writing("a", signal.SIGKILL)
    cluster.up()
    while_writing("b", signal.SIGSTOP)
    cluster.signal("nvmeof.b", signal.SIGCONT)
    guest.until(states, "live live")
    goes_on()
    guest.run("kill -INT $(</tmp/fio.pid); while kill -0 $(</tmp/fio.pid); do sleep 1; done")
    report = guest.run("cat /tmp/fio")
    jobs = json.loads(report[report.index("{") :])["jobs"]
    assert [(job["error"], job["read"]["io_bytes"] > 0) for job in jobs] == [(0, True)] * 2, report
    print({job["jobname"]: job["read"]["io_bytes"] for job in jobs}, "bytes verified")


def authentication(cluster, guest):
    nqn, uuid = cluster.add_subsystem("secrets", "16M")
    key, controller_key = (guest.run(f"nvme gen-dhchap-key --nqn {nqn}") for _ in range(2))
    cluster.nvmeof("host add", nqn=nqn, host_nqn=HOSTS[0], dhchap_key=key, dhchap_controller_key=controller_key)
    # The kernel tests a group at its first use, which under emulation can outlast the time for a queue's setup.
    guest.attempt("modprobe tcrypt 'alg=ffdhe2048(dh)'")
    connect = f"nvme connect {options(cluster, 'a')} -n {nqn} --nr-io-queues 1"
    guest.run(f"{connect} --dhchap-secret {key} --dhchap-ctrl-secret {controller_key}")
    round_trip(guest, uuid)
    guest.run(f"dmesg | grep 'qid 0: controller authenticated'; nvme disconnect -n {nqn}")
    guest.fails(f"{connect} --dhchap-secret {controller_key}")
    assert "the secrets differ" in cluster.log("a")


def other_cards(cluster, guest):
    """The gateway's libibverbs responds as those cards' providers do (tests/vm/cards.c)."""
    cards = pathlib.Path(KERMES).with_name("nvmeof-cards.so")
    run("cc", "-shared", "-fPIC", "-o", cards, pathlib.Path(__file__).resolve().parents[2] / "vm/cards.c")
    nqn, uuid = cluster.add_subsystem("cards", "16M")
    cluster.nvmeof("host add", nqn=nqn, host_nqn=HOSTS[0])
    connect = f"nvme connect {options(cluster, 'a')} -n {nqn} --nr-io-queues 1 --queue-size 16"

    def restart(card):
        cluster.signal("nvmeof.a", signal.SIGTERM)
        cluster.start("a", prefix=f"LD_PRELOAD={cards} CARD={card}")
        until("the gateway listens", lambda: "listening on" in cluster.log("a"))

    for card in ("e810", "broadcom"):
        restart(card)
        before = resources(guest)
        guest.run(connect)
        assert resources(guest)["srq"] == 0
        round_trip(guest, uuid, ("4k", "100k"))
        # These commands fill the queue, so each receive buffer is used several times.
        device = disk(guest, uuid)
        guest.run(f"echo 4 >/sys/block/{device}/queue/max_sectors_kb")
        round_trip(guest, uuid, ("100k",))
        guest.run(f"nvme disconnect -n {nqn}")
        until(f"the kernel counts {before} again", lambda before=before: resources(guest) == before)
    restart("mtu512")
    guest.fails(connect)
    until("the log names both MTUs", lambda: "MTU is 1024 bytes and this port's is 512" in cluster.log("a"))


def missing_library(cluster, guest):
    cluster.signal("nvmeof.a", signal.SIGTERM)
    guest.run("mkdir -p /tmp/empty; touch /tmp/empty/libibverbs.so.1")
    cluster.start("a", prefix="LD_LIBRARY_PATH=/tmp/empty")
    nqn, uuid = cluster.add_subsystem("library", "16M")
    cluster.nvmeof("host add", nqn=nqn, host_nqn=HOSTS[0])
    until("the health check names the library", lambda: "libibverbs.so.1" in cluster.health())
    cluster.nvmeof("listener add", nqn=nqn, host_name="a", traddr=cluster.address, trsvcid=GATEWAYS["a"])
    guest.run(f"nvme connect {options(cluster, 'a').replace('-t rdma', '-t tcp')} -n {nqn}")
    round_trip(guest, uuid)
    guest.run(f"nvme disconnect -n {nqn}")


def lost_device(cluster, guest):
    """The port goes down and the device is removed. Soft RoCE is of no use afterwards."""
    nqn, uuid = cluster.add_subsystem("device", "16M")
    cluster.nvmeof("host add", nqn=nqn, host_nqn=HOSTS[0])
    # A host that tries to connect again would delay the removal.
    guest.run(f"nvme connect {options(cluster, 'b')} -n {nqn} --ctrl-loss-tmo 0")
    round_trip(guest, uuid)
    pairs = "rdma resource show qp | grep 'comm core-'"
    # The shell's connection uses the same interface, so one command takes it down and up.
    guest.run(
        f"ip link set eth0 down; while {pairs}; do :; done; ip link set eth0 up; ip route add default via 10.0.2.2"
    )
    # This command does not return while the gateways run.
    guest.run("rdma link delete rxe0 >/dev/null 2>&1 &")
    until("the health check names the device", lambda: "no RDMA device has this address" in cluster.health())
