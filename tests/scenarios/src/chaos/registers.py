"""Threads that write, append to, read and remove a few objects, all at once, until standard input ends.

Each operation is a line: object, thread, what, when it was called and when it was answered, in nanoseconds.
Objects hold the numbers that were written to them, so that a reader sees which changes it has seen. After
OPERATIONS on an object another one takes its place: the check of a history needs short ones.
"""

import itertools
import os
import random
import struct
import sys
import threading
import time

import rados

THREADS = 6
OBJECTS = 4
OPERATIONS = 100

cluster = rados.Rados(conffile=os.environ["CEPH_CONF"])
cluster.connect(timeout=60)
pool = cluster.open_ioctx("p1")
gate = threading.Lock()
numbers = itertools.count(1)
used = [0] * OBJECTS
ended = threading.Event()


def act(name, number):
    """Performs one operation and says which it was."""
    chosen = random.random()
    if chosen < 0.25:
        pool.write_full(name, struct.pack("<Q", number))
        return f"write {number}"
    if chosen < 0.45:
        pool.append(name, struct.pack("<Q", number))
        return f"append {number}"
    try:
        if chosen < 0.55:
            pool.remove_object(name)
            return "remove"
        data = pool.read(name, 1 << 20)
    except rados.ObjectNotFound:
        return "missing"
    return "read " + ",".join(str(n) for (n,) in struct.iter_unpack("<Q", data))


def work(thread):
    while not ended.is_set():
        with gate:
            place = random.randrange(OBJECTS)
            used[place] += 1
            name = f"register.{place}.{used[place] // OPERATIONS}"
            number = next(numbers)
        called = time.monotonic_ns()
        what = act(name, number)
        answered = time.monotonic_ns()
        with gate:
            print(name, thread, called, answered, what, flush=True)


threads = [threading.Thread(target=work, args=(n,)) for n in range(THREADS)]
for thread in threads:
    thread.start()
sys.stdin.read()
ended.set()
for thread in threads:
    thread.join()
# The threads of librados must not outlive what they use.
pool.close()
cluster.shutdown()
