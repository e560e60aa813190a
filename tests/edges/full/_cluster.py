"""A cluster of three small OSDs for one test, whose OSDs can be killed and started."""

import atexit
import contextlib
import json
import os
import signal
import subprocess

import rados
from harness import until

KERMES, PORT = os.environ["KERMES"], int(os.environ["PORT"])
DIR = os.path.abspath("small")


def dev(*args):
    subprocess.run([KERMES, "dev", *map(str, args), "--dir", DIR], check=True, stdout=subprocess.DEVNULL)


class Cluster:
    def __init__(self):
        self.client = rados.Rados(conffile=f"{DIR}/ceph.conf")
        self.client.connect()
        atexit.register(self.client.shutdown)

    def command(self, prefix, **args):
        code, output, error = self.client.mon_command(json.dumps({"prefix": prefix, "format": "json", **args}), b"")
        assert code == 0, f"{prefix}: {error}"
        return json.loads(output) if output else None

    def checks(self):
        return set(self.command("health")["checks"])

    def states(self):
        return {state["state_name"] for state in self.command("status")["pgmap"]["pgs_by_state"]}

    def kill(self, osd):
        with open(f"{DIR}/pids/osd.{osd}.pid") as file:
            os.kill(int(file.read()), signal.SIGKILL)
        until("the OSD is down", lambda: not self.command("osd dump")["osds"][osd]["up"])

    def start(self, osd):
        home = f"{DIR}/osd.{osd}"
        args = ["--device", f"{home}/block", "--keyring", f"{home}/keyring", "--conf", f"{DIR}/ceph.conf"]
        args += ["--listen", f"127.0.0.1:{PORT + 10 + osd}", "--cpu-latency", "off"]
        with open(f"{DIR}/log/osd.{osd}.log", "a") as log, open(f"{DIR}/pids/osd.{osd}.pid", "w") as pid:
            pid.write(str(subprocess.Popen([KERMES, "osd", *args], stdout=log, stderr=log).pid))
        until("the OSD is up", lambda: self.command("osd dump")["osds"][osd]["up"])


@contextlib.contextmanager
def cluster(pool):
    dev("up", "--port", PORT, "--cpu-latency", "off", "--osds", 3, "--osd-size", "128MiB", "--pool", pool)
    try:
        yield Cluster()
    finally:
        dev("down")
