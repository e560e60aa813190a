#!/usr/bin/python3
"""Runs ceph_test_rados on each kind of pool while OSDs are killed and restarted.

That program sends random operations, and compares every read of an object or a snapshot with a model in its memory.
"""

import argparse
import collections
import contextlib
import re
import subprocess
import sys

from _cluster import PORT, RELEASES, cluster, release_directory

OSDS = 4
# Each pool as `dev up --pool` takes it, and the program's options for it.
POOLS = {
    "replicated:3:8": ["--balance-reads"],
    "pool-snapshots:3:8": ["--pool-snaps"],
    "erasure-coded:2+2:8": [],
}
WEIGHTS = {
    "read": 100,
    "write": 50,
    "write_excl": 50,
    "writesame": 20,
    "append": 50,
    "append_excl": 20,
    "delete": 50,
    "snap_create": 50,
    "snap_remove": 50,
    "rollback": 50,
    "copy_from": 50,
    "setattr": 25,
    "rmattr": 25,
}
SHAPE = "--objects 40 --max-in-flight 16 --size 200000 --min-stride-size 20000 --max-stride-size 40000 --max-seconds 0"
# An OSD is killed or restarted after this many operations.
PHASE_OPERATIONS = 150


def restart(running):
    return running.begin_up(stdout=subprocess.DEVNULL)


def wait_until_clean(running, starting):
    # `dev up` waits for a minute, and recovery on a busy machine can take longer.
    for _ in range(3):
        if starting.wait() == 0:
            return
        starting = restart(running)
    if starting.wait() != 0:
        sys.exit("the PGs do not become clean")


def check_pool(running, release, pool, options, victims):
    """Runs the program. Its own progress times the faults, so each victim is killed while it runs."""
    operations = (2 * len(victims) + 1) * PHASE_OPERATIONS
    command = [release_directory(release) / "run", "timeout", "1800", "ceph_test_rados", "--pool", pool, *options]
    command += ["--max-ops", str(operations), *SHAPE.split()]
    for name, weight in WEIGHTS.items():
        command += ["--op", name, str(weight)]
    output, phase, starting = collections.deque(maxlen=60), 0, None
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "errors": "replace"}
    with subprocess.Popen(command, env=running.environment, **pipes) as process, contextlib.ExitStack() as failure:
        # The program would wait forever for a daemon that has crashed.
        failure.callback(process.terminate)
        for line in process.stdout:
            output.append(line)
            number = re.match(r"(\d+): ", line)
            if not number or phase == 2 * len(victims) or int(number[1]) < (phase + 1) * PHASE_OPERATIONS:
                continue
            if phase % 2 == 0:
                if starting:
                    wait_until_clean(running, starting)
                running.kill(f"osd.{victims[phase // 2]}")
            else:
                starting = restart(running)
            phase += 1
        failure.pop_all()
    if process.returncode != 0 or phase < 2:
        sys.exit(f"{''.join(output)}{pool}: ceph_test_rados ended with {process.returncode} in phase {phase}")
    wait_until_clean(running, restart(running) if phase % 2 == 1 else starting)
    running.check()
    print(f"Ceph {release}, {pool}: {phase // 2} kills in {operations} operations", flush=True)
    # The program's threads share its output without a lock, and it can fall silent. A second run then gets the remaining kills.
    if left := victims[phase // 2 :]:
        check_pool(running, release, pool, options, left)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--release", type=int, choices=RELEASES, help="by default both")
    parser.add_argument("--kills", type=int, default=20, help="OSDs to kill for each pool")
    args = parser.parse_args()
    for release in [args.release] if args.release else RELEASES:
        with cluster(release, PORT, ["--osds", str(OSDS), *(f"--pool={pool}" for pool in POOLS)]) as running:
            for index, (pool, options) in enumerate(POOLS.items()):
                victims = [(index + kill) % OSDS for kill in range(args.kills)]
                check_pool(running, release, pool.partition(":")[0], options, victims)
    print(f"{len(POOLS)} kinds of pool, each with {args.kills} kills")


if __name__ == "__main__":
    main()
