#!/usr/bin/python3
"""Watches and notifications while their OSDs and clients die, through librados.

    CEPH_CONF=cluster/ceph.conf watch.py --kill 'kill -9 $(cat cluster/pids/osd.$OSD.pid)' --start 'COMMAND'

One client notifies two others of an object. Its primary is killed, and comes back; then one of the two
is killed, and later the other one is blocklisted. $OSD is the number of the OSD to kill. It also runs on
a cluster of real Ceph."""
import argparse
import json
import os
import re
import subprocess
import sys
import time

import rados

# The watch of the client that is killed expires soon. The other one outlasts the test, so only the blocklist ends it.
OBJECT, SHORT_TIMEOUT, LONG_TIMEOUT = "watched", 20, 3600
PATIENCE = 240


def connect():
    cluster = rados.Rados(conffile=os.environ["CEPH_CONF"])
    cluster.connect(timeout=PATIENCE)
    return cluster


def shell(command, **variables):
    return subprocess.run(command, shell=True, check=True, stdout=subprocess.PIPE, env={**os.environ, **variables}).stdout.decode()


def until(what, holds, seconds=PATIENCE):
    begin = time.monotonic()
    while not holds():
        if time.monotonic() - begin > seconds:
            sys.exit("not after %d s: %s" % (seconds, what))
        time.sleep(0.05)
    return time.monotonic() - begin


class Watcher:
    def __init__(self, pool, timeout):
        self.heard, self.errors = [], []
        self.cluster = connect()
        self.ioctx = self.cluster.open_ioctx(pool)
        self.watch = self.ioctx.watch(OBJECT, lambda notify, by, watch, data: self.heard.append(data), lambda *error: self.errors.append(error), timeout)


def watch_until_killed(pool):
    """A watcher in a process of its own."""
    child = subprocess.Popen([sys.executable, __file__, "--pool", pool, "--only-watch"], stdout=subprocess.PIPE)
    child.stdout.readline()
    return child


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pool", default="rbd")
    parser.add_argument("--kill", help="shell command that kills the OSD of number $OSD")
    parser.add_argument("--start", help="shell command that starts it again")
    parser.add_argument("--only-watch", action="store_true")
    args = parser.parse_args()
    if args.only_watch:
        watcher = Watcher(args.pool, SHORT_TIMEOUT)
        print("ready", flush=True)
        return time.sleep(600)
    cluster = connect()
    ioctx = cluster.open_ioctx(args.pool)
    ioctx.write_full(OBJECT, b"x")

    def watchers():
        return shell("rados -p %s listwatchers %s" % (args.pool, OBJECT)).count("watcher=")

    def notify(text, expect=True):
        try:
            answered = ioctx.notify(OBJECT, text, PATIENCE * 1000 if expect else 1000)
        except rados.TimedOut:
            answered = False
        if answered != expect:
            sys.exit("notification %r: all have answered: %s" % (text, answered))

    one = Watcher(args.pool, LONG_TIMEOUT)
    two = watch_until_killed(args.pool)
    until("two watch", lambda: watchers() == 2)
    notify("first")
    if args.kill:
        mapped = json.loads(shell("ceph osd map %s %s -f json" % (args.pool, OBJECT)))
        primary = str(mapped["acting_primary"])
        shell(args.kill, OSD=primary)
        pause = until("heard without osd.%s" % primary, lambda: ioctx.notify(OBJECT, "without", PATIENCE * 1000))
        print("heard %.1f s after the primary was killed" % pause)
        if watchers() != 2:
            sys.exit("watchers are lost with the primary")
        shell(args.start)
        until("osd.%s is back" % primary, lambda: "HEALTH_OK" in shell("ceph health"))
        notify("back")
    two.kill()
    notify("one is dead", expect=False)
    gone = until("the dead one is forgotten", lambda: watchers() == 1)
    print("a dead watcher is gone after %.1f s" % gone)
    notify("alone")
    if one.errors:
        sys.exit("the watch of the one who lives had errors: %s" % one.errors)
    heard = [data.decode(errors="replace") for data in one.heard]
    wanted = ["first"] + (["back"] if args.kill else []) + ["one is dead", "alone"]
    if [text for text in heard if text in wanted] != wanted:
        sys.exit("heard %s, not %s" % (heard, wanted))
    address = re.search(r"[0-9.]+:\d+/\d+", one.cluster.get_addrs()).group()
    shell("ceph osd blocklist add %s 3600" % address)
    # Real Ceph looks at them when the next map comes.
    until("the blocklisted one is gone", lambda: watchers() == 0)
    shell("ceph osd blocklist rm %s" % address)
    ioctx.remove_object(OBJECT)
    print("%d notifications heard" % len(heard))
    # The blocklisted client would wait for its watch to end.
    sys.stdout.flush()
    os._exit(0)


if __name__ == "__main__":
    main()
