"""A private network, on which each daemon and client has a host of its own: a network namespace on one bridge."""

import ctypes
import os
from pathlib import Path

from harness import run

# Addresses for tests of networks (RFC 2544).
SUBNET = "198.18.0"
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000


class Network:
    """Moves this process into new namespaces first, so it changes nothing of the machine's and leaves nothing behind."""

    def __init__(self, hosts):
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
            raise OSError(f"cannot create namespaces: {os.strerror(ctypes.get_errno())}")
        run("mount", "--make-rprivate", "/")
        Path("/run/netns").mkdir(exist_ok=True)
        run("mount", "-t", "tmpfs", "hosts", "/run/netns")
        ip("link set lo up")
        # Without an Ethernet address of its own, a bridge takes that of a port, and loses it with the port.
        ip("link add switch address 02:00:00:00:00:01 up type bridge")
        ip(f"address add {SUBNET}.1/24 dev switch")
        self.addresses = {host: f"{SUBNET}.{number}" for number, host in enumerate(hosts, 10)}
        for host, address in self.addresses.items():
            ip(f"netns add {host}")
            ip(f"link add name {host} up type veth peer name eth0 netns {host}")
            ip(f"-n {host} address add {address}/24 dev eth0")
            ip(f"-n {host} link set eth0 up")
            ip(f"-n {host} link set lo up")
            self.connect(host)

    def command_on(self, host, command):
        return ["nsenter", f"--net=/run/netns/{host}", *command]

    def connect(self, host):
        ip(f"link set dev {host} master switch")

    def disconnect(self, host):
        """The host's link stays up, so TCP keeps what it has queued, and delivers it late."""
        ip(f"link set dev {host} nomaster")

    def drop(self, senders, receivers):
        """Loses all packets in one direction, without an error: they go to an Ethernet address that nobody has."""
        self._change_neighbours(senders, receivers, "replace {} dev eth0 lladdr 02:00:00:00:00:02 nud permanent")

    def deliver(self, senders, receivers):
        """Ends a `drop`."""
        self._change_neighbours(senders, receivers, "delete {} dev eth0")

    def _change_neighbours(self, senders, receivers, change):
        batch = "".join(f"neighbour {change.format(self.addresses[host])}\n" for host in receivers)
        for host in senders:
            run("ip", "-n", host, "-batch", "-", input=batch)


def ip(words):
    run("ip", *words.split())
