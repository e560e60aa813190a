"""kermes-volumes: serves `ceph fs subvolume`, `subvolumegroup` and `clone` for the monitors, through libcephfs.

The program asks the leading monitor for the next command, and sends the result with the following request. Several
may run. The monitor uses one of them, and the others stand by.
"""

import argparse
import errno
import json
import logging
import os
import signal
import sys
import threading
import time
from typing import Any

import cephfs  # type: ignore[import-not-found]
import rados  # type: ignore[import-not-found]

from background import Worker
from commands import COMMANDS
from layout import Cluster, Refused, Volume, error_number

log = logging.getLogger(__name__)

# A monitor replies to a request for work within seconds, even if there is none.
TIMEOUT_SECONDS = 60
STOP_SECONDS = 5
STOP_SIGNALS = {signal.SIGINT, signal.SIGTERM}


class Server:
    """The mounted file systems, each with the thread that copies its clones and empties its trash."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.workers: dict[int, Worker] = {}

    def follow(self, file_systems: dict[str, int]) -> None:
        """Resumes the background work of new file systems, and forgets removed ones."""
        for name, fs_id in file_systems.items():
            if fs_id not in self.workers:
                self.workers[fs_id] = Worker(Volume(self.cluster, name))
            elif self.workers[fs_id].volume.name != name:
                restart(f"file system {fs_id} is now named {name}")
        for fs_id in self.workers.keys() - file_systems.values():
            self.workers.pop(fs_id).stop()

    def exit_on_signal(self) -> None:
        """Waits for a signal. Unmounting could wait for a metadata server forever, so the mounts are fenced instead."""
        signal.sigwait(STOP_SIGNALS)
        threading.Timer(STOP_SECONDS, os._exit, [0]).start()
        for worker in list(self.workers.values()):
            if worker.volume.address:
                self.cluster.blocklist(worker.volume.address)
        os._exit(0)

    def run(self, command: dict[str, Any], file_systems: dict[str, int]) -> dict[str, Any]:
        """Carries out one command, and returns the fields of its result."""
        try:
            if command["vol_name"] not in file_systems:
                raise Refused(errno.ENOENT, f"FS '{command['vol_name']}' not found")
            worker = self.workers[file_systems[command["vol_name"]]]
            worker.wait_until_mounted()
            with worker.volume.lock:
                output = COMMANDS[command["prefix"]](worker.volume, command)
                if command["prefix"].split()[-1] not in ("ls", "info", "getpath", "status", "exist", "get", "quiesce"):
                    worker.volume.fs.sync_fs()
                    worker.wake()
        except (Refused, cephfs.Error) as error:
            restart_if_fenced(error)
            return {"code": -error_number(error), "status": str(error), "output": getattr(error, "output", "")}
        except (KeyError, TypeError, ValueError, OverflowError) as error:
            log.exception("%s failed", command.get("prefix"))
            return {"code": -errno.EINVAL, "status": f"invalid argument or metadata: {error}"}
        if isinstance(output, list | dict):
            output = json.dumps(output, indent=4, sort_keys=True)
        return {"code": 0, "output": f"{output}\n" if output else ""}


def restart(reason: str) -> None:
    """Replaces this process, which ends its mounts and their threads wherever they are blocked."""
    log.warning("restarting: %s", reason)
    os.execv(sys.executable, sys.orig_argv)


def restart_if_fenced(error: Exception) -> None:
    if error_number(error) == errno.ESHUTDOWN:
        restart("another server has blocklisted this one")


def serve(server: Server) -> None:
    cluster, result = server.cluster, dict[str, Any]()
    while True:
        code, output, status = cluster.client.mgr_command(json.dumps({"prefix": "volumes next", **result}), b"")
        if code in (-errno.EACCES, -errno.EINVAL):
            sys.exit(f"kermes-volumes: the monitor refuses this server: {status}")
        if code != 0:
            time.sleep(1)
            continue
        work, result = json.loads(output), {}
        if not work["active"]:
            if server.workers:
                restart("another server is active")
            continue
        server.follow(work["file_systems"])
        for worker in server.workers.values():
            if worker.error:
                restart_if_fenced(worker.error)
        if "command" in work:
            result = {"id": work["id"], **server.run(work["command"], work["file_systems"])}


def main() -> None:
    parser = argparse.ArgumentParser(prog="kermes-volumes", description=__doc__)
    parser.add_argument("--conf", default="/etc/ceph/ceph.conf", help="the cluster's configuration (%(default)s)")
    parser.add_argument("--name", default="client.volumes", help="the name of the key (%(default)s)")
    parser.add_argument("--keyring", help="the file with the key (as the configuration specifies)")
    args = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    os.environ["TZ"] = "UTC"
    time.tzset()
    options = {"client_mount_uid": "0", "client_mount_gid": "0", "rados_mon_op_timeout": str(TIMEOUT_SECONDS)}
    if args.keyring:
        options["keyring"] = args.keyring
    # Threads inherit the mask, so it is set before librados starts any.
    signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
    try:
        client = rados.Rados(conffile=args.conf, name=args.name, conf=options)
        server = Server(Cluster(client))
        threading.Thread(target=server.exit_on_signal, daemon=True).start()
        client.connect()
    except rados.Error as error:
        sys.exit(f"kermes-volumes: cannot connect as {args.name}: {error}")
    log.info("connected as %s", args.name)
    serve(server)


if __name__ == "__main__":
    main()
