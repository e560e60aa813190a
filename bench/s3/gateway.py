"""An unmodified radosgw with default options on any cluster, and a user of it."""

import secrets
import socket
import subprocess
import time
from pathlib import Path
from typing import Self

from load import Endpoint

START_SECONDS = 600


class Gateway:
    """Runs within a `with` block, on a port of the loopback address."""

    def __init__(self, conf: Path, directory: Path, port: int) -> None:
        directory.mkdir(exist_ok=True)
        self.conf, self.log = conf, directory / "radosgw.log"
        self.name = f"client.rgw.{port}"
        self.user = f"user-{secrets.token_hex(4)}"
        self.endpoint = Endpoint(
            "127.0.0.1", port, secrets.token_hex(10), secrets.token_hex(20)
        )
        keyring = directory / "keyring"
        self.run(
            "ceph",
            "auth",
            "get-or-create",
            self.name,
            "mon",
            "allow rw",
            "osd",
            "allow rwx",
            "-o",
            keyring,
        )
        command: list[str | Path] = [
            "radosgw",
            "-f",
            "-c",
            conf,
            "-n",
            self.name,
            "--keyring",
            keyring,
        ]
        # Without tcp_nodelay, a small GET measures the client's delayed acknowledgement: 40 ms on any cluster.
        command += [
            "--rgw-frontends",
            f"beast endpoint=127.0.0.1:{port} tcp_nodelay=1",
            "--rgw-data",
            directory,
        ]
        command += ["--run-dir", directory, "--log-file", self.log]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def __enter__(self) -> Self:
        try:
            self.wait_until_listening()
            keys = [
                "--access-key",
                self.endpoint.access_key,
                "--secret",
                self.endpoint.secret_key,
            ]
            self.admin(
                "user", "create", "--uid", self.user, "--display-name", self.user, *keys
            )
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()

    def wait_until_listening(self) -> None:
        deadline = time.monotonic() + START_SECONDS
        while self.process.poll() is None and time.monotonic() < deadline:
            with socket.socket() as probe:
                if probe.connect_ex((self.endpoint.host, self.endpoint.port)) == 0:
                    return
            time.sleep(0.1)
        raise RuntimeError(f"radosgw has not started:\n{self.log.read_text()[-2000:]}")

    def run(self, program: str, *arguments: str | Path) -> bytes:
        """Runs one of Ceph's programs as the administrator, and returns its output."""
        return subprocess.run(
            [program, "-c", self.conf, *arguments], check=True, stdout=subprocess.PIPE
        ).stdout

    def admin(self, *arguments: str) -> bytes:
        return self.run("radosgw-admin", *arguments)
