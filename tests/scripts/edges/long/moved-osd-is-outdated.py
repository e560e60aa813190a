"""An outdated OSD that is moved to a new device does not serve in place of current ones that are down."""

import json
import os

from harness import KERMES, Cluster, run, until


def store(*words):
    return run(KERMES, "store", *words)


def move(device):
    device.rename("old")
    run("truncate", "--reference=old", device)
    info = json.loads(store("info", "--device", "old", "--format", "json"))
    store("mkfs", "--device", device, "--id", info["osd"], "--fsid", info["cluster"], "--osd-uuid", info["osd_uuid"], "--shards", len(info["shards"]))
    store("export", "--device", "old", "--pg", "1.0", "--file", "export")
    store("import", "--device", device, "--file", "export")


with Cluster("cluster", "--port", os.environ["PORT"], "--osds", 4, "--osd-size", "256MiB", "--pool", "data:3:1") as cluster:
    io = cluster.client.open_ioctx("data")
    io.write_full("object", b"old")
    *current, outdated = cluster.command("osd map", pool="data", object="object")["acting"]
    command = cluster.kill(f"osd.{outdated}")
    io.write_full("object", b"new")
    stopped = {f"osd.{osd}": cluster.stop(f"osd.{osd}") for osd in current}

    move(cluster.directory / f"osd.{outdated}/block")
    cluster.start(f"osd.{outdated}", command)
    until("the moved OSD is up", lambda: cluster.is_up(outdated))
    cluster.command("osd out", ids=list(stopped))
    until("the PG waits", lambda: any("down" in state for state in cluster.states()))

    for name, line in stopped.items():
        cluster.start(name, line)
    assert io.read("object") == b"new"
    io.close()
