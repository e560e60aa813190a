"""The daemons and clients of the soak test, the faults that they suffer, and what is measured of them."""

import json
import os
import re
import subprocess
import sys
import time
from pathlib import Path

from harness import KERMES, PATIENCE, Cluster, run, until

from _disk import FailingDisk
from _levels import DESCRIPTORS, MEMORY, STORE, Sample
from _network import Network

MONS = ["mon.a", "mon.b", "mon.c"]
# After a start, their memory follows the length of their log: it doubles in half an hour, and falls when that is trimmed.
RESTARTED_MONS = ["mon.b", "mon.c"]
OSDS = ["osd.0", "osd.1", "osd.2"]
CLIENTS = ["client.ceph", "client.kermes"]
CORES = 2
OSD_BYTES = 592 << 20
PORT = int(os.environ["PORT"])


class Rig(Cluster):
    def __init__(self, directory, release):
        layout = ["--mons", len(MONS), "--osds", len(OSDS), "--cores-per-osd", CORES, "--osd-size", f"{OSD_BYTES >> 20}MiB"]
        # Few PGs reach the bounds of their logs at a modest rate of writes.
        pools = ["--pool", "rbd:3:4", "--pool", "coded:2+1:1"]
        super().__init__(directory, "--port", PORT, *layout, *pools, program=release)
        self.network = Network(MONS + OSDS + CLIENTS)
        self.clients = {}
        # What the ended processes of each OSD have written.
        self.earlier_device_bytes = dict.fromkeys(OSDS, 0)
        # The repairs in each PG that a failing disk explains.
        self.repairs = {}

    def __exit__(self, *failure):
        for client in self.clients.values():
            client.kill()
            client.wait()
        super().__exit__(*failure)

    def move_to_hosts(self):
        """`kermes dev up` starts all daemons on one address. This restarts each on its own."""
        commands = {name: self.stop(name) for name in OSDS + MONS}
        addresses = {name: f"{self.network.addresses[name]}:{PORT}" for name in commands}
        mon_host = ",".join(f"v2:{addresses[mon]}" for mon in MONS)
        conf = Path(self.conf)
        conf.write_text(re.sub("mon host = .*", f"mon host = {mon_host}", conf.read_text()))
        for mon in MONS:
            self.start_on_host(mon, [*commands[mon], "--listen", addresses[mon]])
        for osd in OSDS:
            commands[osd][commands[osd].index("--listen") + 1] = addresses[osd]
            self.start_on_host(osd, commands[osd])
        self.settle()

    def start_on_host(self, name, command):
        self.start(name, self.network.command_on(name, command))

    def start_clients(self):
        for name in CLIENTS:
            library = name.removeprefix("client.")
            preload = [KERMES, "run", "--no-fallback", "--"] if library == "kermes" else []
            command = [*preload, sys.executable, Path(__file__).with_name("_client.py"), library]
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
            self.clients[name] = subprocess.Popen(self.network.command_on(name, command), **pipes)

    def finish_clients(self):
        for name, client in self.clients.items():
            client.stdin.close()
            assert client.wait(PATIENCE) == 0, f"{name} has failed its last check"

    def upgrade(self, name):
        self.save_counters([name])
        _, *arguments = self.stop(name)
        self.start_on_host(name, [KERMES, *arguments])

    def crash(self, seconds, *names):
        self.save_counters(names)
        commands = {name: self.kill(name) for name in names}
        time.sleep(seconds)
        for name, command in commands.items():
            self.start_on_host(name, command)

    def outage(self, seconds, *names):
        for name in names:
            self.network.disconnect(name)
        time.sleep(seconds)
        for name in names:
            self.network.connect(name)

    def fail_disk(self, seconds, name):
        """An OSD's disk gets bad blocks, which clients and a deep scrub meet. Then the OSD gets an empty disk."""
        self.check_repairs()
        self.save_counters([name])
        command = self.stop(name)
        with FailingDisk(self.directory / name / "block") as disk:
            self.start_on_host(name, command)
            self.settle()
            disk.decay()
            for pg in self.pgs():
                self.command("pg deep-scrub", pgid=pg)
            time.sleep(seconds)
            until("a bad block is read", disk.failed_reads)
            print(f"  {disk.failed_reads()} reads have failed")
            self.save_counters([name])
            self.kill(name)

        dump, number = self.command("osd dump"), int(name.removeprefix("osd."))
        ids = ["--id", str(number), "--fsid", dump["fsid"], "--osd-uuid", dump["osds"][number]["uuid"]]
        run(KERMES, "store", "mkfs", "--device", disk.path, "--shards", str(CORES), *ids)
        self.start_on_host(name, command)
        self.settle()
        self.repairs = self.repair_counts()
        self.check_replicas()

    def repair_counts(self):
        return {name: pg["stat_sum"]["num_objects_repaired"] for name, pg in self.pgs().items()}

    def check_repairs(self):
        for name, count in self.repair_counts().items():
            assert count <= self.repairs.get(name, 0), f"PG {name} has repaired objects on healthy disks"

    def check_replicas(self):
        for name, pg in self.pgs().items():
            before = pg["last_deep_scrub_stamp"]
            self.command("pg deep-scrub", pgid=name)
            until(f"{name} is scrubbed", lambda name=name, old=before: self.pgs()[name]["last_deep_scrub_stamp"] != old)
            errors = self.pgs()[name]["stat_sum"]["num_scrub_errors"]
            assert errors == 0, f"PG {name} has {errors} errors"
        self.check_repairs()

    def settle(self):
        """Waits until the cluster has recovered, and each workload has made enough writes to reach every PG."""
        for name, before in self.writes().items():
            until(f"{name} makes progress", lambda name=name, goal=before + 32: self.writes()[name] >= goal)
        until("all daemons are up and all PGs are clean", self.is_clean, pause=2)

    def is_clean(self):
        self.check()
        # The map may still show an OSD's previous process as up.
        if any((self.ask(osd, "status") or {}).get("state") != "active" for osd in OSDS):
            return False
        has_all_mons = len(self.command("status")["quorum"]) == len(MONS)
        return has_all_mons and all({"active", "clean"} <= set(pg["state"].split("+")) for pg in self.pgs().values())

    def ask(self, name, *words):
        """The reply of a daemon's admin socket, or None while the daemon starts."""
        command = [KERMES, "daemon", self.directory / f"ceph-{name}.asok", *words]
        done = subprocess.run(command, capture_output=True, check=False, timeout=PATIENCE)
        return json.loads(done.stdout) if done.returncode == 0 else None

    def pgs(self):
        return {pg["pgid"]: pg for pg in self.command("pg dump", dumpcontents=["pgs"])["pg_stats"]}

    def writes(self):
        """The acknowledged writes of each workload. Fails if a client or a daemon has ended."""
        self.check()
        writes = {}
        for name, client in self.clients.items():
            assert client.poll() is None, f"{name} has ended with {client.returncode}"
            client.stdin.write(b"\n")
            reply = client.stdout.readline()
            assert reply, f"{name} has ended with {client.wait()}"
            writes |= json.loads(reply)
        return writes

    def device_bytes(self, osd):
        shards = [values for name, values in self.ask(osd, "perf", "dump").items() if name.startswith("store-shard")]
        return self.earlier_device_bytes[osd] + sum(shard["device_bytes"] for shard in shards)

    def save_counters(self, names):
        self.earlier_device_bytes |= {name: self.device_bytes(name) for name in names if name in OSDS}

    def sample(self):
        writes = sum(self.writes().values())
        pids = {name: self.pid(name) for name in MONS + OSDS} | {"client.kermes": self.clients["client.kermes"].pid}
        descriptors = {name: len(os.listdir(f"/proc/{pid}/fd")) for name, pid in pids.items()}
        # Sessions move between monitors.
        descriptors["all monitors"] = sum(descriptors.pop(mon) for mon in MONS)
        gauges = {
            MEMORY: {name: memory_kib(pid) for name, pid in pids.items() if name not in RESTARTED_MONS},
            DESCRIPTORS: descriptors,
            STORE: {mon: int(run("du", "-sk", self.directory / mon).split()[0]) for mon in MONS},
        }
        usage = self.command("osd df")
        percents = usage["summary"]["average_utilization"], max(osd["utilization"] for osd in usage["nodes"])
        return Sample(gauges, {osd: self.device_bytes(osd) for osd in OSDS}, writes, *percents)


def memory_kib(pid):
    """A process's anonymous memory, resident or swapped out."""
    status = Path(f"/proc/{pid}/status").read_text()
    return sum(int(size) for size in re.findall(r"(?:RssAnon|RssShmem|VmSwap):\s*(\d+)", status))
