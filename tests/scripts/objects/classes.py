"""Calls of object classes for differential.py: each method with what it takes, what it refuses and what
it makes of an object that another call has left. `--table classes` runs them.

The transcript is of Ceph 20.2, except for four messages that list the omap of an object which they have created
themselves. Those fail with ENOENT, as in Ceph 16, and not with EIO."""
import classes_cephfs
import classes_journal
import classes_rbd
from wire import blob, client, many, struct_of, u8, u32, u64


def lock_steps(call):
    NONE, EXCLUSIVE, SHARED, EPHEMERAL = range(4)
    MAY, MUST = 1, 2

    def lock(name, kind, cookie="", tag="", flags=0, text=""):
        return struct_of(1, blob(name), u8(kind), blob(cookie), blob(tag), blob(text), u64(0), u8(flags))

    def claim(name, kind, cookie="", tag="", *more):
        return struct_of(1, blob(name), u8(kind), blob(cookie), blob(tag), *more)

    def unlock(name, cookie=""): return struct_of(1, blob(name), blob(cookie))
    def info(name): return struct_of(1, blob(name))
    def other(name, holder, cookie): return struct_of(1, blob(name), client(holder), blob(cookie))

    a = "diff.lock"
    for method in ("get_info", "list_locks", "unlock", "break_lock", "assert_locked", "set_cookie"):
        yield call(a, "lock", method, info("l"))
        yield call(a, "lock", method, b"")
    for args in (lock("", EXCLUSIVE), lock("l", NONE), lock("l", 4), lock("l", EXCLUSIVE, flags=3), lock("l", EXCLUSIVE, flags=MUST),
                 lock("l", EXCLUSIVE, "c", "t", text="mine"), lock("l", EXCLUSIVE, "c", "t"), lock("l", EXCLUSIVE, "c", "t", MAY),
                 lock("l", EXCLUSIVE, "c", "t", MUST), lock("l", EXCLUSIVE, "d", "t"), lock("l", SHARED, "d", "t"),
                 lock("l", EXCLUSIVE, "c", "u", MAY), lock("l", SHARED, "c", "t", MAY), lock("l", SHARED, "d", "t"),
                 lock("l", SHARED, "d", "t", MUST), lock("l", EXCLUSIVE, "e", "t", MAY), lock("m", SHARED), lock("l", EXCLUSIVE, "c")[:-4],
                 lock("l", EXCLUSIVE, "x", "t", MUST)):
        yield call(a, "lock", "lock", args)
        yield call(a, "lock", "get_info", info("l"))
    yield call(a, "lock", "list_locks", b"")
    for args in (claim("l", SHARED, "c", "t"), claim("l", SHARED, "x", "t"), claim("l", SHARED, "c", "u"), claim("l", EXCLUSIVE, "c", "t"),
                 claim("", SHARED), claim("l", NONE), claim("none", SHARED)):
        yield call(a, "lock", "assert_locked", args)
        yield call(a, "lock", "set_cookie", args + b"")
    for new in ("d", "n", "n"):
        yield call(a, "lock", "set_cookie", claim("l", SHARED, "c", "t", blob(new)))
    yield call(a, "lock", "get_info", info("l"))
    for args in (unlock("l", "x"), unlock("l", "n"), unlock("l", "d"), unlock("l", "d"), unlock("none")):
        yield call(a, "lock", "unlock", args)
    yield call(a, "lock", "lock", lock("l", SHARED, "again", "other"))
    yield call(a, "lock", "break_lock", other("l", 999, "again"))
    yield call(a, "lock", "get_info", info("l"))
    e = "diff.ephemeral"
    yield call(e, "lock", "lock", lock("l", EPHEMERAL))
    yield call(e, "lock", "lock", lock("l", EPHEMERAL, flags=MAY))
    yield call(e, "lock", "unlock", unlock("l"))
    yield call(e, "lock", "get_info", info("l"))


def hello_steps(call):
    a = "diff.hello"
    for method in ("say_hello", "replay", "turn_it_to_11", "bad_reader", "bad_writer", "record_hello", "record_hello", "say_hello",
                   "replay", "turn_it_to_11", "replay", "bad_reader", "bad_writer", "write_return_data", "writes_dont_return_data",
                   "write_too_much_return_data", "nothing"):
        for data in (b"", b"Tester", b"x" * 100, b"x" * 101):
            yield call(a, "hello", method, data)
    yield call(a, "nothing", "say_hello", b"")


def version_steps(call):
    def version(number, tag): return struct_of(1, u64(number), blob(tag))
    def condition(number, tag, kind): return struct_of(1, version(number, tag), u32(kind))
    def inc(*conditions): return struct_of(1, version(0, ""), many(conditions))

    a = "diff.version"
    yield call(a, "version", "read", b"")
    yield call(a, "version", "check_conds", inc())
    yield call(a, "version", "set", version(5, "tag"))
    yield call(a, "version", "set", struct_of(1, version(5, "tag")))
    for method in ("check_conds", "inc_conds", "inc"):
        for kind in range(9):
            for number, tag in ((4, "tag"), (5, "tag"), (6, "gat")):
                yield call(a, "version", method, inc(condition(number, tag, kind)))
            yield call(a, "version", "set", struct_of(1, version(5, "tag")))
    yield call(a, "version", "inc", inc())
    yield call(a, "version", "inc", b"")
    yield call(a, "version", "read", b"")


def refcount_steps(call):
    def one(tag, implicit=0): return struct_of(1, blob(tag), u8(implicit))
    def refs(*tags): return struct_of(1, many([blob(t) for t in tags]))
    def read(implicit=0): return struct_of(1, u8(implicit))

    a = "diff.refs"
    for method, args in (("get", one("a")), ("put", one("a")), ("read", read()), ("get", one("a")), ("get", one("b")), ("read", read()),
                         ("put", one("x")), ("put", one("a")), ("put", one("a")), ("read", read(1)), ("put", one("b")), ("read", read())):
        yield call(a, "refcount", method, args)
    yield call(a, "hello", "record_hello", b"")
    for method, args in (("read", read()), ("read", read(1)), ("put", one("a")), ("get", one("a", 1)), ("read", read()), ("put", one("z", 1)),
                         ("put", one("z", 1)), ("put", one("a", 1)), ("read", read()), ("set", refs("p", "q")), ("read", read()),
                         ("set", refs()), ("get", b""), ("set", b"")):
        yield call(a, "refcount", method, args)


def numops_steps(call):
    a = "diff.numops"
    for method, key, number in (("add", "n", "1"), ("add", "n", "2.5"), ("mul", "n", "3"), ("mul", "n", "-1e20"), ("add", "n", "x"),
                                ("add", "n", ""), ("mul", "m", "5"), ("add", "m", " 7"), ("mul", "m", "0.1"), ("add", "m", "1e-9"),
                                ("add", "n", "1 ")):
        yield call(a, "numops", method, blob(key) + blob(number))
    yield call(a, "numops", "add", b"")


def time(sec, nsec=0): return u32(sec) + u32(nsec)


def log_steps(call):
    def entry(key, sec, nsec=0, data="d"):
        return struct_of(2, blob("section"), blob("name"), time(sec, nsec), blob(data), blob(key))

    def add(entries, never_back=1): return struct_of(2, many(entries), u8(never_back))
    def listed(first=time(0), marker="", last=time(0), most=0): return struct_of(1, first, blob(marker), last, u32(most))
    def trim(first=time(0), last=time(0), after="", end=""): return struct_of(2, first, last, blob(after), blob(end))

    def key(sec, usec=0, text="k"): return f"1_{sec:010d}.{usec:06d}_{text}"

    a = "diff.log"
    info = struct_of(1)
    for method, args in (("info", info), ("list", listed()), ("trim", trim(last=time(9))), ("info", b""), ("list", b""), ("trim", b""), ("add", b"")):
        yield call(a, "log", method, args)
    yield call(a, "log", "add", add([entry(key(5), 5), entry(key(7, 8), 7, 8000), entry(key(6), 6)]))
    yield call(a, "log", "info", info)
    yield call(a, "log", "add", add([entry(key(3), 3)], 0))
    yield call(a, "log", "add", add([]))
    yield call(a, "log", "add", add([entry("other", 99)]))
    yield call(a, "log", "info", info)
    for args in (listed(), listed(most=1), listed(most=2), listed(most=4), listed(most=5), listed(time(5)), listed(time(5), last=time(6)),
                 listed(time(5), last=time(7)), listed(time(5), last=time(4)), listed(marker=key(5)), listed(marker=key(7, 8)), listed(marker="2"),
                 listed(last=time(6)), listed(most=2**32 - 1), listed(time(3), last=time(3))):
        yield call(a, "log", "list", args)
    for args in (trim(last=time(2)), trim(last=time(3)), trim(last=time(3)), trim(end=key(5)), trim(after=key(6), end=key(7, 8)),
                 trim(time(1), time(1000)), trim(time(1), time(1000))):
        yield call(a, "log", "trim", args)
        yield call(a, "log", "list", listed())
    yield call(a, "log", "info", info)


def timeindex_steps(call):
    def entry(sec, nsec, text, value="v"): return struct_of(1, time(sec, nsec), blob(text), blob(value))
    def listed(first=time(0), marker="", last=time(0), most=100): return struct_of(1, first, blob(marker), last, u32(most))
    def trim(first=time(0), last=time(0), after="", end=""): return struct_of(1, first, last, blob(after), blob(end))

    a = "diff.timeindex"
    for method, args in (("list", listed()), ("trim", trim(last=time(9))), ("list", b""), ("trim", b""), ("add", b"")):
        yield call(a, "timeindex", method, args)
    yield call(a, "timeindex", "add", struct_of(1, many([entry(5, 0, "a"), entry(5, 999, "b"), entry(6, 7000, "c"), entry(4000000000, 0, "d")])))
    yield call(a, "timeindex", "add", struct_of(1, many([])))
    for args in (listed(), listed(last=time(9)), listed(most=0), listed(most=1), listed(last=time(4294967295), most=1), listed(last=time(4294967295)),
                 listed(time(5), last=time(6)), listed(time(6), last=time(7)), listed(time(7), last=time(6)), listed(marker="1_0000000005.000000_a", last=time(9))):
        yield call(a, "timeindex", "list", args)
    for args in (trim(last=time(4)), trim(last=time(5)), trim(last=time(5)), trim(end="1_0000000006.000007_c"), trim(time(1), time(4294967295)), trim()):
        yield call(a, "timeindex", "trim", args)
        yield call(a, "timeindex", "list", listed(last=time(4294967295)))


def user_steps(call):
    def bucket(name, placement=""):
        if placement:
            return struct_of(9, blob(name), blob("marker"), blob("id"), blob(placement), compat=8)
        return struct_of(7, blob(name), blob("data"), blob("marker"), blob("id"), blob("index"), blob("extra"), compat=3)

    def entry(name, size, count, counted=0, placement=""):
        return struct_of(7, blob(""), u64(size), u32(77), u64(count), bucket(name, placement), u64(size + 5), u8(counted), time(78, 9), compat=5)

    def update(entries, adds=1, at=time(100)): return struct_of(1, many(entries), u8(adds), at)
    def listed(after="", most=100, end=""): return struct_of(2, blob(after), u32(most), blob(end))

    a = "diff.user"
    header = struct_of(1)
    for method in ("get_header", "list_buckets", "remove_bucket", "set_buckets_info", "complete_stats_sync", "reset_user_stats", "reset_user_stats2"):
        yield call(a, "user", method, b"")
    yield call(a, "user", "get_header", header)
    yield call(a, "user", "list_buckets", listed())
    yield call(a, "user", "remove_bucket", struct_of(1, bucket("b")))
    for args in (update([entry("b", 10, 1)], 0), update([entry("b", 10, 1), entry("c", 20, 2, placement="here")]), update([entry("b", 30, 3)], 0, time(50)),
                 update([entry("d", 40, 4, 1)]), update([entry("", 1, 1)]), update([], at=time(200))):
        yield call(a, "user", "set_buckets_info", args)
        yield call(a, "user", "get_header", header)
    for args in (listed(), listed(most=0), listed(most=1), listed(most=3), listed("b"), listed(end="c"), listed("b", 1, "d"), listed("x")):
        yield call(a, "user", "list_buckets", args)
    yield call(a, "user", "complete_stats_sync", struct_of(1, time(300)))
    yield call(a, "user", "complete_stats_sync", struct_of(1, time(200)))
    yield call(a, "user", "get_header", header)
    for name in ("c", "c", "none", ""):
        yield call(a, "user", "remove_bucket", struct_of(1, bucket(name)))
        yield call(a, "user", "get_header", header)
    yield call(a, "user", "reset_user_stats", struct_of(1, time(400)))
    yield call(a, "user", "get_header", header)
    yield call(a, "user", "reset_user_stats2", struct_of(1, time(500), blob(""), struct_of(1, u64(0), u64(0), u64(0))))
    yield call(a, "user", "get_header", header)
    # Ceph 16.2.15 forgets what the calls before have counted, so a user's usage would be that of the last buckets.


def cas_steps(call):
    def source(name, number=7):
        return struct_of(4, blob(""), blob(name), u64(2**64 - 2), u32(number), u8(0), blob(""), u64(3), compat=3)

    a = "diff.cas"
    for method in ("chunk_get_ref", "chunk_put_ref", "references_chunk", "chunk_create_or_get_ref"):
        yield call(a, "cas", method, b"")
    yield call(a, "cas", "references_chunk", blob("chunk"))
    for method in ("chunk_get_ref", "chunk_put_ref"):
        yield call(a, "cas", method, struct_of(1, source("one")))
    for number, flags, content in ((7, 0, "content"), (9, 0, "content"), (9, 0, "another"), (9, 1, "content"), (9, 1, "another"), (9, 1, "longer content")):
        yield call(a, "cas", "chunk_create_or_get_ref", struct_of(1, source("one", number), u64(flags), blob(content)))
    yield call(a, "cas", "references_chunk", blob("chunk"))
    yield call(a, "cas", "references_chunk", b"")
    yield call(a, "cas", "chunk_get_ref", struct_of(1, source("one")))
    for name in ("none", "one", "two"):
        yield call(a, "cas", "chunk_put_ref", struct_of(1, source(name, 9 if name == "two" else 7)))
    for number in range(40):
        yield call(a, "cas", "chunk_get_ref", struct_of(1, source(f"object.{number}", number * 123456789 % 2**32)))
    for number in range(40):
        yield call(a, "cas", "chunk_put_ref", struct_of(1, source(f"object.{number}", number * 123456789 % 2**32)))
    yield call(a, "cas", "chunk_put_ref", struct_of(1, source("one")))
    yield call(a, "cas", "chunk_get_ref", struct_of(1, source("one")))


def steps(call):
    for table in (hello_steps, lock_steps, version_steps, refcount_steps, numops_steps, log_steps, timeindex_steps, user_steps, cas_steps,
                  classes_rbd.steps, classes_journal.steps, classes_cephfs.steps):
        yield from table(call)
