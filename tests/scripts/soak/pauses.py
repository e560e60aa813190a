#!/usr/bin/python3
"""Measures how long writes wait when a host, a room or the link between two rooms goes silent.

It adds one line of JSON for each pause to a file. `cargo xtask compare pauses` runs it. docs/method.md#a-silent-host
"""

import argparse
import json
import os
import time
from pathlib import Path

from harness import run

from _guests import LIBRARIES, create_image, start_writer, using_monitor
from _hosts import Ceph, Kermes
from _network import Network
from _rooms import GUESTS, MONITORS, OSDS, ROOMS, await_winner, read_recipes, without_link, without_room

SILENCE = 30
# Ceph with the timeouts of Kermes, as far as it has options for them.
SHORT_TIMEOUTS = {
    "osd_heartbeat_grace": 6,
    "osd_heartbeat_interval": 1,
    "mon_osd_adjust_heartbeat_grace": "false",
    "osd_mon_report_interval": 1,
    "mon_client_ping_interval": 1,
    "mon_client_ping_timeout": 3,
    "mon_client_hunt_interval": 1,
    "mon_lease": 1,
    "mon_election_timeout": 1,
    "mon_tick_interval": 1,
    "paxos_propose_interval": 0.1,
}


class System:
    def __init__(self, args):
        self.args = args
        if args.system == "kermes":
            self.libraries = {"Kermes": LIBRARIES["our library"], "Kermes, librbd": LIBRARIES["librbd"]}
        else:
            version = run(args.ceph_release / "bin/ceph-osd", "--version").split()[2]
            name = "Ceph, tuned" if args.system == "ceph-tuned" else f"Ceph {version}"
            self.libraries = {name: [args.ceph_release / "run"]}

    def cluster(self, network, monitors, osds):
        if self.args.system == "kermes":
            return Kermes(network, monitors, osds)
        options = SHORT_TIMEOUTS if self.args.system == "ceph-tuned" else {}
        return Ceph(self.args.ceph_release, network, monitors, osds, options)

    def start_writers(self, hosts, role, monitor, host=None):
        writers = {}
        for number, (name, library) in enumerate(self.libraries.items()):
            image = f"{role}-{number}"
            create_image(hosts, image)
            writers[name] = start_writer(hosts, library, image, *using_monitor(hosts, monitor), host=host)
        return writers

    def record(self, event, writers):
        for system, writer in writers.items():
            line = json.dumps({"event": event, "system": system, "seconds": round(writer.longest_wait(), 1)})
            print(f"{line} at a load of {os.getloadavg()[0]:.1f}", flush=True)
            with self.args.out.open("a") as out:
                out.write(f"{line}\n")


def settle(hosts, *groups):
    """Waits until the last fault has passed, and forgets the waits so far."""
    hosts.await_health()
    for writers in groups:
        for writer in writers.values():
            writer.longest_wait()


def lose_hosts(system, network):
    with system.cluster(network, OSDS[:3], OSDS[:3]) as hosts:
        for host in hosts.osds:
            writers = system.start_writers(hosts, host, host)
            settle(hosts, writers)
            network.disconnect(host)
            time.sleep(SILENCE)
            system.record("one host of three is silent", writers)

            network.connect(host)
            hosts.await_health()
            system.record("that host returns", writers)
            for writer in writers.values():
                writer.finish()


def lose_rooms(system, network):
    with system.cluster(network, MONITORS, OSDS) as hosts:
        for block in read_recipes()["Setting up"]:
            hosts.shell(block)
        hosts.await_health()
        writers = {room: system.start_writers(hosts, room, own[0], GUESTS[room]) for room, own in ROOMS.items()}

        faults = [("one room of two is lost", without_room(network, room)) for room in ROOMS]
        faults += [("the link between the rooms is cut", without_link(network)) for _ in ROOMS]
        for event, fault in faults:
            settle(hosts, *writers.values())
            with fault:
                time.sleep(SILENCE)
                system.record(event, writers[await_winner(hosts)])

        settle(hosts, *writers.values())
        for own in writers.values():
            for writer in own.values():
                writer.finish()


def main():
    layouts = {"hosts": lose_hosts, "rooms": lose_rooms}
    parser = argparse.ArgumentParser()
    parser.add_argument("system", choices=["kermes", "ceph", "ceph-tuned"])
    parser.add_argument("out", type=Path)
    parser.add_argument("--ceph-release", type=Path, help="a directory of tests/scripts/ceph/unpack")
    parser.add_argument("--only", choices=layouts)
    args = parser.parse_args()

    system, network = System(args), Network([*MONITORS, *GUESTS.values()])
    for name, measure in layouts.items():
        if args.only in (None, name):
            measure(system, network)


if __name__ == "__main__":
    main()
