"""Finds and damages blocks on the device of a stopped OSD that has one store shard. docs/formats.md has the layouts."""

import functools
import io
import mmap
import struct
from typing import NamedTuple

BLOCK = 4096
FIRST_SEGMENT = 64 << 10
ANCHORS = [FIRST_SEGMENT - 2 * BLOCK, FIRST_SEGMENT - BLOCK]
LBA_TREE = 2
LOG_CHUNK = 4052
# The tags of the table log's records, and the flags in that of a whole entry.
FREED, CHANGED, DATA, COLD_DATA, ENTRY = 1, 2, 5, 6, 0x80
TWO_COPIES, SEVERAL_BLOCKS, WITH_DELTA = 4, 8, 16


class Entry(NamedTuple):
    """What the page table says of a page."""

    kind: int
    # Of its copies, in the order in which the store tries them.
    offsets: list
    blocks: int
    deltas: list


class Leaf(NamedTuple):
    # Its groups, each of which maps 64 addresses.
    groups: list
    offsets: list


def view(device):
    with open(device, "rb") as file:
        return mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)


def number(data, at, form="<I"):
    return struct.unpack_from(form, data, at)[0]


def offset_of_place(place):
    return FIRST_SEGMENT + place * BLOCK


def take(stream, form):
    return struct.unpack(form, stream.read(struct.calcsize(form)))[0]


def log_chunks(data):
    """Yields the chunks of the newest checkpoint's table log, oldest first."""
    anchor = max(ANCHORS, key=lambda anchor: number(data, anchor + 32, "<Q"))
    root = offset_of_place(number(data, anchor + 64))
    assert data[root : root + 4] == b"KSrl"
    for _, place, _, _, blocks, _ in struct.iter_unpack("<IIIIHQ", data[root + 94 : root + 94 + 26 * number(data, root + 90)]):
        end = offset_of_place(place + blocks)
        for at in range(end - blocks * LOG_CHUNK, end, LOG_CHUNK):
            yield data[at : at + LOG_CHUNK]


def page_table(data):
    """Returns the entries of the newest checkpoint's pages, by their IDs."""
    table = {}
    for chunk in log_chunks(data):
        records = io.BytesIO(chunk + b"\0")
        while tag := take(records, "B"):
            page = take(records, "<I")
            if tag & ENTRY:
                offsets = [offset_of_place(take(records, "<I")) for _ in range(2 if tag & TWO_COPIES else 1)]
                _checksum = take(records, "<I")
                blocks = take(records, "<H") if tag & SEVERAL_BLOCKS else 1
                deltas = [records.read(take(records, "<H"))] if tag & WITH_DELTA else []
                table[page] = Entry(tag & 3, offsets, blocks, deltas)
            elif tag == CHANGED:
                delta = records.read(take(records, "<H"))
                if page in table:
                    table[page].deltas.append(delta)
            elif tag == FREED:
                table.pop(page, None)
            elif tag in (DATA, COLD_DATA):
                records.read(12)
    return table


def edited(contents, delta):
    """Applies a delta to the contents of a page."""
    old, edits, new = io.BytesIO(contents), io.BytesIO(delta), b""

    def count():
        low = take(edits, "B")
        return low if low < 0x80 else low & 0x7F | take(edits, "B") << 7

    while edits.tell() < len(delta):
        new += old.read(count())
        inserted, has_own_removal = divmod(count(), 2)
        old.read(count() if has_own_removal else inserted)
        new += edits.read(inserted)
    return new + old.read()


def keys_of(page, deltas):
    """Returns the current keys of a page whose values are shorter than 64 KiB."""
    slots = struct.iter_unpack("<IHH", page[32 : 32 + 8 * number(page, 12)])
    contents = b"".join(struct.pack("<HH", key, value) + page[at : at + key + value] for at, key, value in slots)
    contents = functools.reduce(edited, deltas, contents)

    keys, at = [], 0
    while at < len(contents):
        key, value = struct.unpack_from("<HH", contents, at)
        keys.append(contents[at + 4 : at + 4 + key])
        at += 4 + key + value
    return keys


def pages(device):
    """Returns the entries of all pages of the trees in the newest checkpoint."""
    return list(page_table(view(device)).values())


def address_leaves(device):
    """Returns the leaves of the LBA tree in the newest checkpoint, in the order of their keys."""
    data, leaves = view(device), []
    for entry in pages(device):
        page = data[entry.offsets[0] : entry.offsets[0] + entry.blocks * BLOCK]
        if entry.kind == LBA_TREE and page[9] == 0 and (keys := keys_of(page, entry.deltas)):
            leaves.append(Leaf([int.from_bytes(key, "big") for key in keys], entry.offsets))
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
    """Flips one bit in each copy."""
    for offset in leaf.offsets:
        flip_bit(device, offset + 4000)
