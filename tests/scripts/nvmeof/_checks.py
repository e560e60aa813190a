"""What Linux's nvme-tcp and nvme-cli do with two gateways. Each check has a subsystem of its own."""

import json
import os
import pathlib
import signal
import socket
import threading

from harness import until

from _rig import GATEWAYS, HOST_FROM_GUEST, PORT

IDS = [f"00000000-0000-4000-8000-00000000000{number}" for number in (1, 2)]
HOSTS = [f"nqn.2014-08.org.nvmexpress:uuid:{host_id}" for host_id in IDS]
# The other tests configure the kernel's own target, or write more than an emulated guest can in reasonable time. Tests 041
# and 047 do not start in this guest, whose kernel's configuration and version blktests cannot read.
BLKTESTS = "003 004 005 006 008 010 014 018 019 021 022 023 025 026 027 028 029 040"


def options(cluster, gateway, host=0):
    place = f"-t {cluster.transport} -a {cluster.address} -s {GATEWAYS[gateway]}"
    return f"{place} --hostnqn {HOSTS[host]} --hostid {IDS[host]} {cluster.host_options}"


def controllers(guest, nqn):
    """Returns the names of a subsystem's controllers, the oldest first."""
    files = guest.attempt(f"grep -lx {nqn} /sys/class/nvme/*/subsysnqn")[1].split()
    return [pathlib.Path(file).parent.name for file in files]


def disk(guest, uuid):
    find = f"grep -slx {uuid} /sys/block/nvme*/uuid | cut -d/ -f4 | grep -v c"
    return until("the disk appears", lambda: guest.attempt(find)[1])


def file_system_through_faults(cluster, guest):
    nqn, uuid = cluster.add_subsystem("faults", "128M")
    cluster.nvmeof("host add", nqn=nqn, host_nqn=HOSTS[0])
    guest.run(f"nvme connect-all {options(cluster, 'a')} --reconnect-delay 1")
    paths = controllers(guest, nqn)
    assert len(paths) == 2, f"connect-all has made the controllers {paths}"
    name = disk(guest, uuid)
    assert guest.run(f"cat /sys/block/{name}/queue/physical_block_size") == "4096"
    states = "cat " + " ".join(f"/sys/class/nvme/{path}/state" for path in paths)
    guest.until(states, "live live")
    guest.run(f"echo round-robin >/sys/block/{name}/device/iopolicy")
    guest.run(f"mkfs.ext4 -q /dev/{name}; mkdir -p /tmp/disk; mount /dev/{name} /tmp/disk")
    # Each pass writes new data and verifies it. The rate leaves the emulated CPUs time for their keep-alives.
    fio = (
        "fio --name=verify --filename=/tmp/disk/file --size=8M --rw=randwrite --bsrange=4k-128k --direct=1 "
        "--ioengine=libaio --iodepth=8 --rate_iops=100 --verify=crc32c --verify_fatal=1 --verify_state_save=0 "
        "--randrepeat=0"
    )
    loop = f"while [[ ! -e /tmp/stop ]]; do {fio} || exit; echo >>/tmp/passes; done"
    guest.run(f"touch /tmp/passes; (set +e; ({loop}); echo $? >/tmp/ended) >/tmp/fio.log 2>&1 &")

    def passes():
        guest.run("[[ ! -e /tmp/ended ]] || { cat /tmp/fio.log; false; }")
        return int(guest.run("wc -l </tmp/passes"))

    def goes_on():
        before = passes()
        until("fio has verified another pass", lambda: passes() > before, pause=1)

    def while_writing(daemon, number):
        guest.run(f"until read -r _ writes </sys/block/{name}/inflight && ((writes > 0)); do :; done")
        cluster.signal(daemon, number)
        goes_on()

    goes_on()
    writes = guest.run(f"awk '{{ print $5 }}' /sys/class/nvme/{{{','.join(paths)}}}/nvme*n1/stat").split()
    assert len(writes) == 2 and "0" not in writes, f"the paths have {writes} writes"
    for killed, stopped in ("ab", "ba"):
        while_writing(f"nvmeof.{killed}", signal.SIGKILL)
        cluster.up()
        guest.until(states, "live live")
        try:
            while_writing(f"nvmeof.{stopped}", signal.SIGSTOP)
        finally:
            cluster.signal(f"nvmeof.{stopped}", signal.SIGCONT)
        guest.until(states, "live live")
    while_writing("osd.0", signal.SIGKILL)
    cluster.up()

    cluster.nvmeof("namespace resize", nqn=nqn, nsid=1, rbd_image_size="192M")
    guest.until(f"blockdev --getsize64 /dev/{name}", str(192 << 20))
    guest.run(f"resize2fs /dev/{name}")
    goes_on()
    guest.run("touch /tmp/stop")
    guest.until("cat /tmp/ended", "0")
    guest.run(f"fstrim /tmp/disk; umount /tmp/disk; e2fsck -fn /dev/{name}; nvme disconnect-all")


def replaced_namespace(cluster, guest):
    """The host is away while its image is replaced by another, and has a write queued for the first."""
    nqn, uuid = cluster.add_subsystem("replaced", "16M")
    host = {"nqn": nqn, "host_nqn": HOSTS[0]}
    cluster.nvmeof("host add", **host)
    guest.run(f"nvme connect {options(cluster, 'a')} -n {nqn} --reconnect-delay 1 --ctrl-loss-tmo=-1")
    name, (controller,) = disk(guest, uuid), controllers(guest, nqn)
    cluster.signal("nvmeof.a", signal.SIGKILL)
    guest.until(f"cat /sys/class/nvme/{controller}/state", "connecting")
    write = f"dd if=/dev/urandom of=/dev/{name} bs=4k count=32 oflag=direct"
    guest.run(f"(set +e; {write}; echo $? >/tmp/queued) >/dev/null 2>&1 &")
    cluster.nvmeof("namespace del", nqn=nqn, nsid=1)
    nsid = cluster.nvmeof("namespace add", nqn=nqn, rbd_image_name="precious", create_image=True, size="16M")["nsid"]
    cluster.up()
    guest.until("cat /tmp/queued", "1")
    other = disk(guest, cluster.nvmeof("namespace get", nqn=nqn, nsid=nsid)["namespaces"][0]["uuid"])
    guest.run(f"dd if=/dev/{other} bs=1M count=1 iflag=direct | cmp -n 1M - /dev/zero; nvme disconnect -n {nqn}")


def digests(cluster, guest):
    nqn, uuid = cluster.add_subsystem("digests", "16M", block_size=4096)
    cluster.nvmeof("host add", nqn=nqn, host_nqn=HOSTS[0])
    guest.run("head -c 4M /dev/urandom >/tmp/data")
    for flags in ("--hdr-digest", "--data-digest", "--hdr-digest --data-digest --disable-sqflow"):
        guest.run(f"nvme connect {options(cluster, 'a')} -n {nqn} {flags}")
        device = f"/dev/{disk(guest, uuid)}"
        guest.run(
            f"dd if=/tmp/data of={device} bs=2M oflag=direct; dd if=/tmp/data of={device} bs=4k count=8 oflag=direct"
        )
        guest.run(f"dd if={device} bs=1M count=4 iflag=direct | cmp - /tmp/data")
        guest.run(f"blkdiscard -f -z -l 2M {device}; blkdiscard -f -o 2M {device}")
        guest.run(f"dd if={device} bs=1M count=4 iflag=direct | cmp -n 4M - /dev/zero")
        guest.run(f"nvme disconnect -n {nqn}")


def reservations(cluster, guest):
    """Each host has one gateway. The kernel takes both for paths to one disk, so commands name the controller."""
    nqn, uuid = cluster.add_subsystem("reservations", "16M")
    for host, gateway in enumerate(GATEWAYS):
        cluster.nvmeof("host add", nqn=nqn, host_nqn=HOSTS[host])
        guest.run(f"nvme connect {options(cluster, gateway, host)} -n {nqn}")
    disk(guest, uuid)
    first, second = (f"/dev/{name} -n 1" for name in controllers(guest, nqn))
    write, read = "nvme io-passthru {} -o 1 -l 512 -w -i /dev/zero", "nvme io-passthru {} -o 2 -l 512 -r"
    conflict = "Reservation Conflict"

    def report(host):
        found = json.loads(guest.run(f"nvme resv-report {host} --eds --numd 255 -o json"))
        return found["rtype"], sorted((entry["rkey"], entry["rcsts"] & 1) for entry in found["regctlext"])

    guest.run(f"nvme resv-register {first} --nrkey 11; nvme resv-register {second} --nrkey 22")
    guest.run(f"nvme resv-acquire {first} --crkey 11 --rtype 1")
    assert report(second) == (1, [(11, 1), (22, 0)]), report(second)
    guest.run(f"{write.format(first)}; {read.format(second)}")
    guest.fails(write.format(second), conflict)
    guest.fails(f"nvme resv-acquire {second} --crkey 22 --rtype 1", conflict)

    guest.run(f"nvme resv-acquire {second} --crkey 22 --prkey 11 --racqa 2 --rtype 2")
    assert report(first) == (2, [(22, 1)]), report(first)
    guest.fails(write.format(first), conflict)
    guest.fails(read.format(first), conflict)
    guest.run(write.format(second))

    guest.run(f"nvme resv-release {second} --crkey 22 --rtype 2; {write.format(first)}")
    guest.run(f"nvme resv-release {second} --crkey 22 --rrela 1")
    assert report(first) == (0, []), report(first)
    guest.run(f"nvme disconnect -n {nqn}")


def authentication(cluster, guest):
    nqn, uuid = cluster.add_subsystem("secrets", "16M")
    connect = f"nvme connect {options(cluster, 'a')} -n {nqn}"
    guest.fails(connect)
    # The four secrets are transformed with no hash, and with each of the three.
    key, controller_key, new_key, new_controller_key = (
        guest.run(f"nvme gen-dhchap-key --hmac {number} --nqn {nqn}") for number in range(4)
    )
    host = {"nqn": nqn, "host_nqn": HOSTS[0]}
    cluster.nvmeof("host add", **host, dhchap_key=key, dhchap_controller_key=controller_key)
    guest.fails(connect)
    log = cluster.directory / "log/nvmeof.a.log"
    for wrong in (new_key, f"{key} --dhchap-ctrl-secret {new_controller_key}"):
        count = log.read_text().count("the secrets differ")
        guest.fails(f"{connect} --dhchap-secret {wrong}")
        until("the gateway logs why", lambda count=count: log.read_text().count("the secrets differ") > count)
    guest.run(f"{connect} --dhchap-secret {key}; nvme disconnect -n {nqn}")
    guest.run(f"{connect} --dhchap-secret {key} --dhchap-ctrl-secret {controller_key}")
    read = f"dd if=/dev/{disk(guest, uuid)} of=/dev/null count=1 iflag=direct"
    (controller,) = controllers(guest, nqn)

    for file, command, argument, secret in (
        ("dhchap_secret", "host change_key", "dhchap_key", new_key),
        ("dhchap_ctrl_secret", "host change_controller_key", "dhchap_controller_key", new_controller_key),
    ):
        cluster.nvmeof(command, **host, **{argument: secret})
        guest.run(f"dmesg --clear; echo -n {secret} >/sys/class/nvme/{controller}/{file}")
        guest.until("dmesg | grep -c 'qid 0: controller authenticated'", "1")
        guest.run(read)
        guest.fails("dmesg | grep -E 'failed|recovery'")
    guest.run(f"nvme disconnect -n {nqn}")


def blktests(cluster, guest):
    """Runs the tests of the checkout in $BLKTESTS that accept an outside target."""
    nqn, uuid = cluster.add_subsystem("blktests", "16M")
    server = socket.create_server(("127.0.0.1", PORT + 83))

    def serve():
        while True:
            with server.accept()[0] as connection, connection.makefile() as stream:
                verb = stream.readline().split()[0]
                cluster.nvmeof("host add" if verb == "setup" else "host del", nqn=nqn, host_nqn=HOSTS[0])
                connection.sendall(b"done\n")

    threading.Thread(target=serve, daemon=True).start()
    # The guest runs no udev, so there are no events for `udevadm settle` to wait for.
    guest.run("ln -sf /bin/true /usr/local/bin/udevadm; modprobe -a loop configfs")
    guest.run("mountpoint -q /sys/kernel/config || mount -t configfs configfs /sys/kernel/config")
    environment = {
        "NVME_TARGET_CONTROL": pathlib.Path(__file__).absolute().with_name("_target.sh"),
        "NVMET_TRTYPES": "tcp",
        "NVME_IMG_SIZE": "4M",
        "TARGET_CONTROL": f"{HOST_FROM_GUEST}/{PORT + 83}",
        "TARGET_CONFIG": f"'blkdev-type=device trtype=tcp hostnqn={HOSTS[0]} hostid={IDS[0]} traddr={cluster.address} "
        f"trsvid={GATEWAYS['a']} subsysnqn={nqn} subsys-uuid={uuid}'",
    }
    variables = " ".join(f"{name}={value}" for name, value in environment.items())
    tests = [f"nvme/{number}" for number in BLKTESTS.split()]
    output = guest.run(f"cd {os.environ['BLKTESTS']}; {variables} ./check -o /tmp/results {' '.join(tests)}")
    assert output.count("[passed]") == len(tests), output
