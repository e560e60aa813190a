"""Other cards, drives and kernel settings than a guest usually has. The script starts a guest, and runs itself in it.

Arguments name the checks to run; by default all do.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

from harness import KERMES, Cluster, run, until

ADDRESS = "10.0.2.15:21200"
WAYS = ("cm", "tcp")
# The guest does not see the host's temporary directory.
CARDS = pathlib.Path(KERMES).with_name("cards.so")
RELEASE = pathlib.Path(os.environ["KERMES_RELEASES"], "2462514/kermes")
HUGE_PAGES = pathlib.Path("/sys/kernel/mm/hugepages")
# Two NUMA nodes, and a drive with native multipath.
MACHINE = (
    "-object memory-backend-ram,id=m0,size=2G -numa node,memdev=m0,cpus=0 "
    "-object memory-backend-ram,id=m1,size=2G -numa node,memdev=m1,cpus=1 "
    "-device nvme-subsys,id=paths,nqn=paths -device nvme,id=path,serial=multipath,subsys=paths "
    "-drive file=multipath,if=none,id=multipath,format=raw,cache=unsafe -device nvme-ns,drive=multipath,bus=path"
)


def end(card="", program=KERMES, options=""):
    """Describes one end of `bench msgr`. `card` is one of those in cards.c."""
    return ["env", f"LD_PRELOAD={CARDS}", f"CARD={card}", program, "bench", "msgr"], options.split()


def command(which, words, way):
    prefix, options = which
    # An emulated peer may acknowledge later than the default timeout allows.
    timeout = [] if "--rdma-timeout" in options else ["--rdma-timeout", "18"]
    rdma = ["--transport", "rdma", "--rdma-device", "rxe0", "--rdma-setup", way]
    return [*prefix, *words, *rdma, *timeout, *options]


@contextlib.contextmanager
def server(which, way):
    with subprocess.Popen(command(which, ["server", "--listen", ADDRESS], way), stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout.readline().startswith(b"listening")
            if way == "cm":
                until("rdma_cm listens", lambda: "LISTEN" in run("rdma", "resource", "show", "cm_id"), 60)
            yield process
        finally:
            process.kill()


def attempt(which, way, load):
    seconds = [] if "--seconds" in load else ["--seconds", "2"]
    words = ["client", ADDRESS, "--warm-up", "0", *seconds, "--verify", "--json", *load.split()]
    return subprocess.run(command(which, words, way), capture_output=True, text=True, timeout=120, check=False)


def client(which, way, load="--bs 10k --depth 8 --connections 2", is_rdma=True):
    """Runs a client that verifies every byte, and returns its result, with what it has logged as "log"."""
    done = attempt(which, way, load)
    assert done.returncode == 0, f"{which} by {way}: {done.stderr}"
    result = json.loads(done.stdout)
    assert result["messages"] > 0, result
    assert result["over_rdma"] == (result["connections"] if is_rdma else 0), f"{which} by {way}: {result} {done.stderr}"
    return {**result, "log": done.stderr}


def held(kind):
    return run("rdma", "resource", "show", kind).count(" pid ")


def write(path, text):
    pathlib.Path(path).write_text(f"{text}\n")


def no_shared_receive_queue():
    for way in WAYS:
        with server(end("e810"), way):
            regions = []
            # The buffers of sixteen connections fill a region, so a leak needs another one in each round.
            for _ in range(3):
                client(end("e810"), way, "--bs 1k --depth 1 --connections 12")
                until("the queue pairs are gone", lambda: held("qp") == 0)
                regions.append(held("mr"))
            assert len(set(regions)) == 1 and held("srq") == 0, regions
            client(end("e810"), way, "--bs 10k --depth 64")
            client(end(), way, "--bs 200k --depth 2")


def broadcom_closes():
    for way in WAYS:
        with server(end("broadcom"), way) as process:
            attempt(end(), way, "--bs 1k --depth 1")
            until("the queue pairs are gone", lambda: held("qp") == 0)
            assert process.poll() is None, f"the server has ended with {process.returncode}"
            client(end(), way)


def broadcom_small_messages():
    with server(end(), "cm"):
        client(end("broadcom"), "cm", "--bs 64 --depth 32")


def iwarp():
    with server(end(), "cm"):
        assert "only RoCE and InfiniBand" in client(end("iwarp"), "cm", is_rdma=False)["log"]


def two_mtus():
    for way in WAYS:
        with server(end("mtu512"), way):
            client(end(), way)
        with server(end(), way):
            client(end(options="--rdma-mtu 512"), way)


def changed_mtu():
    for way in WAYS:
        run("ip", "link", "set", "eth0", "mtu", 700)
        with server(end(), way):
            assert "path MTU 512" in client(end("counting"), way)["log"]
            run("ip", "link", "set", "eth0", "mtu", 1500)
            log = client(end("counting"), way)["log"]
            assert "path MTU 1024" in log, log


def port_is_queried_once():
    with server(end(), "cm"):
        queries = client(end("counting"), "cm")["log"].count("the port is queried")
        assert queries == 1, queries


def bounded_turns():
    for way in WAYS:
        with server(end(), way):
            log = attempt(end("dying"), way, "--bs 1k --depth 1 --connections 24").stderr
        for step in ("created", "stopped"):
            counts = [int(count) for count in re.findall(rf"{step} (\d+)", log)]
            assert 0 < max(counts) <= 8 < sum(counts), f"by {way}: {log}"


def timeout_below_the_cards():
    with server(end(), "cm"):
        log = attempt(end("counting", options="--rdma-timeout 16"), "cm", "--bs 1k --depth 1").stderr
        assert "--rdma-timeout 16 acts as 17" in log, log


def narrow_path():
    for way in WAYS:
        with server(end("narrow"), way):
            client(end(), way, is_rdma=False)


def released_peers():
    for way in WAYS:
        for accepting, connecting in ((RELEASE, KERMES), (KERMES, RELEASE)):
            with server(end(program=accepting), way):
                client(end(program=connecting), way)
                client(end(program=connecting), way, "--bs 600k --depth 2 --seconds 4")


def large_data():
    with server(end(), "cm"):
        result = client(end("counting"), "cm", "--bs 4M --depth 1 --seconds 20")
    assert result["rdma_direct_bytes"] > 100 * result["rdma_copied_bytes"], result
    posts, requests, signals, exposed, ordered = map(int, result["log"].split("counted")[1].split())
    # The data is echoed, so the client does the work of both ends once. The session itself takes some messages.
    transfers, session = round(result["rdma_direct_bytes"] / (4 << 20)), 10
    print(f"{transfers} transfers: {requests} work requests in {posts} posts")
    assert requests - session <= 64 * transfers and posts - session <= 8 * transfers
    assert (signals, exposed, ordered) == (posts, 0, 0), result["log"]


def only_offers_can_be_read():
    with server(end(), "cm"):
        for card, connections in (("beyond", 1), ("late", 1), ("foreign", 2)):
            done = attempt(end(card), "cm", f"--bs 64k --depth 1 --seconds 20 --connections {connections}")
            # That is IBV_WC_REM_ACCESS_ERR.
            assert "a completion has status 10" in done.stderr, f"{card}: {done.stderr}"
        until("the queue pairs are gone", lambda: held("qp") == 0)
        client(end(), "cm", "--bs 64k --depth 16")


def no_windows():
    for card in ("broadcom", "no-keys"):
        with server(end(card), "cm"):
            assert client(end(), "cm", "--bs 100k --depth 2")["rdma_direct_bytes"] == 0


def old_library():
    """ConnectX binds no windows with a release of rdma-core that would overflow its send queue."""
    os.mkdir("/tmp/old")
    shutil.copy(next(pathlib.Path("/usr/lib").glob("*/libibverbs.so.1")), "/tmp/old/libibverbs.so.1.14.40.0")
    os.symlink("libibverbs.so.1.14.40.0", "/tmp/old/libibverbs.so.1")
    prefix, options = end("counting")
    with server((["env", "LD_LIBRARY_PATH=/tmp/old", *prefix], options), "cm"):
        assert client(end(), "cm", "--bs 100k --depth 2")["rdma_direct_bytes"] == 0


def two_cards():
    """The cluster network has a card of its own. Clients on the other card use TCP, and both ends say so."""
    run("ip", "link", "add", "back0", "up", "type", "dummy")
    run("ip", "address", "add", "10.9.0.1/24", "dev", "back0")
    run("rdma", "link", "add", "rxe1", "type", "rxe", "netdev", "back0")
    shape = ["--host", "10.0.2.15", "--osds", 1, "--osd-size", "128MiB", "--pool", "rbd:1:1"]
    with Cluster("/tmp/two", *shape) as cluster:

        def falls_back(device):
            serve = [KERMES, "rbd", "serve", "absent", "--nbd", "/tmp/nbd", "--conf", cluster.conf]
            serve += ["--transport", "rdma", "--rdma-device", device]
            return "trying TCP" in subprocess.run(serve, capture_output=True, text=True, check=False).stderr

        def is_reported():
            return falls_back("rxe0") and "on another card" in str(cluster.command("health", detail="detail"))

        conf = pathlib.Path(cluster.conf).read_text() + "[osd]\nms_type = async+rdma\ncluster_addr = 10.9.0.1\n"
        for is_cm in ("true", "false"):
            cluster.stop("osd.0")
            write(cluster.conf, f"{conf}[global]\nms_async_rdma_cm = {is_cm}")
            cluster.up()
            until("nothing has fallen back", lambda: "OSD_RDMA_FALLBACK" not in cluster.checks())
            until(f"health names the other card, with rdma_cm {is_cm}", is_reported, pause=3)
        run("ip", "link", "set", "back0", "down")
        assert falls_back("rxe1"), "a client whose port is down says nothing"


def overcommitted_receives():
    for way in WAYS:
        with server(end("small"), way):
            client(end(), way, "--bs 10k --depth 8 --connections 4")
            client(end("small"), way, "--bs 70k --depth 4 --connections 4 --seconds 4")


def huge_pages():
    def free():
        return [int((HUGE_PAGES / f"hugepages-{size}kB/free_hugepages").read_text()) for size in (2048, 1048576)]

    write(HUGE_PAGES / "hugepages-2048kB/nr_hugepages", 16)
    assert free() == [16, 1], free()
    with server(end(), "cm"):
        client(end(), "cm")
        small, large = free()
        assert small < 16 and large == 1, (small, large)


def encrypted_volume():
    """An OSD on dm-crypt over a volume on a multipath drive, where io_uring is disabled as on RHEL 9."""
    controller = next(c for c in pathlib.Path("/sys/class/nvme").iterdir() if "multipath" in (c / "serial").read_text())
    path = until("the drive appears", lambda: next(controller.glob("nvme*c*n*"), None))
    drive = re.sub(r"c\d+", "", path.name)
    # QEMU's firmware gives a device no node, and the guest has too little memory for a share above the minimum.
    for file, text in ((controller / "numa_node", 1), (pathlib.Path("/proc/meminfo"), f"MemTotal: {96 << 20} kB")):
        write(f"/tmp/{file.name}", text)
        run("mount", "--bind", f"/tmp/{file.name}", file)
    run("modprobe", "-a", "dm-crypt", "xts", "aes_generic")
    sectors = 2_000_000
    for name, target in (
        ("volume", f"linear /dev/{drive} 2048"),
        ("secret", f"crypt aes-xts-plain64 {os.urandom(64).hex()} 0 /dev/dm-0 0"),
    ):
        run("dmsetup", "create", "--noudevsync", name, "--table", f"0 {sectors} {target}")
    write("/proc/sys/kernel/io_uring_disabled", 2)
    try:
        run(KERMES, "dev", "up", "--dir", "/tmp/d", "--osds", 1, "--device", "/dev/dm-1", "--force")
        log = "".join(file.read_text() for file in pathlib.Path("/tmp/d").rglob("osd.0.log"))
        for text in (f"on dm-1 over {drive}: ", "CPUs of NUMA node 1", "`sysctl kernel.io_uring_disabled=0` allows it"):
            assert text in log, f"no '{text}' in {log}"
        ceph = ["ceph", "--conf", "/tmp/d/ceph.conf"]
        assert run(*ceph, "osd", "crush", "get-device-class", "osd.0").strip() == "nvme"
        # Half of the memory, for three drives.
        assert str(16 << 30) in run(*ceph, "tell", "osd.0", "config", "get", "osd_memory_target")
    finally:
        write("/proc/sys/kernel/io_uring_disabled", 0)
        run(KERMES, "dev", "down", "--dir", "/tmp/d")


CHECKS = [
    large_data,
    only_offers_can_be_read,
    no_windows,
    old_library,
    overcommitted_receives,
    no_shared_receive_queue,
    broadcom_closes,
    broadcom_small_messages,
    iwarp,
    two_mtus,
    changed_mtu,
    port_is_queried_once,
    bounded_turns,
    timeout_below_the_cards,
    narrow_path,
    huge_pages,
    released_peers,
    encrypted_volume,
    two_cards,
]

if __name__ == "__main__" and "KERMES_VM" in os.environ:
    here = pathlib.Path(__file__).resolve()
    run("cc", "-shared", "-fPIC", "-o", CARDS, here.with_name("cards.c"))
    run("truncate", "-s", "1G", "multipath")
    variables = [f"{name}={os.environ[name]}" for name in ("KERMES", "KERMES_RELEASES", "PYTHONPATH")]
    machine = [os.environ["KERMES_VM"], "-t", "1500", "-Q", MACHINE, "-k", "default_hugepagesz=1G hugepages=1"]
    sys.exit(subprocess.call([*machine, "--", "env", *variables, sys.executable, here, *sys.argv[1:]]))
elif __name__ == "__main__":
    for check in CHECKS:
        if check.__name__ in sys.argv[1:] or not sys.argv[1:]:
            check()
            print(f"{check.__name__}: passed", flush=True)
