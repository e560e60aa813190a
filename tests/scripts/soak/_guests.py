"""Starts the programs that write, and collects their pauses."""

import select
import subprocess
import sys
import time
from pathlib import Path

import rbd
from harness import KERMES, PATIENCE

from _hosts import SERVICE
from _writer import OBJECT_BYTES, OBJECTS

# What a program's command line needs to run on each library.
LIBRARIES = {"librbd": [], "our library": [KERMES, "run", "--no-fallback", "--"]}


class Guest:
    """A program that behaves as `_writer.py` does."""

    def __init__(self, hosts, name, command, host=None):
        self.log = hosts.log(name)
        words = [*SERVICE, *map(str, command)]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                hosts.network.command_on(host, words) if host else words,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
                bufsize=1,
            )

    def longest_wait(self):
        """Waits until all its writes work again. Returns the longest wait since the last call."""
        self.check()
        self.process.stdin.write("\n")
        assert select.select([self.process.stdout], [], [], PATIENCE)[0], f"a write of {self.log.stem} does not end"
        answer = self.process.stdout.readline()
        assert answer, self.last_words()
        return float(answer)

    def check(self):
        assert self.process.poll() is None, self.last_words()

    def finish(self):
        """Has it check all its data and exit."""
        self.process.stdin.close()
        assert self.process.wait(PATIENCE) == 0, self.last_words()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def last_words(self):
        return f"{self.log.stem} has failed:\n{self.log.read_text()[-2000:]}"


def create_image(hosts, name):
    with hosts.client() as client, client.open_ioctx("rbd") as pool:
        rbd.RBD().create(pool, name, OBJECTS * OBJECT_BYTES, order=OBJECT_BYTES.bit_length() - 1, old_format=False)
    (hosts.directory / f"{name}.acknowledged").write_bytes(bytes(8 * OBJECTS))


def start_writer(hosts, library, image, *arguments, host=None):
    """`library` is a prefix of its command line, and `arguments` are those of `_writer.py`."""
    command = [*library, sys.executable, Path(__file__).with_name("_writer.py"), image, *arguments]
    return Guest(hosts, image, command, host)


def using_monitor(hosts, monitor):
    """The arguments of a writer that begins with this monitor."""
    return [f"{option}={hosts.address(monitor)}" for option in ("mon_host", "mon_host_override")]


class Pauses:
    """Prints each pause. One that is too long fails the script only at its end, so that a run shows them all."""

    def __init__(self):
        self.misses = []

    def record(self, event, guests, limit):
        waits = {name: guest.longest_wait() for name, guest in guests.items()}
        line = f"{event}: " + ", ".join(f"{name} {seconds:.1f} s" for name, seconds in waits.items())
        print(time.strftime("%T", time.gmtime()), line, flush=True)
        if max(waits.values()) > limit:
            self.misses.append(f"{line}; the limit is {limit} s")

    def check(self):
        assert not self.misses, "\n".join(self.misses)
