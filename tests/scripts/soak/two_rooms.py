#!/usr/bin/python3
"""Follows docs/two-rooms.md from its text, and cuts each host, each room and the link. docs/method.md#a-silent-host

Each room has a guest on each library. It checks its own writes, and reads those of a guest in the other room.
"""

import contextlib
import time

from harness import until

from _guests import LIBRARIES, Pauses, create_image, start_writer
from _hosts import PGS, Kermes
from _network import Network
from _rooms import (
    GUESTS,
    MEMBERS,
    MONITORS,
    OSDS,
    OTHER,
    ROOMS,
    TIEBREAKER,
    await_winner,
    read_recipes,
    without,
    without_link,
    without_room,
)

# As in silent_host.py.
HOST_PAUSE_MAX = 7
ROOM_PAUSE_MAX = 10
# Longer than the grace, and than the leader waits for a beacon.
SHORT_SILENCE, LONG_SILENCE = 10, 25
NEW_TIEBREAKER = "u"
# Objects that no guest touches, so that they recover only when the flags allow it.
IDLE_OBJECTS = [f"idle-{number}" for number in range(4 * PGS)]


class Trial:
    def __init__(self, hosts):
        self.hosts, self.network = hosts, hosts.network
        self.recipes, self.pauses = read_recipes(), Pauses()
        self.guests = {room: {} for room in ROOMS}

    def follow(self, heading):
        """Runs the next block of commands under a heading."""
        print(f"two-rooms.md: {heading}", flush=True)
        self.hosts.shell(self.recipes[heading].pop(0))

    def start_guests(self):
        images = {(room, library): f"{room}-{library.split()[0]}" for room in ROOMS for library in LIBRARIES}
        for image in images.values():
            create_image(self.hosts, image)
        for (room, library), image in images.items():
            options = [f"crush_location=room={room}"] + ["rbd_read_from_replica_policy=localize"] * (library == "librbd")
            options += ["--follow", images[OTHER[room], library]]
            guest = start_writer(self.hosts, LIBRARIES[library], image, *options, host=GUESTS[room])
            self.guests[room][f"{library} in {room}"] = guest
        self.record("nothing has happened", ROOMS, float("inf"))

    def record(self, event, rooms, limit):
        self.pauses.record(event, {name: guest for room in rooms for name, guest in self.guests[room].items()}, limit)

    def await_return(self, event, winner):
        """The loser's guests have waited all the time, and those on librbd also wait for TCP's backoff."""
        self.hosts.await_health()
        self.record(event, [winner], ROOM_PAUSE_MAX)
        for name, guest in self.guests[OTHER[winner]].items():
            limit = float("inf") if name.startswith("librbd") else LONG_SILENCE + 2 * ROOM_PAUSE_MAX
            self.pauses.record("the loser's guest goes on", {name: guest}, limit)
        assert self.sizes() == {(4, 2)}, self.sizes()

    def sizes(self, monitors=None):
        return {(pool["size"], pool["min_size"]) for pool in self.hosts.ask("osd dump", monitors)["pools"]}

    def lose_host(self, host):
        before = self.hosts.boots()
        self.network.disconnect(host)
        time.sleep(SHORT_SILENCE)
        self.record(f"{host} is silent", ROOMS, HOST_PAUSE_MAX)
        others = [name for name in MONITORS if name != host]
        assert "DEGRADED_STRETCH_MODE" not in self.hosts.checks(others)

        self.network.connect(host)
        self.hosts.await_health()
        self.record(f"{host} has returned", ROOMS, HOST_PAUSE_MAX)
        rebooted = {name for name, epoch in self.hosts.boots().items() if epoch != before[name]}
        assert rebooted <= {host}, f"the OSDs of {rebooted} have been down"

    @contextlib.contextmanager
    def split(self, event, fault, expected=None, seconds=LONG_SILENCE):
        """Checks that one room wins and stays the winner. The block gets its name, and runs before the fault ends."""
        before = self.hosts.boots()
        with fault:
            ends_at = time.monotonic() + seconds
            winner = await_winner(self.hosts)
            assert expected in (None, winner), f"{event}: {winner} has won"
            settled = before | dict.fromkeys(ROOMS[OTHER[winner]])
            while time.monotonic() < ends_at:
                time.sleep(2)
                boots = self.hosts.boots(ROOMS[winner])
                assert boots == settled, f"{event}: {winner} has won, but the boots {before} have become {boots}"

            self.record(f"{event}, and {winner} wins", [winner], ROOM_PAUSE_MAX)
            assert "DEGRADED_STRETCH_MODE" in self.hosts.checks(ROOMS[winner])
            assert self.sizes(ROOMS[winner]) == {(4, 1)}
            yield winner

    def split_and_return(self, event, fault, expected=None, seconds=LONG_SILENCE):
        with self.split(event, fault, expected, seconds) as winner:
            pass
        self.await_return("it has returned", winner)

    def write_idle_objects(self, data, monitors=None):
        with self.hosts.client(monitors) as client, client.open_ioctx("rbd") as pool:
            for write in [pool.aio_write_full(name, data) for name in IDLE_OBJECTS]:
                write.wait_for_complete()
                assert write.get_return_value() == 0

    def await_recovery(self, winner):
        until("all OSDs are up", lambda: all(self.hosts.boots().values()))
        until("the room recovers", lambda: "RECOVERING_STRETCH_MODE" in self.hosts.checks())
        self.hosts.await_quorum(len(MONITORS))
        self.record("it is recovering", [winner], ROOM_PAUSE_MAX)
        self.record("the loser's guests go on", [OTHER[winner]], float("inf"))

    def fail_during_recovery(self):
        """Room b is preferred, but lacks writes that a has."""
        self.write_idle_objects(b"old")
        self.hosts.shell("ceph osd set norecover; ceph osd set nobackfill")
        with self.split("room b is lost", without_room(self.network, "b"), "a", SHORT_SILENCE):
            self.write_idle_objects(b"new", ROOMS["a"])
        self.await_recovery("a")

        for event, fault in ("the link", without_link(self.network)), ("room b", without_room(self.network, "b")):
            with self.split(f"{event} is lost during the recovery", fault, "a", SHORT_SILENCE):
                pass
            self.await_recovery("a")

        self.lose_survivor()

    def lose_survivor(self):
        """Only the PGs that have caught up may serve."""
        found = []
        with contextlib.ExitStack() as stack:
            with without_room(self.network, "a"):
                assert await_winner(self.hosts) == "b"
                pool = stack.enter_context(stack.enter_context(self.hosts.client(ROOMS["b"])).open_ioctx("rbd"))
                for name in IDLE_OBJECTS:
                    pool.aio_read(name, 16, 0, lambda _, data: found.append(data))
                time.sleep(SHORT_SILENCE)
                states = self.hosts.states(ROOMS["b"])
                print(f"the survivor is lost during the recovery: PGs are {', '.join(sorted(states))}", flush=True)
                assert set(found) <= {b"new"} and len(found) < len(IDLE_OBJECTS), f"room b has answered {found}"
                assert any("down" in state for state in states)

            self.hosts.shell("ceph osd unset norecover; ceph osd unset nobackfill")
            until("the reads end", lambda: len(found) == len(IDLE_OBJECTS))
        assert set(found) == {b"new"}, set(found)
        self.hosts.await_health()
        self.record("the survivor has returned", ROOMS, float("inf"))

    def replace_tiebreaker(self):
        self.hosts.start_monitor(NEW_TIEBREAKER, "join")
        self.hosts.await_quorum(len(MONITORS) + 1)
        self.hosts.daemons.stop(f"mon.{TIEBREAKER}")
        self.follow("Replacing the tiebreaker")

        self.hosts.monitors = [*OSDS, NEW_TIEBREAKER]
        self.hosts.await_health()
        assert self.hosts.ask("mon dump")["tiebreaker_mon"] == NEW_TIEBREAKER
        self.record("the tiebreaker is replaced", ROOMS, HOST_PAUSE_MAX)

    def run(self):
        self.start_guests()
        self.follow("Setting up")
        self.follow("Setting up")
        until("the pool has four replicas", lambda: self.sizes() == {(4, 2)})
        self.hosts.await_health()
        self.record("the mode is enabled", ROOMS, float("inf"))

        for host in MONITORS:
            self.lose_host(host)
        self.split_and_return("room a is lost", without_room(self.network, "a"), "b", SHORT_SILENCE)
        self.split_and_return("the link is cut", without_link(self.network))

        self.follow("A preferred room")
        for room in ROOMS:
            fault = without(self.network, (MEMBERS[room], MEMBERS[OTHER[room]]))
            self.split_and_return(f"the link loses what {room} sends", fault, "b")
        self.fail_during_recovery()
        self.follow("A preferred room")

        self.replace_tiebreaker()
        self.follow("Leaving the mode")
        self.hosts.await_health()
        assert not self.hosts.ask("mon dump")["stretch_mode"]
        assert not any(self.recipes.values()), f"these blocks were not run: {self.recipes}"

        for guests in self.guests.values():
            for guest in guests.values():
                guest.finish()
        self.pauses.check()


if __name__ == "__main__":
    with Kermes(Network([*MONITORS, NEW_TIEBREAKER, *GUESTS.values()]), MONITORS, OSDS) as cluster:
        Trial(cluster).run()
