#!/usr/bin/python3
"""Each of three hosts goes silent with its monitor and its OSD, and returns. docs/method.md#a-silent-host

No write of librbd or of our library may wait for more than PAUSE_MAX, and no OSD of another host may go down. With
`write IMAGE`, it is one of the writers.
"""

import os
import random
import re
import select
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import rados
import rbd
from harness import KERMES, PATIENCE, Cluster, run, until

from _network import Network

# The grace and one second, and as much again for a busy machine.
PAUSE_MAX = 8
# Longer than the leader waits for a beacon.
SILENCE = 25
BLOCK = 4096
OBJECTS = 16
OBJECT_BYTES = 1 << 20
PORT = os.environ["PORT"]
HOSTS = {"first": ("mon.a", "osd.0"), "second": ("mon.b", "osd.1"), "third": ("mon.c", "osd.2")}
LIBRARIES = {"librbd": [], "kermes": [KERMES, "run", "--no-fallback", "--"]}
# Each has a monitor of its own choice, and one write in flight.
WRITERS_PER_LIBRARY = 3


def write(name):
    """Answers each line of its input with the longest wait since the last one. Checks its data when the input ends."""
    client = rados.Rados(conffile=os.environ["CEPH_CONF"], conf={"rbd_cache": "false"})
    client.connect()
    image = rbd.Image(client.open_ioctx("rbd"), name)
    written, longest = {}, 0
    while True:
        offset, data = random.randrange(OBJECTS) * OBJECT_BYTES, random.randbytes(BLOCK)
        began = time.monotonic()
        image.write(data, offset)
        longest, written[offset] = max(longest, time.monotonic() - began), data

        if select.select([sys.stdin], [], [], 0.02)[0]:
            if not sys.stdin.readline():
                break
            print(longest, flush=True)
            longest = 0

    assert all(image.read(offset, BLOCK) == data for offset, data in written.items()), "a write is lost"
    image.close()


def move_to_hosts(cluster, network):
    """`kermes dev up` starts all daemons on one address. This restarts each on its host."""
    commands = {name: cluster.stop(name) for name in reversed(cluster.daemons())}
    mon_host = ",".join(f"v2:{network.addresses[host]}:{PORT}" for host in HOSTS)
    conf = Path(cluster.conf)
    conf.write_text(re.sub("mon host = .*", f"mon host = {mon_host}", conf.read_text()))
    for host, (mon, osd) in HOSTS.items():
        address = network.addresses[host]
        cluster.start(mon, network.command_on(host, [*commands[mon], "--listen", f"{address}:{PORT}"]))
        commands[osd][commands[osd].index("--listen") + 1] = f"{address}:{int(PORT) + 10}"
        cluster.start(osd, network.command_on(host, commands[osd]))


def status(*words):
    return run("ceph", *words, timeout=PATIENCE)


def is_well():
    is_clean = re.match(r"(\d+) pgs: \1 active\+clean;", status("pg", "stat"))
    return is_clean and "3 up" in status("osd", "stat") and "quorum 0,1,2" in status("mon", "stat")


def boots():
    """The epoch in which each OSD has last come up."""
    return dict(re.findall(r"(osd\.\d+) .* up_from (\d+)", status("osd", "dump")))


def start_writer(library, image):
    run("rbd", "create", "--size", f"{OBJECTS}M", "--object-size", "1M", f"rbd/{image}")
    command = [*LIBRARIES[library], sys.executable, __file__, "write", image]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)


def longest_wait(writer):
    writer.stdin.write("\n")
    assert select.select([writer.stdout], [], [], PATIENCE)[0], "a write does not end"
    return float(writer.stdout.readline())


def report(event, writers):
    """Prints the longest wait of each library, and returns the longest of all."""
    waits = {library: max(map(longest_wait, own)) for library, own in writers.items()}
    print(f"{event}: " + ", ".join(f"{library} {seconds:.1f} s" for library, seconds in waits.items()), flush=True)
    return max(waits.values())


def lose_each_host(network, writers):
    longest = 0
    for host, (_, osd) in HOSTS.items():
        before = boots()
        network.disconnect(host)
        time.sleep(SILENCE)
        longest = max(longest, report(f"the {host} host is silent", writers))

        network.connect(host)
        until("the cluster is well again", is_well, pause=2)
        longest = max(longest, report(f"the {host} host has returned", writers))
        rebooted = [name for name, epoch in boots().items() if epoch != before[name]]
        assert rebooted == [osd], f"{rebooted} have been down"
    return longest


def main(directory):
    network = Network(HOSTS)
    layout = ["--mons", 3, "--osds", 3, "--osd-size", "512MiB", "--pool", "rbd:3:16"]
    with Cluster(directory, "--port", PORT, *layout) as cluster:
        os.environ["CEPH_CONF"] = cluster.conf
        move_to_hosts(cluster, network)
        until("the cluster is well", is_well, pause=2)

        numbers = range(WRITERS_PER_LIBRARY)
        writers = {library: [start_writer(library, f"{library}{n}") for n in numbers] for library in LIBRARIES}
        everybody = [writer for own in writers.values() for writer in own]
        try:
            time.sleep(5)
            report("nothing has happened", writers)
            longest = lose_each_host(network, writers)
            for writer in everybody:
                writer.stdin.close()
                assert writer.wait(PATIENCE) == 0, "a writer has failed its check"
        finally:
            for writer in everybody:
                writer.kill()

    print(f"the longest write took {longest:.1f} s")
    assert longest <= PAUSE_MAX


if __name__ == "__main__":
    if sys.argv[1:2] == ["write"]:
        write(sys.argv[2])
    else:
        with tempfile.TemporaryDirectory() as temporary:
            main(Path(temporary, "cluster"))
