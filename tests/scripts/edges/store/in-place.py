"""Small overwrites are rewritten in place as the option says, and none is lost when the OSDs are killed meanwhile.

The store is in a file, or on the block device that `$DEVICE` names, whose contents are lost.
"""

import json
import os
import random
import subprocess
import time

from harness import Cluster

KERMES, PORT = os.environ["KERMES"], int(os.environ["PORT"])
DEVICE = os.environ.get("DEVICE")
BLOCK, BLOCKS, OBJECTS = 4096, 1024, 4
generator = random.Random(1)
model = [bytearray(generator.randbytes(BLOCK * BLOCKS)) for _ in range(OBJECTS)]
store = ["--device", DEVICE, "--force"] if DEVICE else ["--osd-size", "1GiB"]
cluster = Cluster("own", "--port", PORT, "--web-port", PORT + 90, "--osds", 1, "--pool", "rbd:1:4", *store)


def tell(prefix, **arguments):
    command = json.dumps({"prefix": prefix, "format": "json", **arguments})
    code, output, error = cluster.client.osd_command(0, command, b"")
    assert code == 0, error
    return output


def set_policy(policy):
    tell("config set", var="seastore_rewrite_in_place", val=[policy])


def blocks(counter):
    sections = json.loads(tell("perf dump"))
    shards = [sections[name] for name in sections if name.startswith("store-shard-")]
    return sum(shard[counter] for shard in shards) // BLOCK


def until(what, condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.02)


def fill():
    for number, data in enumerate(model):
        io.write_full(f"o{number}", bytes(data))


def scatter(rounds):
    for _ in range(rounds):
        writes = []
        for _ in range(16):
            number = generator.randrange(OBJECTS)
            offset = generator.randrange(BLOCKS) * BLOCK
            data = generator.randbytes(BLOCK)
            model[number][offset : offset + BLOCK] = data
            writes.append(io.aio_write(f"o{number}", data, offset))
        for write in writes:
            write.wait_for_complete()
            assert write.get_return_value() == 0


def verify():
    for number, data in enumerate(model):
        assert io.read(f"o{number}", len(data)) == data, f"o{number} differs"


with cluster:
    io = cluster.client.open_ioctx("rbd")

    # By default an OSD at rest does it, without any further request. The last writes of each object wait for a later record.
    fill()
    scatter(100)
    until("the blocks have returned", lambda: blocks("in_place_bytes") > 1000)
    until("the backlog is empty", lambda: blocks("displaced_bytes") < 200)
    verify()

    set_policy("never")
    fill()
    before = blocks("displaced_bytes")
    scatter(20)
    assert blocks("displaced_bytes") <= before

    for _ in range(2):
        set_policy("always")
        fill()
        before = blocks("in_place_bytes")
        while blocks("in_place_bytes") < before + 500:
            scatter(10)
        cluster.kill("osd.0")
        cluster.down()
        fsck = [KERMES, "store", "fsck", "--deep", "--device", DEVICE or "own/osd.0/block"]
        subprocess.run(fsck, check=True)
        cluster.up()
        verify()
