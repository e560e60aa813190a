#!/usr/bin/python3
"""An append loses its reply, its pool takes 7,000 more writes, and eight PGs are merged into one. The resent append does not run
again. Before that, many short-lived clients have used the other PGs."""

import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import rados
from _rig import PORT, Rig, ends, write_all
from harness import run, until

CLIENT = """
import os, rados
client = rados.Rados(conffile=os.environ["CEPH_CONF"])
client.connect()
pool = client.open_ioctx("pool")
pool.write_full("journal", b"")
print(flush=True)
input()
sent = pool.aio_append("journal", b"once ")
sent.wait_for_complete()
print(sent.get_return_value(), flush=True)
client.shutdown()
"""


def fill(pool, names, count):
    write_all(pool, ((names[n % len(names)], 0, b".") for n in range(count)), depth=200)


def visit(names, count):
    with rados.Rados(conffile=rig.conf) as client, client.open_ioctx("pool") as own:
        fill(own, names, count)


def drop_replies(pid):
    """Drops what OSDs send to a process."""
    sockets = [line.split() for line in run("ss", "-tnpH").splitlines() if f"pid={pid}," in line]
    ports = ", ".join(words[3].split(":")[-1] for words in sockets if not words[4].endswith(f":{PORT}"))
    rule = f"type filter hook input priority 0; tcp dport {{ {ports} }} meta length > 100 drop;"
    run("nft", "-f", "-", input=f"table ip lossy {{ chain in {{ {rule} }}; }}")


# The firewall's rule stays in a network namespace of its own.
if sys.argv[1:] != ["--isolated"]:
    os.execvp("unshare", ["unshare", "--net", sys.executable, __file__, "--isolated"])
run("ip", "link", "set", "lo", "up")

with Rig(osds=3, size="400MiB") as rig:
    pool = rig.pool("pool", 8, 3)
    names = {rig.place(pool, f"o{n}")["pgid"]: f"o{n}" for n in range(60)}
    near = names.pop(rig.place(pool, "journal")["pgid"])
    far = list(names.values())
    assert len(far) == 7
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda n: visit([far[n % 7]], 1), range(2400)))
    for _ in range(3):
        visit(far, 1000)
    fill(pool, far, 30000)

    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    client = subprocess.Popen([sys.executable, "-c", CLIENT], text=True, bufsize=1, **pipes)
    try:
        client.stdout.readline()
        drop_replies(client.pid)
        client.stdin.write("\n")
        until("the append has run", lambda: pool.read("journal") == b"once ")
        client.send_signal(signal.SIGSTOP)

        fill(pool, [near], 7000)
        rig.set_pool("pool", "pg_num", 1)
        until("the PGs are merged", lambda: len(rig.pgs("pool")) == 1)
        rig.await_clean()
        client.send_signal(signal.SIGCONT)
        assert ends("the append", client.stdout.readline) == "0\n"
    finally:
        client.kill()
        client.wait()
    assert pool.read("journal") == b"once "
