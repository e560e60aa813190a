"""A cluster with two gateways on this host, and a virtual machine that runs shell commands for the test."""

import os
import signal
import socket
import subprocess

from harness import PATIENCE, Cluster, run, until

PORT = int(os.environ["PORT"])
GATEWAYS = {"a": PORT + 80, "b": PORT + 81}
# QEMU's user network passes connections to this address on to the host's loopback address.
HOST_FROM_GUEST = "10.0.2.2"


class Gateways(Cluster):
    transport, host_options = "tcp", ""

    def __init__(self, has_gateways=True):
        # The discovery log names the listeners' addresses, and the guest cannot reach 127.0.0.1.
        self.address = next(word for word in run("hostname", "--all-ip-addresses").split() if "." in word)
        super().__init__("nvmeof", "--port", PORT)
        gateways = ["--nvmeof", GATEWAYS["a"]] if has_gateways else []
        self.up("--host", self.address, "--osd-size", "2GiB", "--pool", "rbd:3:8", *gateways)

    def nvmeof(self, words, **arguments):
        return self.command(f"nvmeof {words}", **arguments)

    def add_subsystem(self, name, size, block_size=512):
        """Serves a new image through both gateways. Returns the NQN, and the namespace's UUID."""
        nqn = f"nqn.2026-01.io.kermes:{name}"
        self.nvmeof("subsystem add", nqn=nqn)
        image = {"rbd_pool": "rbd", "rbd_image_name": name, "create_image": True, "size": size}
        self.nvmeof("namespace add", nqn=nqn, block_size=block_size, **image)
        for gateway, port in GATEWAYS.items():
            place = {"trtype": self.transport, "traddr": self.address, "trsvcid": port}
            self.nvmeof("listener add", nqn=nqn, host_name=gateway, **place)
        return nqn, self.nvmeof("namespace list", nqn=nqn)["namespaces"][0]["uuid"]

    def signal(self, daemon, number):
        if number == signal.SIGKILL:
            self.kill(daemon)
        else:
            os.kill(self.pid(daemon), number)


class Guest:
    """The guest's shell reads its commands from a connection to this process."""

    def __init__(self, seconds):
        with socket.create_server(("127.0.0.1", PORT + 82)) as server:
            shell = f"exec bash <>/dev/tcp/{HOST_FROM_GUEST}/{PORT + 82} >&0 2>&0"
            self.machine = subprocess.Popen([os.environ["KERMES_VM"], "-t", str(seconds), "--", "bash", "-c", shell])
            server.settimeout(PATIENCE)
            self.connection, _ = server.accept()
        self.stream = self.connection.makefile("rw", errors="replace")

    def attempt(self, command):
        """Runs a command, and returns its exit code and its output."""
        self.stream.write(f'( set -eo pipefail; {command}\n) </dev/null; echo -e "\\nexit code $?"\n')
        self.stream.flush()
        lines = []
        while not (line := self.stream.readline()).startswith("exit code "):
            assert line, f"the guest has ended during: {command}"
            lines.append(line)
        return int(line.split()[2]), "".join(lines).strip()

    def run(self, command):
        code, output = self.attempt(command)
        assert code == 0, f"{command}: exit code {code}\n{output}\n{self.attempt('dmesg | tail -n 30')[1]}"
        return output

    def fails(self, command, wanted=""):
        code, output = self.attempt(command)
        assert code != 0 and wanted in output, f"{command} should fail with '{wanted}': {output}"

    def until(self, command, wanted):
        until(f"`{command}` prints {wanted}", lambda: self.attempt(command)[1].split() == wanted.split())

    def close(self):
        self.stream.close()
        self.connection.close()
        self.machine.wait()
