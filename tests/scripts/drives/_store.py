"""Finds and damages blocks on the device of a stopped OSD that has one store shard. docs/formats.md has the layouts."""

import mmap
import struct
from typing import NamedTuple

BLOCK = 4096
FIRST_SEGMENT = 64 << 10
ANCHORS = [FIRST_SEGMENT - 2 * BLOCK, FIRST_SEGMENT - BLOCK]
LBA_TREE = 2


class Leaf(NamedTuple):
    first_key: bytes
    offset: int
    # Where the blocks are that it maps.
    places: list


def view(device):
    with open(device, "rb") as file:
        return mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)


def number(data, at, form="<I"):
    return struct.unpack_from(form, data, at)[0]


def offset_of_place(place):
    return FIRST_SEGMENT + place * BLOCK


def address_leaves(device):
    """Returns the leaves of the LBA tree in the newest checkpoint, in the order of their keys."""
    data = view(device)
    anchor = max(ANCHORS, key=lambda anchor: number(data, anchor + 32, "<Q"))
    root = offset_of_place(number(data, anchor + 64))

    leaves = []
    for chunk in range(number(data, root + 86)):
        table = offset_of_place(number(data, root + 90 + 12 * chunk)) + 16
        for place, _, blocks, kind, _ in struct.iter_unpack("<IIHBB", data[table : table + 340 * 12]):
            page = data[offset_of_place(place) : offset_of_place(place + blocks)]
            if kind != LBA_TREE or not blocks or page[9] != 0 or not number(page, 12):
                continue
            items = [number(page, 32 + 8 * slot) for slot in range(number(page, 12))]
            counts = [number(page, item + 8, "<Q").bit_count() for item in items]
            places = [number(page, item + 24 + 8 * n) for item, count in zip(items, counts) for n in range(count)]
            leaves.append(Leaf(page[items[0] : items[0] + 8], offset_of_place(place), places))
    return sorted(leaves)


def offsets_of(device, contents):
    """Returns all places of these bytes."""
    data = view(device)
    offsets = []
    while (at := data.find(contents, offsets[-1] + 1 if offsets else 0)) >= 0:
        offsets.append(at)
    return offsets


def flip_bit(device, at):
    with open(device, "r+b") as file:
        file.seek(at)
        byte = file.read(1)[0]
        file.seek(at)
        file.write(bytes([byte ^ 1]))


def damage_leaf(device, leaf):
    flip_bit(device, leaf.offset + 4000)
