"""The only current copy of two blocks rots while the other replica is away. One has changed meanwhile, but not its CRC.
The other is recovered by its hash. It is then quarantined on both replicas, as a block of an earlier release would be."""

import json
import mmap
import os
import subprocess

import rados
from harness import KERMES, Cluster, crc32c, run, until

BLOCK = 4096


def ending_in_its_crc():
    """Returns a random block. All of them have the same CRC32C."""
    body = os.urandom(BLOCK - 4)
    return body + crc32c(body).to_bytes(4, "little")


def stop(name):
    """Stops an OSD, and returns its command line and its device."""
    command = cluster.stop(name)
    return command, command[command.index("--device") + 1]


def change(device, block, index, bits):
    """Inverts bits of one byte wherever the device has this block."""
    with open(device, "r+b") as file, mmap.mmap(file.fileno(), 0) as disk:
        while (at := disk.find(block)) >= 0:
            disk[at + index] ^= bits
        disk.flush()


def first_block(name):
    try:
        return pool.read(name, BLOCK)
    except rados.IOError:
        return None


def restart(name, command):
    osd = int(name.removeprefix("osd."))
    until(f"{name} is down", lambda: not cluster.is_up(osd))
    cluster.start(name, command)
    until(f"{name} is up", lambda: cluster.is_up(osd))


with Cluster("own", "--osds=2", "--osd-size=1GiB", "--pool=p:2:1", f"--port={os.environ['PORT']}") as cluster:
    pool = cluster.client.open_ioctx("p")
    old, new, same = ending_in_its_crc(), ending_in_its_crc(), os.urandom(BLOCK)
    pool.write_full("changed", old)
    pool.write_full("same", same)
    away, _ = stop("osd.1")
    pool.write("changed", new)
    pool.write("same", b"later", BLOCK)
    # Damage in the journal's last record would pass for a torn write.
    pool.write_full("last", b"x")

    # The restart also loses the record of which blocks have changed.
    current, device = stop("osd.0")
    for block in new, same:
        change(device, block, 9, 1)
    restart("osd.0", current)
    restart("osd.1", away)
    until("the PG has recovered", lambda: cluster.states() == {"active+clean+inconsistent"})
    pg = cluster.command("osd map", pool="p", object="same")["pgid"]
    run("ceph", "--conf", cluster.conf, "pg", "repair", pg)
    assert first_block("changed") is None
    until("the unchanged block is read", lambda: first_block("same") == same)
    assert pool.read("same", 5, BLOCK) == b"later"

    pool.write_full("last", b"y")
    current, device = stop("osd.0")
    change(device, same, 0, 0xFF)
    away, device = stop("osd.1")
    change(device, same, 0, 0xFF)
    fsck = [KERMES, "store", "fsck", "--deep", "--format=json", "--device", device]
    faults = json.loads(subprocess.run(fsck, capture_output=True, check=False).stdout)["faults"]
    [name] = [fault["object"] for fault in faults if "quarantined" in fault["what"]]
    assert ":same:" in name and len(faults) == 2, faults
    assert run(KERMES, "store", "accept-blocks", "--device", device, name) == "1 blocks accepted, 0 still unreadable\n"
    restart("osd.0", current)
    restart("osd.1", away)
    run("ceph", "--conf", cluster.conf, "pg", "repair", pg)
    until("the accepted block is read", lambda: first_block("same") == same)
    assert first_block("changed") is None
    pool.close()
