#!/usr/bin/python3
"""A monitor returns after 140 MB of new state, and then its store is replaced. Both are more than one message holds."""

from concurrent.futures import ThreadPoolExecutor

from harness import KERMES, Cluster, run, until

VALUE = "v" * 62_500
KEYS = 140 * 16

with Cluster("monitors", "--mons=3", "--osds=1", "--osd-size=256MiB") as cluster:
    leader = cluster.command("quorum_status")["quorum_leader_name"]
    name = next(name for name in "abc" if name != leader)
    daemon = f"mon.{name}"

    def quorum_size():
        return len(cluster.command("quorum_status")["quorum"])

    def stop():
        command = cluster.stop(daemon)
        until(f"{daemon} has left", lambda: quorum_size() == 2)
        return command

    def start(command):
        cluster.start(daemon, command)
        until(f"{daemon} is back", lambda: quorum_size() == 3)

    command = stop()
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda number: cluster.command("config-key set", key=f"k{number}", val=VALUE), range(KEYS)))
    start(command)

    stop()
    run(KERMES, "mon", "join", "--force", "--name", name, "--data", cluster.directory / daemon, "--conf", cluster.conf)
    start(command)

    # The others have no majority without it.
    cluster.stop(f"mon.{leader}")
    cluster.command("config-key set", key="last", val="1")
    assert len(cluster.command("config-key ls")) > KEYS
