"""A cluster of Kermes or of Ceph on the hosts of a `Network`, with the pool `rbd`. Monitors have their hosts' names."""

import contextlib
import json
import os
import shutil
import signal
import sys
import tempfile
import uuid
from pathlib import Path

import rados
from harness import KERMES, PATIENCE, Cluster, run, until

PORT = int(os.environ["PORT"])
OSD_BYTES = 2 << 30
PGS = 16
# A program gets a session of its own, and with that its own share of a busy machine. It ends with this script.
SERVICE = ["setsid", "setpriv", "--pdeathsig", "KILL"]


class Hosts:
    """A `with` block starts the cluster and removes it. After a failure, its logs stay.

    All OSDs begin with the first monitor, which is the worst case when its host is lost.
    """

    def __init__(self, network, monitors, osds, options=None):
        self.network, self.monitors, self.osds = network, list(monitors), list(osds)
        self.options = options or {}
        self.directory = Path(tempfile.mkdtemp(prefix="hosts-"))
        self.daemons = Cluster(self.directory)
        self.fsid = uuid.uuid4()
        self.keyring = self.directory / "keyring"

    def __enter__(self):
        for name in "log", "pids":
            (self.directory / name).mkdir()
        self.write_conf()
        os.environ["CEPH_CONF"] = self.daemons.conf

        try:
            self.start_monitors()
            for number, host in enumerate(self.osds):
                self.start_osd(number, host)
            until("all OSDs are up", lambda: self.ask("osd stat")["num_up_osds"] == len(self.osds))
            self.ask("osd pool create", pool="rbd", pg_num=PGS)
            self.ask("osd pool application enable", pool="rbd", app="rbd")
            self.await_health()
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise
        return self

    def __exit__(self, failure, *_):
        try:
            self.daemons.check()
        finally:
            for name in self.daemons.daemons():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(self.daemons.pid(name), signal.SIGKILL)
            if failure:
                print(f"the logs are in {shutil.move(self.directory / 'log', f'{self.directory}-log')}", flush=True)
            shutil.rmtree(self.directory, ignore_errors=True)

    def address(self, *monitors):
        return ",".join(f"v2:{self.network.addresses[host]}:{PORT}" for host in monitors)

    def write_conf(self):
        options = {
            "fsid": self.fsid,
            "mon_host": self.address(*self.monitors),
            "keyring": self.keyring,
            "admin_socket": "",
            "ms_bind_port_min": PORT + 10,
            "ms_bind_port_max": PORT + 50,
            # The machine's own disk may be nearly full.
            "mon_data_avail_warn": 1,
            "mon_data_avail_crit": 0,
        }
        lines = (f"{name} = {value}\n" for name, value in (options | self.options).items())
        Path(self.daemons.conf).write_text("[global]\n" + "".join(lines))

    def start(self, name, host, command):
        named = ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', host]
        self.daemons.start(name, self.network.command_on(host, [*SERVICE, *named, *command]))

    def log(self, name):
        return self.directory / f"log/{name}.log"

    def client(self, monitors=None, **options):
        """A new client, for a `with` block. An old one might stay with a silent monitor for long."""
        options |= {"client_mount_timeout": "5", "rados_mon_op_timeout": "10"}
        options["mon_host_override"] = self.address(*monitors or self.monitors)
        return rados.Rados(conffile=self.daemons.conf, conf=options)

    def ask(self, prefix, monitors=None, **arguments):
        """Repeats a command until one of `monitors` answers. Returns its JSON output."""
        request = json.dumps({"prefix": prefix, "format": "json", **arguments})

        def answer():
            self.daemons.check()
            with contextlib.suppress(rados.Error), self.client(monitors) as client:
                code, output, error = client.mon_command(request, b"")
                assert code in (0, -110), f"{request}: {error}"
                return code == 0 and [json.loads(output) if output.strip() else None]
            return None

        return until(f"a monitor answers {request}", answer)[0]

    def checks(self, monitors=None):
        return set(self.ask("health", monitors)["checks"])

    def states(self, monitors=None):
        return {state["state_name"] for state in self.ask("status", monitors)["pgmap"].get("pgs_by_state", [])}

    def await_quorum(self, count):
        until(f"{count} monitors are in quorum", lambda: len(self.ask("quorum_status")["quorum"]) == count)

    def await_health(self):
        """Waits until all daemons are back, all PGs are clean, and no room is lost or recovering."""

        def is_well():
            status = self.ask("status")
            return (
                len(status["quorum"]) == len(self.monitors)
                and status["osdmap"]["num_up_osds"] == len(self.osds)
                and {state["state_name"] for state in status["pgmap"].get("pgs_by_state", [])} == {"active+clean"}
                and not any("STRETCH" in check for check in status["health"]["checks"])
            )

        until("the cluster is healthy", is_well, pause=1)

    def boots(self, monitors=None):
        """The epoch in which the OSD of each host has last come up, or None if it is down."""
        osds = self.ask("osd dump", monitors)["osds"]
        return {host: osd["up_from"] if osd["up"] else None for host, osd in zip(self.osds, osds, strict=True)}

    def shell(self, text):
        """Runs commands as an operator does. Returns their output."""
        return run("bash", "-e", "-c", text, cwd=self.directory, timeout=PATIENCE)


class Kermes(Hosts):
    def start_monitors(self):
        first, *others = self.monitors
        self.start_monitor(first, "mkfs", "--fsid", self.fsid, "--keyring", self.keyring)
        for count, host in enumerate(others, 1):
            self.await_quorum(count)
            self.start_monitor(host, "join")
        self.await_quorum(len(self.monitors))

    def start_monitor(self, host, *creation):
        identity = ["--name", host, "--data", self.directory / f"mon.{host}"]
        listen = ["--listen", f"{self.network.addresses[host]}:{PORT}"]
        run(*self.network.command_on(host, [KERMES, "mon", *creation, *identity, *listen]))
        self.start(f"mon.{host}", host, [KERMES, "mon", *identity, "--conf", self.daemons.conf])

    def start_osd(self, number, host):
        name, identity = f"osd.{number}", uuid.uuid4()
        device, keyring = self.directory / f"{name}.block", self.directory / f"{name}.keyring"
        self.ask("osd new", uuid=str(identity), id=number)
        run("truncate", "--size", OSD_BYTES, device)
        run(KERMES, "osd", "mkfs", "--device", device, "--id", number, "--osd-uuid", identity, "--fsid", self.fsid)
        self.create_key(name, keyring, "mon", "allow profile osd", "osd", "allow *")

        options = ["--device", device, "--keyring", keyring, "--cpu-latency", "off"]
        self.start(name, host, [KERMES, "osd", *options, "--conf", self.conf_with(self.monitors[0])])

    def create_key(self, name, keyring, *capabilities):
        (entry,) = self.ask("auth get-or-create", entity=name, caps=capabilities)
        keyring.write_text(f"[{name}]\nkey = {entry['key']}\n")

    def conf_with(self, monitor):
        """A configuration that names one monitor. Its user learns of the others from that one."""
        conf = self.directory / f"{monitor}.conf"
        if not conf.exists():
            text = Path(self.daemons.conf).read_text()
            conf.write_text(text.replace(self.address(*self.monitors), self.address(monitor)))
        return conf


class Ceph(Hosts):
    """The daemons of a release that `tests/scripts/ceph/unpack` has unpacked. The first and last monitor have managers."""

    def __init__(self, release, network, monitors, osds, options):
        super().__init__(network, monitors, osds)
        self.bin = Path(release, "bin").absolute()
        self.options = options | {
            "public_network": f"{network.addresses[monitors[0]]}/24",
            "run_dir": self.directory,
            "crash_dir": self.directory,
            "log_file": self.directory / "log/$name.ceph.log",
            "mon_cluster_log_file": self.directory / "log/cluster.$id.log",
            "mon_data": self.directory / "$name",
            "mgr_data": self.directory / "$name",
            "osd_data": self.directory / "$name",
            "mgr_initial_modules": "",
            "bluestore_block_size": OSD_BYTES,
            "bluestore_debug_enforce_settings": "ssd",
            "osd_pool_default_pg_autoscale_mode": "off",
            # The benchmark of a starting OSD would only measure the other work of this machine.
            "osd_mclock_skip_benchmark": "true",
            "osd_mclock_profile": "high_recovery_ops",
        }

    def start_monitors(self):
        everything = [word for service in ("mon", "osd", "mgr") for word in ("--cap", service, "allow *")]
        names = ["mon.", "client.admin", *(f"mgr.{host}" for host in self.monitors)]
        names += [f"osd.{number}" for number in range(len(self.osds))]
        run(self.bin / "ceph-authtool", "--create-keyring", self.keyring)
        # The installed librados knows only this cipher.
        for name in names:
            run(self.bin / "ceph-authtool", self.keyring, "--key-type", "aes", "--gen-key", "-n", name, *everything)

        monmap = self.directory / "monmap"
        words = [f"--auth-{use}=aes" for use in ("allowed-ciphers", "service-cipher", "preferred-cipher")]
        words += [word for host in self.monitors for word in ("--addv", host, f"[{self.address(host)}]")]
        run(self.bin / "monmaptool", "--create", "--fsid", self.fsid, *words, monmap)
        for host in self.monitors:
            run(self.bin / "ceph-mon", "--mkfs", "-i", host, "--monmap", monmap, "--keyring", self.keyring)
            self.start(f"mon.{host}", host, [self.bin / "ceph-mon", "-f", "-i", host])
        self.await_quorum(len(self.monitors))

        for host in self.monitors[0], self.monitors[-1]:
            (self.directory / f"mgr.{host}").mkdir()
            self.start(f"mgr.{host}", host, [self.bin / "ceph-mgr", "-f", "-i", host, "--keyring", self.keyring])

    def start_osd(self, number, host):
        identity, osd = uuid.uuid4(), [self.bin / "ceph-osd", "-i", number, "--keyring", self.keyring]
        self.ask("osd new", uuid=str(identity), id=number)
        (self.directory / f"osd.{number}").mkdir()
        run(*self.network.command_on(host, [*osd, "--mkfs", "--osd-uuid", identity]))
        self.start(f"osd.{number}", host, [*osd, "-f"])
