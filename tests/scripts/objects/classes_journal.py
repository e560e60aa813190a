"""Calls of the class `journal`, for classes.py."""

from wire import blob, many, struct_of, u8, u64

HEADER, DATA = "diff.journal", "diff.journal_data"
NEW_CLASS = 2**64 - 1
GETTERS = (
    "order",
    "splay_width",
    "pool_id",
    "minimum_set",
    "active_set",
    "next_tag_tid",
)


def register(name):
    return "client_register", blob(name) + blob("data")


def commit(name, *tags_and_entries):
    positions = [
        struct_of(1, u64(7), u64(tag), u64(entry)) for tag, entry in tags_and_entries
    ]
    return "client_commit", blob(name) + struct_of(1, many(positions))


def tag(number, tag_class):
    return "tag_create", u64(number) + u64(tag_class) + blob("tag")


def tags(name, after=0, most=64, tag_class=None):
    only = u8(0) if tag_class is None else u8(1) + u64(tag_class)
    return "tag_list", u64(after) + u64(most) + blob(name) + only


def clients(after="", most=64):
    return "client_list", blob(after) + u64(most)


def calls_with_arguments():
    yield from (
        ("set_minimum_set", u64(0)),
        ("set_active_set", u64(1)),
        ("get_tag", u64(0)),
    )
    yield from (("get_client", blob("x")), ("client_unregister", blob("x")))
    yield from (
        ("client_update_data", blob("x") + blob("d")),
        ("client_update_state", blob("x") + u8(1)),
    )
    yield from (commit("x"), clients(), tags("x"), tag(1, 0))


def header_calls():
    yield from (("get_" + name, b"") for name in GETTERS)
    yield from calls_with_arguments()
    yield register("")
    yield from (
        ("create", arguments)
        for arguments in [u8(24)] + 2 * [u8(24) + u8(2) + u64(2**64 - 1)]
    )
    yield from calls_with_arguments()
    yield from ((method, b"") for method, _ in [*calls_with_arguments(), register("")])
    for which, number in (
        ("active", 5),
        ("active", 4),
        ("minimum", 6),
        ("minimum", 3),
        ("minimum", 3),
    ):
        yield f"set_{which}_set", u64(number)
    yield from (
        ("set_minimum_set", u64(2)),
        ("set_active_set", u64(2)),
        ("set_active_set", u64(5)),
    )

    yield from (
        register(""),
        register(""),
        tag(0, 0),
        tag(0, NEW_CLASS),
        tag(0, 0),
        tag(1, NEW_CLASS),
    )
    yield from (tag(number, number % 2) for number in range(2, 7))
    yield from (tags(""), tags("", after=3), tags("", tag_class=1), ("get_tag", u64(2)))
    yield from (
        commit("", (1, 1), (1, 2), (1, 3)),
        commit("", (4, 9), (3, 8)),
        commit("", (4, 9), (3, 8)),
    )
    # A new client inherits the slowest position, unless that client is disconnected.
    yield from (
        tags(""),
        register("b"),
        commit("b", (2, 5)),
        register("c"),
        tag(7, 0),
        tags("b"),
    )
    yield from (("client_update_state", blob(name) + u8(1)) for name in "bc")
    yield from (
        register("d"),
        commit("d"),
        register("a"),
        tag(8, 1),
        ("client_update_data", blob("a") + blob("new")),
    )
    yield from (
        clients(),
        clients(most=2),
        clients("b"),
        clients(most=0),
        ("get_client", blob("a")),
    )
    yield from (("client_unregister", blob(name)) for name in "ad")
    yield from (commit("", (99, 0)), tags(""), tag(9, 0), tags("b"))
    yield from (("get_" + name, b"") for name in GETTERS)


def data_calls():
    yield from (("guard_append", b""), ("append", u64(9)), ("guard_append", u64(0)))
    for limit, data in ((10, "12345"), (10, ""), (5, "x"), (6, "678"), (8, "9")):
        yield from (("guard_append", u64(limit)), ("append", u64(limit) + blob(data)))


def steps(call):
    for name, calls in ((HEADER, header_calls()), (DATA, data_calls())):
        for method, arguments in calls:
            yield call(name, "journal", method, arguments)
