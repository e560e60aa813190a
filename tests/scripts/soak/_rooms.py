"""The layout of docs/two-rooms.md, its commands, and the ways in which its network fails."""

import contextlib
import re
from pathlib import Path

from harness import until

ROOMS = {"a": ["a1", "a2"], "b": ["b1", "b2"]}
OTHER = {"a": "b", "b": "a"}
OSDS = [*ROOMS["a"], *ROOMS["b"]]
TIEBREAKER = "t"
MONITORS = [*OSDS, TIEBREAKER]
# The host of each room's guests.
GUESTS = {"a": "guests-a", "b": "guests-b"}
MEMBERS = {room: [*hosts, GUESTS[room]] for room, hosts in ROOMS.items()}
PAGE = Path(__file__).resolve().parents[3] / "docs/two-rooms.md"


def read_recipes():
    """Returns the page's blocks of commands by their headings."""
    sections = re.split(r"^#+ ", PAGE.read_text(), flags=re.MULTILINE)
    recipes = {section.partition("\n")[0]: section.split("```\n")[1::2] for section in sections}
    return {heading: blocks for heading, blocks in recipes.items() if blocks}


@contextlib.contextmanager
def without(network, *directions):
    """Drops all packets in each direction, which is a pair of senders and receivers."""
    for senders, receivers in directions:
        network.drop(senders, receivers)
    yield
    for senders, receivers in directions:
        network.deliver(senders, receivers)


def without_link(network):
    return without(network, (MEMBERS["a"], MEMBERS["b"]), (MEMBERS["b"], MEMBERS["a"]))


def without_room(network, room):
    """The room's hosts still reach each other, so its guests could read old data."""
    outside = [*MEMBERS[OTHER[room]], TIEBREAKER]
    return without(network, (MEMBERS[room], outside), (outside, MEMBERS[room]))


def await_winner(hosts):
    """Waits until all OSDs of one room are down. Returns the other room."""

    def winner():
        boots = hosts.boots([TIEBREAKER])
        return next((OTHER[room] for room, own in ROOMS.items() if not any(boots[host] for host in own)), None)

    return until("one room has won", winner, pause=1)
