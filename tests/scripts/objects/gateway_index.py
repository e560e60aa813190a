"""Calls of class rgw for gateway.py."""

import random
from functools import partial

from wire import blob, many, struct_of, u8, u32, u64

ADD, DELETE, CANCEL = range(3)
PLAIN, INSTANCE, OLH = 1, 2, 3
ZONES = many([blob("zone")])


def u16(number):
    return number.to_bytes(2, "little")


def time(seconds=0, nanoseconds=0):
    return u32(seconds) + u32(nanoseconds)


def key(name, instance=""):
    return struct_of(1, blob(name), blob(instance))


def version(epoch):
    return struct_of(1, u8(3), u8(epoch) if epoch < 0x80 else u8(0x82) + u16(epoch))


def meta(size, category=1):
    texts = blob("e") + blob("o") + blob("O") + blob("")
    return struct_of(
        7,
        u8(category),
        u64(size),
        time(500, 5),
        texts,
        u64(size + 1),
        blob(""),
        blob(""),
        u8(0),
        compat=3,
    )


def stats(entries):
    return struct_of(3, u64(1), u64(2), u64(entries), u64(4), compat=2)


def entry(name, size, index_version, instance=""):
    """An entry as a gateway suggests it."""
    fields = (
        blob(name),
        u64(9),
        u8(1),
        meta(size),
        many([]),
        blob(""),
        version(9),
        u8(index_version),
        blob("t"),
    )
    return struct_of(8, *fields, blob(instance), u16(0), u64(0), compat=3)


class Index:
    """One shard, used as a gateway uses it."""

    def __init__(self, recorder, name, log=False, init=""):
        self.recorder, self.name, self.log, self.epoch = recorder, name, u8(log), 0
        self.call("bucket_init_index" + init)

    def call(self, method, data=b""):
        return self.recorder.call(self.name, "rgw." + method, data)

    def prepare(self, name, tag, op=ADD, instance=""):
        fields = (
            u8(op),
            blob(tag),
            blob("loc"),
            self.log,
            key(name, instance),
            u16(0),
            ZONES,
        )
        self.call("bucket_prepare_op", struct_of(7, *fields, compat=5))

    def complete(
        self, name, tag, op=ADD, instance="", epoch=None, parts=(), category=1
    ):
        self.epoch += 1
        epoch = self.epoch if epoch is None else epoch
        fields = (
            u8(op),
            u64(epoch),
            meta(epoch * 1000, category),
            blob(tag),
            blob("loc"),
            many([key(p) for p in parts]),
        )
        more = version(epoch), self.log, key(name, instance), u16(2), ZONES
        self.call("bucket_complete_op", struct_of(9, *fields, *more, compat=7))

    def put(self, name, instance="", op=ADD, **more):
        self.prepare(name, "t", op, instance)
        self.complete(name, "t", op, instance, **more)

    def link(
        self,
        name,
        instance,
        marker=False,
        epoch=0,
        olh_tag="olh",
        since=(0, 0),
        precise=False,
    ):
        fields = (
            key(name, instance),
            blob(olh_tag),
            u8(marker),
            blob("op"),
            meta(0),
            u64(epoch),
            self.log,
            u16(0),
        )
        self.call(
            "bucket_link_olh",
            struct_of(5, *fields, u64(since[0]), time(*since), u8(precise), ZONES),
        )

    def unlink(self, name, instance, epoch=0):
        fields = (
            key(name, instance),
            blob("op"),
            u64(epoch),
            self.log,
            u16(0),
            blob("olh"),
            ZONES,
        )
        self.call("bucket_unlink_instance", struct_of(3, *fields))

    def olh_log(self, method, name, epoch, tag="olh", instance=""):
        self.call(
            f"bucket_{method}_olh_log",
            struct_of(1, key(name, instance), u64(epoch), blob(tag)),
        )

    def list(self, count=100, prefix="", after=("",), versions=False, delimiter=""):
        fields = u32(count), blob(prefix), key(*after), u8(versions), blob(delimiter)
        self.call("bucket_list", struct_of(6, *fields, compat=4))

    def header(self):
        self.list(0)

    def raw_list(self, count=100, name="", marker=b""):
        self.call("bi_list", struct_of(1, u32(count), blob(name), blob(marker)))


def malformed(recorder):
    methods = """bucket_set_tag_timeout bucket_list bucket_update_stats bucket_prepare_op bucket_complete_op
        bucket_link_olh bucket_unlink_instance bucket_read_olh_log bucket_trim_olh_log bucket_clear_olh obj_remove
        obj_store_pg_ver obj_check_attrs_prefix obj_check_mtime bi_get bi_put bi_list bi_log_list bi_log_trim
        dir_suggest_changes user_usage_log_add user_usage_log_read user_usage_log_trim gc_set_entry gc_defer_entry
        gc_list gc_remove lc_get_entry lc_set_entry lc_rm_entry lc_get_next_entry lc_put_head lc_list_entries
        reshard_add reshard_list reshard_get reshard_remove set_bucket_resharding clear_bucket_resharding
        guard_bucket_resharding get_bucket_resharding"""
    index = Index(recorder, "malformed")
    for method in methods.split():
        recorder.call("missing", "rgw." + method, b"\x01")
        index.call(method, b"\x01")


def writes(recorder):
    index = Index(recorder, "writes", log=True)
    index.call("bucket_init_index")
    index.prepare("a", "")
    index.complete("a", "unknown")
    for tag in "yxy":
        index.prepare("a", tag)
    index.list()
    index.complete("a", "y", epoch=200)
    index.complete("a", "x", epoch=200)
    index.complete("a", "y", CANCEL, epoch=200)
    index.header()
    index.put("a", epoch=300)
    index.prepare("a", "slow")
    index.put("a", op=DELETE, epoch=400)
    index.list()
    index.complete("a", "slow", CANCEL, epoch=400)
    index.put("never", op=DELETE)
    index.complete("never", "", DELETE, epoch=0)
    index.complete("untagged", "", epoch=0)
    index.complete("untagged", "")
    index.header()
    for part in ("p1", "p2", "p3"):
        index.put(part, category=3)
    index.put("whole", parts=("p1", "gone", "p2"))
    index.put("aborted", op=CANCEL, parts=("p3",))
    index.list()
    index.call("bucket_check_index")

    for absolute in (0, 1):
        minus_one = stats(2**64 - 1)
        index.call(
            "bucket_update_stats",
            struct_of(1, u8(absolute), many([u8(1) + minus_one, u8(2) + minus_one])),
        )
        index.call("bucket_check_index")
    index.call("bucket_set_tag_timeout", struct_of(1, u64(5000)))
    index.prepare("pending", "t")
    index.header()

    index.put("put")
    index.call("dir_suggest_changes")
    for action, name, index_version in [
        (b"u", "pending", 99),
        (b"u", "absent", 99),
        (b"u", "whole", 0),
        (b"u", "whole", 99),
        (b"\xf5", "whole", 99),
        (b"r", "untagged", 0),
        (b"\xf2", "untagged", 99),
    ]:
        index.call("dir_suggest_changes", action + entry(name, 7, index_version))
        index.header()

    index.call(
        "dir_suggest_changes",
        b"\xf5" + entry("whole", 8, 99) + b"\xf5" + entry("put", 8, 99),
    )

    for method in ("bi_log_stop", "bi_log_resync"):
        index.call(method)
        index.put(method)
        index.header()
    for marker, count in (("", 100), ("", 2), ("00000000005", 3), ("9", 5)):
        index.call("bi_log_list", struct_of(1, blob(marker), u32(count)))
    for after, last in (
        ("00000000004", "00000000006"),
        ("00000000004", "00000000006"),
        ("", "0"),
        ("", ""),
        ("", ""),
    ):
        index.call("bi_log_trim", struct_of(1, blob(after), blob(last)))


def listings(recorder):
    index = Index(recorder, "listings")
    index.list()
    for name in ("a", "d/1", "d/2", "d/e/1", "d0", "f--g--h", "z", "é", "é/1"):
        index.put(name)
    for count in (1, 9, 100):
        index.list(count)
    for after in ("a", "d/", "d/2", "z", "\U0001f600"):
        index.list(3, after=(after,))
        index.list(after=(after,), delimiter="/")
    for prefix in ("d", "d/", "d/e", "x", "é"):
        index.list(prefix=prefix, delimiter="/")
    index.list(prefix="d/", after=("d/",), delimiter="/")
    index.list(2, delimiter="/")
    index.list(delimiter="--")
    index.prepare("pending", "t")
    index.call("bucket_update_stats", struct_of(1, u8(1), many([u8(2) + stats(1)])))
    index.call("bucket_rebuild_index")
    index.header()


def versions(recorder):
    index = Index(recorder, "versions", log=True)
    index.link("a", "absent")
    index.unlink("a", "absent")
    index.put("a")
    for name, instance in (("a", "v1"), ("a", "v2"), ("é", "v1"), ("ab", "v1")):
        index.put(name, instance)
        index.link(name, instance)
    index.link("a", "v2", olh_tag="other")
    for since, precise in (((500, 9), False), ((500, 5), True), ((500, 9), True)):
        index.link("a", "v2", since=since, precise=precise)
    index.link("ab", "d1", marker=True)
    index.link("ab", "d2", marker=True)
    index.list()
    index.list(versions=True)
    for after in (("a",), ("a", "v1"), ("a", "null"), ("a", "gone")):
        index.list(2, after=after, versions=True)
    index.call("bucket_check_index")
    index.raw_list()
    index.raw_list(3)
    index.raw_list(2, marker=b"ab")
    index.raw_list(marker=b"\x801000_ab")
    index.raw_list(marker=b"\x801001_aa")
    for name in ("a", "é", "none"):
        index.raw_list(name=name)
    for kind in range(5):
        for instance in ("", "v1", "none"):
            index.call("bi_get", struct_of(1, key("a", instance), u8(kind)))
    index.call(
        "bi_put",
        struct_of(1, struct_of(1, u8(PLAIN), blob("put"), blob(entry("put", 1, 1)))),
    )
    for method in ("read", "trim", "read"):
        index.olh_log(method, "a", 0, tag="other")
        index.olh_log(method, "a", 0, instance="v1")
        index.olh_log(method, "a", 2)
    index.unlink("put", "")
    index.unlink("é", "v1")
    for name, instance, tag in (
        ("é", "v1", "olh"),
        ("é", "", "other"),
        ("é", "", "olh"),
        ("none", "", ""),
    ):
        index.call("bucket_clear_olh", struct_of(1, key(name, instance), blob(tag)))
    for epoch in (15, 16, 255, 256, 4096, 65537, 2**32 - 1, 2**32):
        index.link("epochs", f"v{epoch}", marker=True, epoch=epoch)
        index.olh_log("trim", "epochs", epoch)


def random_versions(recorder):
    """Versions of one name in any order, with versioning enabled and suspended, and with epochs of other zones."""
    for seed in range(16):
        chance = random.Random(seed)
        index = Index(recorder, f"random.{seed}", log=seed == 0)
        if seed % 2:
            index.put("k")
        for _ in range(10):
            instance = chance.choice(["", "", "a", "b", "c"])
            epoch = (
                chance.choice([0, 0, 0, chance.randrange(2, 9)]) if seed >= 10 else 0
            )
            action = chance.choice(["put", "put", "marker", "unlink", "unlink"])
            if action == "unlink":
                index.unlink("k", instance, epoch)
                if chance.random() < 0.7:
                    index.complete("k", "", DELETE, instance, epoch=0)
            else:
                if action == "put":
                    index.put("k", instance)
                index.link("k", instance, action == "marker", epoch)
            index.olh_log("trim", "k", 99)
        index.header()


def head_objects(recorder):
    def call(method, *fields, version=1):
        recorder.call("head", "rgw." + method, struct_of(version, *fields))

    call("obj_remove", many([]))
    call("obj_remove", many([blob("keep")]))
    call("obj_store_pg_ver", blob("pg_ver"))
    for kept in ([], ["none"], ["keep.", "z"]):
        recorder.write("head", ["a", "keep.1", "keep.2", "z"])
        call("obj_store_pg_ver", blob("pg_ver"))
        call("obj_remove", many([blob(prefix) for prefix in kept]))
    recorder.write("head", ["a"])
    for prefix in ("", "keep", "kept"):
        for fail_if_present in (0, 1):
            call("obj_check_attrs_prefix", blob(prefix), u8(fail_if_present))
    for comparison in range(6):
        for seconds, nanoseconds, precise in (
            (-1, 0, 0),
            (0, 0, 0),
            (0, 0, 1),
            (0, 123_456_789, 1),
            (1, 0, 1),
        ):
            call(
                "obj_check_mtime",
                time(1_600_000_000 + seconds, nanoseconds),
                u8(comparison),
                u8(precise),
                version=2,
            )


def usage(recorder):
    call = partial(recorder.call, "usage")

    def record(owner, bucket, hour, category="get", payer=""):
        counters = u64(1) + u64(20) + u64(300) + u64(hour)
        categories = many([blob(category) + struct_of(1, counters)])
        fields = blob(owner), blob(bucket), u64(hour), counters, categories, blob(payer)
        if category == "put":
            return struct_of(3, *fields)
        return struct_of(4, *fields, struct_of(1, u64(5), u64(6)))

    def add(*records):
        call(
            "rgw.user_usage_log_add",
            struct_of(2, struct_of(1, many(records)), blob("")),
        )

    def read(start=0, end=2**64 - 1, user="", marker="", count=0, bucket=""):
        call(
            "rgw.user_usage_log_read",
            struct_of(
                2,
                u64(start),
                u64(end),
                blob(user),
                blob(marker),
                u32(count),
                blob(bucket),
            ),
        )

    def trim(start=0, end=2**64 - 1, user="", bucket=""):
        call(
            "rgw.user_usage_log_trim",
            struct_of(3, u64(start), u64(end), blob(user), blob(bucket), compat=2),
        )

    trim()
    call("rgw.usage_log_clear")
    add(
        record("u", "b", 3600),
        record("u", "c", 3600),
        record("v", "b", 7200),
        record("u", "b", 7200),
    )
    add(
        record("u", "b", 3600),
        record("u", "c", 3600, "put"),
        record("u", "b", 10800, payer="w"),
    )
    read()
    read(3601, 10800)
    read(count=2)
    read(marker="00000003600_u_c")
    read(bucket="c")
    for user in "uvwx":
        read(user=user)
    read(7200, user="u", bucket="b")
    for _ in range(2):
        trim(0, 7200, "u", "c")
        trim(7200, 7201)
    call("rgw.usage_log_clear")


def garbage(tag):
    tails = [
        struct_of(2, blob("pool"), blob(name), blob(""), key(name))
        for name in (tag + ".1", tag + ".2")
    ]
    return struct_of(1, blob(tag), struct_of(1, many(tails)), time())


def gc_listing(marker="", count=0, only_due=False):
    return struct_of(2, blob(marker), u32(count), u8(only_due))


def garbage_collection(recorder):
    call = partial(recorder.call, "gc")
    call("rgw.gc_remove", struct_of(1, many([blob("a")])))
    for delay, tag in ((0, "a"), (2000, "b"), (0, "c"), (1000, "d"), (3000, "a")):
        call("rgw.gc_set_entry", struct_of(1, u32(delay), garbage(tag)))
    for tag in "dx":
        call("rgw.gc_defer_entry", struct_of(1, u32(4000), blob(tag)))
    for listing in (
        gc_listing(),
        gc_listing(only_due=True),
        gc_listing(count=2),
        gc_listing("2"),
        gc_listing(count=4),
    ):
        call("rgw.gc_list", listing)
    call("rgw.gc_remove", struct_of(1, many([blob("a"), blob("x"), blob("c")])))


def lifecycle(recorder):
    call = partial(recorder.call, "lifecycle")

    def bucket(name, status=0):
        return struct_of(2, struct_of(1, blob(name), u64(77), u32(status)), compat=2)

    call("rgw.lc_rm_entry", bucket("a"))
    for name, status in (("a", 0), ("b", 1), ("c", 2), ("a", 3)):
        call("rgw.lc_set_entry", bucket(name, status))
    for head in (
        None,
        struct_of(1, u64(1234), blob("b")),
        struct_of(2, u64(1234), blob("b"), u64(5678), compat=2),
    ):
        if head:
            call("rgw.lc_put_head", struct_of(1, head))
        call("rgw.lc_get_head")
        recorder.readable_by_ceph_16(6)
    for marker in ("", "a", "c"):
        call("rgw.lc_get_entry", struct_of(1, blob(marker)))
        recorder.readable_by_ceph_16(0)
        call("rgw.lc_get_next_entry", struct_of(1, blob(marker)))
        for count in (0, 2, 100):
            call("rgw.lc_list_entries", struct_of(3, blob(marker), u32(count)))
    for name in "bx":
        call("rgw.lc_rm_entry", bucket(name))


def resharding(recorder):
    call = partial(recorder.call, "reshard")

    def job(tenant, bucket):
        names = blob(tenant), blob(bucket), blob("id")
        return struct_of(3, time(9), *names, u32(11), u32(23), u8(2))

    for tenant, bucket in (("", "a"), ("", "b"), ("t", "a")):
        call("rgw.reshard_add", struct_of(1, job(tenant, bucket)))
        call("rgw.reshard_get", struct_of(1, job("t", bucket)))
    for bucket, exclusive in (("a", 0), ("a", 1), ("c", 1)):
        call("rgw.reshard_add", struct_of(2, job("u", bucket), u8(exclusive)))
    for count, marker in ((2, ""), (5, ""), (5000, ":a")):
        call("rgw.reshard_list", struct_of(1, u32(count), blob(marker)))
    for bucket, bucket_id in (("a", "other"), ("a", "id"), ("a", ""), ("b", "")):
        call(
            "rgw.reshard_remove", struct_of(1, blob(""), blob(bucket), blob(bucket_id))
        )

    index = Index(recorder, "resharded")
    for status in (1, None, 3, 0):
        if status is None:
            index.call("clear_bucket_resharding", struct_of(1))
        else:
            index.call(
                "set_bucket_resharding",
                struct_of(1, struct_of(2, u8(status))),
            )
        index.call("guard_bucket_resharding", struct_of(1, u32(2**32 - 2300)))
        index.call("get_bucket_resharding", struct_of(1))
    index.header()


def relinked_bucket(recorder):
    """A reshard links a bucket to its user again, under a new ID."""
    for bucket_id, size, add in (("old", 10, 1), ("new", 0, 1), ("ignored", 30, 0)):
        bucket = struct_of(
            9, blob("b"), blob("marker"), blob(bucket_id), blob("placement"), compat=8
        )
        fields = (
            blob(""),
            u64(size),
            u32(size),
            u64(size),
            bucket,
            u64(size),
            u8(0),
            time(size),
        )
        recorder.call(
            "user",
            "user.set_buckets_info",
            struct_of(1, many([struct_of(9, *fields, compat=5)]), u8(add), time(1)),
        )
        recorder.call("user", "user.get_header", struct_of(1))


TABLES = [
    malformed,
    writes,
    listings,
    versions,
    random_versions,
    head_objects,
    usage,
    garbage_collection,
    lifecycle,
    resharding,
    relinked_bucket,
]
