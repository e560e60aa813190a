#!/usr/bin/python3
"""The schedules of an image and of a namespace end with them, and the others stay."""

from harness import run, until

for name in ("kept", "removed"):
    run("rbd", "create", "--size=4M", name)
    run("rbd", "namespace", "create", f"rbd/{name}")
    run("rbd", "mirror", "snapshot", "schedule", "add", "--pool=rbd", f"--image={name}", "1m")
    run("rbd", "trash", "purge", "schedule", "add", "--pool=rbd", f"--namespace={name}", "1m")
run("rbd", "rm", "--no-progress", "removed")
run("rbd", "namespace", "rm", "rbd/removed")

until("the schedules are removed", lambda: "/removed" not in run("ceph", "config-key", "ls"), pause=5)
# Two schedules, and the ID of the image to which one belongs.
assert run("ceph", "config-key", "ls").count("/kept") == 3
