"""A former leader that restarts does not run an `rbd task` that was canceled while it was down."""

import os

import rbd
from harness import Cluster, until

PORT = int(os.environ["PORT"])
OPTIONS = ["--mons", 3, "--osds", 1, "--osd-size", "1GiB", "--pool", "rbd:1:4", "--port", PORT, "--web-port", PORT + 90]

with Cluster("own", *OPTIONS) as cluster, cluster.client.open_ioctx("rbd") as pool:
    images = rbd.RBD()
    images.create(pool, "kept", 4 << 20)
    with rbd.Image(pool, "kept") as image:
        image_id = image.id()
    images.trash_move(pool, "kept", delay=3600)
    task = cluster.command("rbd task add trash remove", image_id_spec=f"rbd/{image_id}")
    until("the task has failed twice", lambda: cluster.command("rbd task list")[0].get("retry_attempts", 0) >= 2)

    leader = "mon." + cluster.command("quorum_status")["quorum_leader_name"]
    command = cluster.kill(leader)
    cluster.command("rbd task cancel", task_id=task["id"])
    images.trash_restore(pool, image_id, "kept")
    images.trash_move(pool, "kept")

    until("it has left the quorum", lambda: len(cluster.command("quorum_status")["quorum"]) == 2)
    cluster.start(leader, command)
    until("it is back", lambda: len(cluster.command("quorum_status")["quorum"]) == 3)
    # A task on the present leader takes as long as the canceled one would.
    cluster.command("rbd task add trash remove", image_id_spec="rbd/absent")
    until("that task has ended", lambda: not cluster.command("rbd task list"))
    assert [entry["id"] for entry in images.trash_list(pool)] == [image_id]
    images.trash_restore(pool, image_id, "kept")
