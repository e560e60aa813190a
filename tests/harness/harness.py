"""What the test scripts share. `cargo xtask scripts` puts this directory into PYTHONPATH.

A shell script uses `Cluster` as a program: `python3 -m harness up|down|kill|stop|check DIRECTORY [ARGUMENT..]`.
"""

import atexit
import contextlib
import functools
import json
import os
import select
import signal
import subprocess
import sys
import time
from pathlib import Path

KERMES = os.environ["KERMES"]
# The limit of every wait. It only ends a test that hangs, so a busy machine must not reach it.
PATIENCE = 300


def until(what, condition, seconds=PATIENCE, pause=0.5):
    """Waits until `condition` returns something true, and returns that."""
    begin = time.monotonic()
    while not (result := condition()):
        waited = time.monotonic() - begin
        assert waited < seconds, f"timed out waiting until {what}"
        # Many conditions start a process, so a long wait polls less often.
        time.sleep(min(max(waited / 8, 0.01), pause))
    return result


def run(*command, **options):
    """Runs a command that must succeed, and returns its output."""
    words = [str(word) for word in command]
    done = subprocess.run(words, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, f"{' '.join(words)}: {done.stderr}"
    return done.stdout


def ceph(*words):
    """Returns the JSON output of a `ceph` command, or None if it prints nothing."""
    output = run("ceph", "--format=json", *words).strip()
    return json.loads(output) if output else None


def crc32c(data):
    """Returns the CRC32C with Ceph's convention: the seed has all bits set, and the result is not inverted."""
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc


def skip(reason):
    """Ends the script as skipped."""
    print(reason)
    sys.exit(77)


def is_running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


class Cluster:
    """A cluster of `kermes dev`, which fails the test if a daemon exits that the test has not ended.

    Each file in its directory `pids` names a daemon that must be running, so `kill` removes that file. `kermes dev up`
    would restart a daemon that has crashed, and `kermes dev down` would forget it, so `up` and `down` check first.
    `cargo xtask scripts` checks the clusters that a script leaves running.

    Without a directory, it is the cluster of `$CEPH_CONF`. `options` are passed to each `kermes dev up`. A `with` block
    starts and stops the cluster.
    """

    def __init__(self, directory=None, *options, program=KERMES, environment=None):
        self.directory = Path(directory or Path(os.environ["CEPH_CONF"]).parent).absolute()
        self.conf = str(self.directory / "ceph.conf")
        self.options, self.program, self.environment = options, program, environment

    def __enter__(self):
        try:
            self.up()
        except BaseException:
            self.down()
            raise
        return self

    def __exit__(self, *_):
        if client := self.__dict__.pop("client", None):
            client.shutdown()
        self.down()

    def check(self):
        """Fails if a daemon has exited, with the end of its log."""
        exits = []
        for path in sorted(self.directory.glob("pids/*.pid")):
            if not is_running(int(path.read_text())):
                log = (self.directory / f"log/{path.stem}.log").read_text(errors="replace")
                exits.append(f"{path.stem} has exited, and not by `Cluster.kill`:\n{log[-2000:]}")
        assert not exits, "\n".join(exits)

    def begin_up(self, *options, **pipes):
        """Starts the daemons that the test has ended. The returned process ends when all PGs are clean."""
        self.check()
        command = [self.program, "dev", "up", "--dir", self.directory, "--cpu-latency", "off", *self.options, *options]
        return subprocess.Popen([str(word) for word in command], env=self.environment, text=True, **pipes)

    def up(self, *options):
        """Does the same, waits until all PGs are clean, and returns what `kermes dev up` printed."""
        process = self.begin_up(*options, stdout=subprocess.PIPE)
        output, _ = process.communicate()
        self.check()
        assert process.returncode == 0, f"kermes dev up ended with {process.returncode}"
        return output

    def down(self, *options):
        try:
            self.check()
        finally:
            if (self.directory / "pids").exists():
                command = [KERMES, "dev", "down", "--dir", self.directory, *options]
                subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def daemons(self):
        """The names of the daemons that must be running, such as `osd.0`."""
        return sorted(path.stem for path in self.directory.glob("pids/*.pid"))

    def pid(self, name):
        return int((self.directory / f"pids/{name}.pid").read_text())

    def command_line(self, name):
        # Popen returns during the exec, before the kernel shows the arguments.
        arguments = Path(f"/proc/{self.pid(name)}/cmdline").read_text
        return until(f"{name} has its arguments", arguments).split("\0")[:-1]

    def kill(self, name, number=signal.SIGKILL):
        """Ends a daemon with a signal, and waits until its process has ended. Returns its command line."""
        self.check()
        command, process = self.command_line(name), os.pidfd_open(self.pid(name))
        (self.directory / f"pids/{name}.pid").unlink()
        signal.pidfd_send_signal(process, number)
        has_ended = select.select([process], [], [], PATIENCE)[0]
        os.close(process)
        assert has_ended, f"{name} does not end after {number!r}"
        return command

    def stop(self, name):
        return self.kill(name, signal.SIGTERM)

    def start(self, name, command, **environment):
        """Starts one daemon, and does not wait for it."""
        with (self.directory / f"log/{name}.log").open("a") as log:
            words = [str(word) for word in command]
            daemon = subprocess.Popen(words, env=os.environ | environment, stdout=log, stderr=log)
        (self.directory / f"pids/{name}.pid").write_text(f"{daemon.pid}\n")

    def connect(self, **conf):
        """Returns a new client of librados, which is shut down when the script ends."""
        # Scripts that only run programs work without Ceph's libraries.
        import rados

        client = rados.Rados(conffile=self.conf, conf=conf)
        client.connect()
        atexit.register(client.shutdown)
        return client

    @functools.cached_property
    def client(self):
        return self.connect()

    def command(self, prefix, **arguments):
        """Runs a command of the monitors that must succeed. Returns its JSON output, else its text, else None."""
        request = json.dumps({"prefix": prefix, "format": "json", **arguments})
        code, output, error = self.client.mon_command(request, b"")
        assert code == 0, f"{request}: {error}"
        with contextlib.suppress(json.JSONDecodeError):
            return json.loads(output)
        return output.decode() or None

    def checks(self):
        """The names of the health checks that are raised."""
        return set(self.command("health")["checks"])

    def states(self):
        """The states that PGs are in."""
        return {state["state_name"] for state in self.command("status")["pgmap"].get("pgs_by_state", [])}

    def is_up(self, osd):
        return bool(self.command("osd dump")["osds"][osd]["up"])


if __name__ == "__main__":
    verb, directory, *arguments = sys.argv[1:]
    result = getattr(Cluster(directory), verb)(*arguments)
    if verb == "up":
        print(result, end="")
