"""Calls for gateway.py of what Ceph 17 to 20 have added, except to the queues."""

from functools import partial

from gateway_index import CANCEL, DELETE, Index, entry, key, time
from wire import blob, many, struct_of, u8, u32, u64

NOT_RESHARDING, BLOCKING, LOGGING = 0, 1, 3


def raw_entries(listing):
    """The encoded vector in the output of bi_list."""
    return listing[6:-1]


def reshard_log(recorder):
    """Every kind of write during a reshard, whose log is then applied to a copy of the shard."""
    old, new = Index(recorder, "old shard"), Index(recorder, "new shard", init="2")

    def set_status(status):
        state = struct_of(3, u8(status), blob(""), u32(2**32 - 1))
        old.call("set_bucket_resharding", struct_of(1, state))

    def listing(log, count=100, marker=b""):
        fields = u32(count), blob(""), blob(marker), u8(log)
        return old.call("bi_list", struct_of(2, *fields))[1]

    def write_all():
        old.put("kept")
        old.put("deleted", op=DELETE)
        old.put("cancelled", op=CANCEL)
        old.put("whole", parts=("part",))
        old.prepare("pending", "t")
        for name, instance in (("converted", "v1"), ("é", "v1"), ("é", "v2")):
            old.put(name, instance)
            old.link(name, instance)
        old.link("é", "", marker=True)
        old.link("é", "v1", epoch=1)
        old.unlink("é", "")
        old.olh_log("trim", "é", 3)
        old.link("gone", "d", marker=True)
        old.unlink("gone", "d")
        old.call("bucket_clear_olh", struct_of(1, key("gone"), blob("olh")))
        old.call("dir_suggest_changes", b"u" + entry("updated", 7, 99))
        old.call("dir_suggest_changes", b"r" + entry("removed", 7, 99))
        old.call("guard_bucket_resharding", struct_of(1, u32(2**32 - 2300)))
        old.header()

    for name in ("kept", "deleted", "part", "converted", "updated", "removed"):
        old.put(name)
    old.call("reshard_log_trim")
    set_status(LOGGING)
    new.call("bi_put_entries", struct_of(1, raw_entries(listing(False)), u8(0)))
    write_all()
    set_status(BLOCKING)
    write_all()
    old.call("bucket_rebuild_index")
    old.call("bi_put_entries", struct_of(1, many([]), u8(0)))
    listing(True, 2)
    listing(True, 2, b"\x801000_converted")
    new.call("bi_put_entries", struct_of(1, raw_entries(listing(True)), u8(1)))
    new.call("bucket_check_index")
    removed = struct_of(1, u8(4), blob("kept"), blob(struct_of(1, key("kept"))))
    new.call("bi_put", struct_of(1, removed))
    stats = many([u8(1) + struct_of(3, u64(1), u64(2), u64(3), u64(4), compat=2)])
    for absolute in (1, 0):
        new.call("bucket_update_stats", struct_of(2, u8(absolute), many([]), stats))
    new.header()
    set_status(NOT_RESHARDING)
    for _ in range(2):
        old.call("reshard_log_trim")
    old.header()


def multipart(recorder):
    def bucket():
        return struct_of(10, *[blob("")] * 4, u8(0), compat=10)

    def update(number, prefix, rules=1):
        rule = u64(0) + struct_of(2, u32(number), u64(0), u64(0), u64(4096), blob(""))
        head = struct_of(6, bucket(), blob(""), blob("o"), blob(""), compat=6)
        mapping = u64(5), many([]), u8(0), head, u64(0), u64(0), blob(prefix)
        placement = struct_of(4, blob(""), blob(""), u8(0), u8(0), u64(1), blob(""))
        tier = struct_of(2, blob("none"), placement, u8(0), compat=2)
        tail = u8(0), u8(0), blob(""), blob(""), blob(""), tier
        manifest = struct_of(8, *mapping, many([rule] * rules), *tail, compat=6)
        compression = struct_of(2, blob("none"), u64(0), u8(0), many([]))
        fields = u32(number), u64(5), blob("etag"), time(9), manifest, compression
        part = struct_of(6, *fields, u64(5), many([]), u8(0), compat=2)
        recorder.call(
            "upload",
            "rgw.mp_upload_part_info_update",
            struct_of(1, blob(f"part.{number}"), part),
        )

    for number, prefix in zip((1, 2, 1, 1, 1, 1), "aabacb", strict=True):
        update(number, prefix)
    update(3, "empty", rules=0)
    update(3, "empty")


def accounts(recorder):
    def call(method, *fields):
        name = "user.account_resource_" + method
        recorder.call("account", name, struct_of(1, *fields))

    def add(name, path, exclusive=1, limit=3):
        resource = struct_of(1, blob(name), blob(path), blob("metadata"))
        call("add", resource, u8(exclusive), u32(limit))

    for method in ("add", "get", "rm", "list"):
        call(method)
    add("none", "/", limit=0)
    for name, path in (
        ("Ab", "/x/"),
        ("aB", "/"),
        ("c", "/y/"),
        ("É", "/x/y"),
        ("d", ""),
    ):
        add(name, path)
    add("AB", "/x/z", exclusive=0)
    for marker, path, count in (
        ("", "", 9),
        ("", "/x", 2),
        ("ab", "/x", 1),
        ("", "", 0),
    ):
        call("list", blob(marker), blob(path), u32(count))
    for method in ("get", "rm", "rm", "get"):
        call(method, blob("aB"))
    add("d", "")
    add("e", "")


def semaphores(recorder):
    def call(method, *fields):
        recorder.call("semaphores", "sem_set." + method, struct_of(1, *fields))

    def names(text):
        return many([blob(name) for name in text])

    for method in ("increment", "decrement", "reset", "list"):
        call(method)
    for text in ("abc", "ab", "a", "a"):
        call("increment", names(text))
    for text, grace in (("abc", 0), ("ab", 1000), ("ac", 0), ("ab", 0)):
        call("decrement", names(text), time(grace))
    call("reset", many([blob(name) + u64(n) for n, name in enumerate("axy")]))
    for count, after in ((9, ""), (3, ""), (2, ""), (2, "x"), (0, "x")):
        call("list", u64(count), blob(after))


def images(recorder):
    def call(name, method, data=b""):
        recorder.call(name, "rbd." + method, data)

    group = partial(call, "group")
    for snapshot, state in (("b", 0), ("a", 0), ("a", 0), ("a", 1), ("c", 1)):
        fields = blob(snapshot), blob("name " + snapshot), u8(state), many([])
        group("group_snap_set", struct_of(1, *fields))
    for after, count in (("", 9), ("", 1), ("a", 9)):
        group("group_snap_list_order", blob(after) + u64(count))
    group("group_snap_remove", blob("a"))
    group("group_snap_set", struct_of(1, blob("d"), blob("d"), u8(0), many([])))

    pool = partial(call, "mirroring")
    pool("mirror_remote_namespace_set", blob("first"))
    pool("mirror_uuid_set", blob("uuid"))
    for mode in (3, 1, 4, 0):
        pool("mirror_mode_set", u32(mode))
        pool("mirror_remote_namespace_get")
        pool("mirror_remote_namespace_set", blob(f"namespace {mode}"))


TABLES = [reshard_log, multipart, accounts, semaphores, images]
