"""Calls of the classes queue, rgw_gc, 2pc_queue, fifo and otp for gateway.py."""

import base64
import hmac
from functools import partial

from gateway_index import garbage, gc_listing, time
from wire import blob, many, struct_of, u8, u32, u64


def optional(field):
    return u8(0) if field is None else u8(1) + field


def blobs(*items):
    return many([blob(item) for item in items])


def next_marker(listing):
    """The marker in the output of queue_list_entries."""
    return listing[11 : 11 + int.from_bytes(listing[7:11], "little")]


def queue(recorder):
    def call(method, *fields):
        return recorder.call("queue", "queue.queue_" + method, struct_of(1, *fields))[1]

    call("enqueue", blobs("early"))
    call("init")
    for _ in range(2):
        call("init", u64(100), u64(8), blob("state"))
    call("get_capacity")
    call("list_entries", u64(5), blob(""))
    call("remove_entries", blob("0/0"))
    call("enqueue", blobs("x" * 91))
    # The ring wraps inside data, inside a frame, and between entries.
    for size in (1, 30, 7, 13, 25, 4, 19, 40, 2, 17, 9):
        call("enqueue", blobs("a" * size, "b" * 11))
        call("list_entries", u64(100), blob(""))
        second = next_marker(call("list_entries", u64(1), blob("")))
        end = next_marker(call("list_entries", u64(1), blob(second)))
        call("remove_entries", blob(second))
        call("remove_entries", blob(end))
    call("enqueue", blobs("f" * 90))
    call("enqueue", blobs(""))
    call("list_entries", u64(100), blob(""))
    call("remove_entries", blob("0/1040"))


def gc_queue(recorder):
    def call(method, data):
        return recorder.call("gc_queue", "rgw_gc.rgw_gc_queue_" + method, data)

    call("enqueue", struct_of(1, u32(0), garbage("early")))
    for method in ("init", "enqueue", "update_entry", "remove_entries"):
        call(method, b"")
    for _ in range(2):
        call("init", struct_of(1, u64(800), u64(1)))
    call("list_entries", gc_listing())
    call("remove_entries", struct_of(1, u64(1)))
    for delay, tag in (
        (0, "a"),
        (0, "b"),
        (0, "c"),
        (1000, "d"),
        (2000, "e"),
        (2000, "f"),
        (0, "g"),
        (0, "h"),
    ):
        call("enqueue", struct_of(1, u32(delay), garbage(tag)))
    for tag in "bbc":
        call("update_entry", struct_of(1, u32(5000), garbage(tag)))
    for count in (1, 2, 0):
        for listing in (
            gc_listing(),
            gc_listing(only_due=True),
            gc_listing(count=2),
            gc_listing(count=3, only_due=True),
        ):
            call("list_entries", listing)
        call("remove_entries", struct_of(1, u64(count)))
    call("enqueue", struct_of(1, u32(0), garbage("wraps" * 3)))
    call("list_entries", gc_listing())


def two_phase_queue(recorder):
    def call(method, *fields, version=1):
        # Reservations are stamped by a coarse clock.
        return recorder.call(
            "2pc",
            "2pc_queue.2pc_queue_" + method,
            struct_of(version, *fields),
            pause=0.02,
        )[1]

    call("reserve", u64(1), u32(1))
    for method in (
        "init",
        "reserve",
        "commit",
        "abort",
        "remove_entries",
        "expire_reservations",
    ):
        call(method)
    for _ in range(2):
        call("init", u64(1000), u64(0), blob(""))
    call("get_capacity")
    for size, entries in ((0, 1), (1, 0), (981, 2), (100, 2), (900, 1)):
        call("reserve", u64(size), u32(entries))
    call("list_reservations")
    call("commit", u32(7), blobs("a"))
    call("commit", u32(1), blobs("a" * 101))
    call("commit", u32(1), blobs("a" * 60, "b" * 40))
    call("reserve", u64(5), u32(1))
    for _ in range(2):
        call("abort", u32(2))
    call("reserve", u64(6), u32(1))
    for before in (1_000_000_000, 4_000_000_000):
        call("expire_reservations", time(before))
        call("list_reservations")
    call("remove_entries", blob(next_marker(call("list_entries", u64(1), blob("")))))
    call("list_entries", u64(10), blob(""))
    call("get_topic_stats")
    call("reserve", u64(9), u32(3))
    call("commit", u32(4), blobs("c", "d", "e"))
    end = next_marker(call("list_entries", u64(2), blob("")))
    call("list_entries", u64(10), blob(""), blob(end), version=2)
    call("remove_entries", blob(end), u32(2), version=2)
    call("get_topic_stats")


def fifo_meta(recorder):
    call = partial(recorder.call, "fifo")

    def version(number, instance="instance"):
        return struct_of(1, blob(instance), u64(number))

    first = version(1)

    def create(name="id", at=first, prefix="prefix", part=4096, entry=512, exclusive=0):
        fields = (
            blob(name),
            optional(at),
            blob("pool"),
            blob(""),
            optional(prefix and blob(prefix)),
        )
        call(
            "fifo.create_meta",
            struct_of(1, *fields, u64(part), u64(entry), u8(exclusive)),
        )

    def update(at, parts=(None,) * 4, announced=(), finished=()):
        numbers = [optional(None if part is None else u64(part)) for part in parts]
        intents = [
            many(
                [
                    struct_of(1, u32(action), u64(part), blob(f"tag{part}"))
                    for action, part in intents
                ]
            )
            for intents in (announced, finished)
        ]
        call("fifo.update_meta", struct_of(1, at, *numbers, *intents))

    call("fifo.get_meta", struct_of(1, optional(None)))
    update(version(1))
    for arguments in (
        {"name": ""},
        {"part": 0},
        {"entry": 0},
        {"entry": 5000},
        {},
        {},
        {"exclusive": 1},
    ):
        create(**arguments)
    for arguments in (
        {"name": "x"},
        {"prefix": "x"},
        {"at": version(2)},
        {"at": None, "prefix": None, "part": 999},
    ):
        create(**arguments)
    update(version(1, ""))
    update(version(2))
    update(version(1), announced=[(1, 0), (2, 0), (1, 1)])
    update(version(2), announced=[(1, 0)])
    update(version(2), (None, 0, None, 1), finished=[(1, 0), (3, 1)])
    update(version(3), (1, 1, 1, None), announced=[(3, 0)], finished=[(1, 1)])
    update(version(4), (None, 5, None, None))
    for at in (None, version(4), version(5)):
        call("fifo.get_meta", struct_of(1, optional(at)))


def fifo_part(recorder):
    def call(method, *fields):
        return recorder.call("part", "fifo." + method, struct_of(1, *fields))[1]

    def push(*entries, tag="tag", extra=0):
        call(
            "push_part", blob(tag), blobs(*entries), u64(sum(map(len, entries)) + extra)
        )

    def listing(after=0, count=100, tag=None):
        call("part_list", optional(tag), u64(after), u32(count))

    def trim(offset, exclusive=0, tag=None):
        call("trim_part", optional(tag), u64(offset), u8(exclusive))
        listing()

    push("early")
    trim(0)
    for tag, full in (
        ("", 900),
        ("tag", 900),
        ("tag", 900),
        ("other", 900),
        ("tag", 901),
    ):
        call("init_part", blob(tag), struct_of(1, u64(1100), u64(100), u64(full)))
    recorder.random.append(call("get_part_info")[46:54])
    listing()
    push("a", tag="")
    push("a", tag="other")
    push("a", extra=1)
    push("a" * 1100)
    push("aa", "bb", "cc")
    for after in (0, 512, 513, 572, 692, 5000):
        listing(after)
    listing(count=2, tag=blob("tag"))
    listing(count=0)
    listing(tag=blob("other"))
    trim(512, tag=blob("other"))
    for offset, exclusive in (
        (1, 0),
        (512, 1),
        (513, 0),
        (572, 1),
        (572, 0),
        (5000, 0),
    ):
        trim(offset, exclusive)
    push("d" * 90, "e" * 90, "f" * 90)
    push("g")
    listing()
    call("get_part_info")
    trim(5000)


def otp(recorder):
    seed = b"12345678901234567890"

    def call(method, *fields):
        recorder.call("otp", "otp." + method, struct_of(1, *fields))

    def token(name, text, form):
        # With steps of 10^9 seconds, the counter is 1 from 2001 to 2033.
        return struct_of(
            1,
            u8(2),
            blob(name),
            blob(text),
            u8(form),
            blob(""),
            u32(0),
            u32(10**9),
            u32(1),
        )

    def password(counter):
        mac = hmac.digest(seed, counter.to_bytes(8, "big"), "sha1")
        return f"{(int.from_bytes(mac[mac[-1] & 15 :][:4], 'big') & 0x7FFFFFFF) % 10**6:06}"

    call("otp_remove", blobs("hex"))
    call("otp_set", many([token("bad", "xy", 1)]))
    call("otp_set", many([token("bad", "1!", 2)]))
    call(
        "otp_set",
        many([token("hex", seed.hex(), 1), token("base32", base64.b32encode(seed), 2)]),
    )
    call("otp_get", u8(1), blobs())
    call("otp_get", u8(0), blobs("none", "hex"))
    call("otp_check", blob("none"), blob("123456"), blob("tag"))
    for attempt, value in enumerate(
        ["12", password(3), password(1), password(1), password(2), password(2)]
    ):
        for method in ("otp_check", "otp_get_result"):
            call(method, blob("hex"), blob(value), blob(f"tag{attempt}"))
    call("otp_set", many([token("hex", "00ff", 1)]))
    call("otp_remove", blobs("none"))
    call("otp_remove", blobs("none", "hex"))
    call("get_current_time")


TABLES = [queue, gc_queue, two_phase_queue, fifo_meta, fifo_part, otp]
