"""_writer.py PAUSE POOL..: appends to objects, with a thread for each pool, and verifies them, until standard input ends.

For each line of input it prints the number of writes and the longest one in milliseconds, since the line before.
"""

import os
import random
import sys
import threading
import time
import traceback

import rados

ending = threading.Event()
waits = []


def write(pool, name):
    expected = {f"{name}-{n}": b"" for n in range(16)}
    while not ending.wait(float(sys.argv[1])):
        # An append shows a write that was lost as well as one that was applied twice.
        key, data, begin = random.choice(list(expected)), random.randbytes(64), time.monotonic()
        pool.append(key, data)
        expected[key] += data
        assert pool.read(key, 1 << 24) == expected[key], key
        waits.append(time.monotonic() - begin)
    for key, data in expected.items():
        assert not data or pool.read(key, 1 << 24) == data, key


def fail(hook):
    traceback.print_exception(hook.exc_value)
    os._exit(1)


threading.excepthook = fail
with rados.Rados(conffile="/etc/ceph/ceph.conf") as cluster:
    threads = [threading.Thread(target=write, args=(cluster.open_ioctx(pool), f"{os.getpid()}-{n}")) for n, pool in enumerate(sys.argv[2:])]
    for thread in threads:
        thread.start()
    for _ in sys.stdin:
        done, waits = waits, []
        print(len(done), round(1000 * max(done, default=0)), flush=True)
    ending.set()
    for thread in threads:
        thread.join()
