"""`kermes rbd serve` with several threads, of which only the first has the exclusive lock and the object map."""

import json
import random
import signal
import subprocess
import threading

import rbd
from _clients import WRITE, Nbd, Refused, connect
from harness import until

OBJECT, BLOCK, OBJECTS = 1 << 16, 4096, 16
SIZE = OBJECTS * OBJECT
OPTIONS = ("--threads", 3, "--busy-poll-us", 0)

cluster = connect()
io = cluster.open_ioctx("rbd")


def block(number):
    return number.to_bytes(4, "little") * (BLOCK // 4)


def first_thread_switches(server):
    pid = server.process.pid
    with open(f"/proc/{pid}/task/{pid}/status") as status:
        return sum(int(line.split()[1]) for line in status if "voluntary" in line)


def until_direct(connection, request):
    """Repeats a request until the first thread has no part in it."""

    def is_direct():
        before = first_thread_switches(connection)
        for _ in range(40):
            request()
        return first_thread_switches(connection) - before < 10

    until("requests stay on their thread", is_direct)


def write_directly(connection, data, offset):
    until_direct(connection, lambda: connection.write(data, offset))


def contents(name, snapshot=None):
    """What librbd reads. It trusts the object map, as it takes the lock or reads a snapshot."""
    with rbd.Image(io, name, snapshot=snapshot) as image:
        if not snapshot:
            image.lock_acquire(rbd.RBD_LOCK_MODE_EXCLUSIVE)
        assert image.flags() == 0, "the object map is valid"
        return image.read(0, image.size())


def changed_objects(name, since):
    changed = []
    with rbd.Image(io, name, read_only=True) as image:
        image.diff_iterate(
            0,
            SIZE,
            since,
            lambda offset, *_: changed.append(offset // OBJECT),
            whole_object=True,
        )
    return changed


def snapshots_discards_and_resizes_reach_every_thread():
    rbd.RBD().create(io, "plain", SIZE, order=16)
    with Nbd("plain", *OPTIONS) as first, rbd.Image(io, "plain") as image:
        second = first.another()
        write_directly(second, block(1), OBJECT)
        until_direct(second, lambda: second.read(OBJECT, BLOCK))

        image.create_snap("one")
        write_directly(second, block(2), OBJECT)
        assert contents("plain", "one")[OBJECT : OBJECT + BLOCK] == block(1)
        assert changed_objects("plain", "one") == [1]

        write_directly(second, block(3), 2 * OBJECT)
        first.write_zeroes(2 * OBJECT, OBJECT)
        assert second.read(2 * OBJECT, BLOCK) == bytes(BLOCK)
        second.write(block(4), 2 * OBJECT)
        assert first.read(2 * OBJECT, BLOCK) == block(4)

        # librbd takes the lock and removes the object.
        write_directly(second, block(5), 3 * OBJECT)
        image.discard(3 * OBJECT, OBJECT)
        second.write(block(6), 3 * OBJECT)

        write_directly(second, block(7), SIZE - BLOCK)
        image.resize(SIZE - OBJECT)
        for request in (
            lambda: second.write(block(8), SIZE - BLOCK),
            lambda: second.read(SIZE - BLOCK, BLOCK),
        ):
            assert errno_of(request) == 22
    data = contents("plain")
    for index, number in ((1, 2), (2, 4), (3, 6)):
        assert data[index * OBJECT :][:BLOCK] == block(number)


def errno_of(request):
    try:
        request()
    except Refused as refusal:
        return refusal.errno
    return 0


def breaking_the_lock_fences_every_thread():
    rbd.RBD().create(io, "fenced", SIZE, order=16)
    first = Nbd("fenced", *OPTIONS)
    second = first.another()
    write_directly(second, block(1), 0)
    first.process.send_signal(signal.SIGSTOP)
    with rbd.Image(io, "fenced") as image:
        (owner,) = image.lock_get_owners()
        image.lock_break(rbd.RBD_LOCK_MODE_EXCLUSIVE, owner["owner"])
        image.write(block(2), 0)
        # The second thread sends this before the first has heard of anything.
        second.send(WRITE, 0, BLOCK, block(3))
        first.process.send_signal(signal.SIGCONT)
        first.process.wait()
        assert image.read(0, BLOCK) == block(2)


def writers_of_a_clone_lose_nothing_while_librbd_interferes():
    rbd.RBD().create(io, "parent", SIZE, order=16)
    model = bytearray(random.Random(0).randbytes(SIZE))
    with rbd.Image(io, "parent") as image:
        image.write(bytes(model), 0)
        image.create_snap("base")
        image.protect_snap("base")
    rbd.RBD().clone(io, "parent", "base", io, "clone", order=16)
    stop, failures, snapshots = threading.Event(), [], {}

    def write(connection, index):
        """Writer N has the Nth block of every object."""
        chance = random.Random(index)
        try:
            while not stop.is_set():
                offset = chance.randrange(OBJECTS) * OBJECT + index * BLOCK
                assert connection.read(offset, BLOCK) == model[offset:][:BLOCK]
                model[offset : offset + BLOCK] = data = chance.randbytes(BLOCK)
                connection.write(data, offset)
        except (AssertionError, OSError, Refused) as error:
            failures.append(error)

    with Nbd("clone", *OPTIONS) as first, rbd.Image(io, "clone") as image:
        connections = (first, first.another(), first.another())
        writers = [
            threading.Thread(target=write, args=(connection, index))
            for index, connection in enumerate(connections)
        ]
        for writer in writers:
            writer.start()
        for step in range(6):
            stop.wait(0.4)
            image.create_snap(f"s{step}")
            snapshots[f"s{step}"] = contents("clone", f"s{step}")
            if step == 2:
                image.flatten()
            if step == 4:
                model[-BLOCK:] = block(step)
                image.write(block(step), SIZE - BLOCK)
        stop.set()
        for writer in writers:
            writer.join()
    assert not failures, failures
    assert contents("clone") == model
    for name, data in snapshots.items():
        assert contents("clone", name) == data, f"snapshot {name} has changed"
    subprocess.run(["rbd", "--no-progress", "object-map", "check", "clone"], check=True)
    info = subprocess.check_output(["rbd", "info", "--format", "json", "clone"])
    assert json.loads(info)["flags"] == []


def limits_count_all_threads_together():
    rbd.RBD().create(io, "limited", SIZE, order=16)
    with rbd.Image(io, "limited") as image:
        image.config_set("rbd_qos_iops_limit", "100000")
    with Nbd("limited", *OPTIONS) as first:
        second = first.another()
        for request in (
            lambda: second.write(block(1), 0),
            lambda: second.read(0, BLOCK),
        ):
            before = first_thread_switches(first)
            for _ in range(400):
                request()
            assert first_thread_switches(first) - before > 200


snapshots_discards_and_resizes_reach_every_thread()
breaking_the_lock_fences_every_thread()
writers_of_a_clone_lose_nothing_while_librbd_interferes()
limits_count_all_threads_together()
