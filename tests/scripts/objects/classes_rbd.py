"""Calls of the class `rbd` for differential.py, in the order in which librbd makes them where that matters."""
from wire import blob, many, struct_of, u8, u32, u64

HEAD = 2**64 - 2
MAX = 2**64 - 1
LAYERING, STRIPING, EXCLUSIVE, MAP, FAST_DIFF, DEEP_FLATTEN, JOURNAL, DATA_POOL, OPERATIONS, MIGRATING = (1 << n for n in range(10))
USUAL = LAYERING | EXCLUSIVE | MAP | FAST_DIFF | DEEP_FLATTEN
ON, OFF = u8(1), u8(0)


def parent_image(pool, name, snap, namespace=""): return struct_of(1, u64(pool % 2**64), blob(namespace), blob(name), u64(snap))
def child(pool, name, namespace=""): return struct_of(2, u64(pool), blob(name), blob(namespace))
def old_child(pool, name): return struct_of(1, u64(pool), blob(name))


USER = struct_of(1, u32(0))
TRASH = struct_of(1, u32(2), blob("before"), u32(0))


def group_space(group, snap, pool=2): return struct_of(1, u32(1), u64(pool), blob(group), blob(snap))


def mirror_space(state=0, peers=("peer",), complete=OFF):
    return struct_of(1, u32(3), u8(state), complete, many([blob(p) for p in peers]), blob("primary"), u64(7), u64(9), many([u64(1) + u64(2)]))


def object_map(states):
    """As clients send it, without checksums."""
    packed = bytearray((len(states) + 3) // 4)
    for i, state in enumerate(states):
        packed[i // 4] |= state << (6 - i % 4 * 2)
    return blob(struct_of(1, u64(len(states)))) + bytes(packed) + u32(0)


def old_header(*snaps, seq=0, text=b"<<< Rados Block Device Image >>>\n"):
    names = b"".join(name + b"\0" for _, _, name in snaps)
    return (text.ljust(40, b"\0") + b"rb.0.1234".ljust(24, b"\0") + b"RBD\0" + b"001.005\0" + bytes([22, 0, 0, 0])
            + u64(1 << 30) + u64(seq) + u32(len(snaps)) + u32(0) + u64(len(names))
            + b"".join(u64(id) + u64(size) for id, size, _ in snaps) + names)


def removed(name="image", state=0):
    return struct_of(2, u8(1), blob(name), u64(5), u64(9), u8(state))


def migration(end=1, state=1, source="", version=3):
    fields = [u8(end), u64(2), blob("space"), blob("name"), blob("id"), many([u64(1) + u64(2)]), u64(123), ON, OFF, u8(state), blob("text")]
    return struct_of(version, *fields, *[u8(1), blob(source)][:version - 1], compat=3 if source else 1)


def group_image(name, pool=2): return struct_of(1, blob(name), u64(pool % 2**64))
def group_member(name, state, pool=2): return struct_of(1, group_image(name, pool), u8(state))
def group(name, pool=2): return struct_of(1, u64(pool), blob(name))


def group_snap(id, name="", state=1, images=("i",)):
    return struct_of(1, blob(id), blob(name), u8(state), many([struct_of(1, u64(2), blob(i), u64(4)) for i in images]))


FROM, TO, BOTH = range(3)


def peer(uuid="peer", site="site", direction=BOTH, client="client", mirror=""):
    return struct_of(2, blob(uuid), blob(site), blob(client), u64(MAX), u8(direction), blob(mirror), u64(0))


def mirrored(global_id="global", state=1): return struct_of(2, blob(global_id), u8(state), u8(0))
def mapped(instance): return struct_of(1, blob(instance), u64(5), blob("notes"))


def status(state, mirror=""):
    version = 2 if mirror else 1
    return struct_of(version, *([blob(mirror)] if mirror else []), u8(state), blob("text"), u64(0), ON, compat=version)


# Arguments that each method takes. A `?` says that it changes nothing.
ARGUMENTS = {
    "create": u64(1 << 30) + u8(22) + u64(USUAL) + blob("rbd_data.1"),
    "get_size?": u64(HEAD), "set_size": u64(1 << 20), "get_object_prefix?": b"", "get_data_pool?": b"", "get_stripe_unit_count?": b"",
    "set_stripe_unit_count": u64(4096) + u64(2), "get_create_timestamp?": b"", "get_access_timestamp?": b"", "get_modify_timestamp?": b"",
    "set_access_timestamp": b"", "set_modify_timestamp": b"", "get_flags?": u64(HEAD), "set_flags": u64(1) + u64(3),
    "get_all_features?": b"", "get_features?": u64(HEAD) + OFF, "set_features": u64(MAP) + u64(MAP), "op_features_get?": b"",
    "op_features_set": u64(1) + u64(1), "metadata_list?": blob("") + u64(0), "metadata_get?": blob("key"),
    "metadata_set": many([blob("key") + blob("value")]), "metadata_remove": blob("key"),
    "get_snapcontext?": b"", "snapshot_get?": u64(4), "get_snapshot_name?": u64(4), "get_snapshot_timestamp?": u64(4),
    "snapshot_add": blob("one") + u64(4) + USER, "snapshot_remove": u64(4), "snapshot_rename": u64(4) + blob("two"),
    "snapshot_trash_add": u64(4), "snapshot_get_limit?": b"", "snapshot_set_limit": u64(3), "get_protection_status?": u64(4),
    "set_protection_status": u64(4) + u8(2), "parent_get?": b"", "parent_overlap_get?": u64(HEAD),
    "parent_attach": parent_image(2, "mother", 4) + u64(1 << 20), "parent_detach": b"", "get_parent?": u64(HEAD),
    "set_parent": u64(2) + blob("mother") + u64(4) + u64(1 << 20), "remove_parent": b"", "children_list?": u64(4),
    "child_attach": u64(4) + child(2, "clone"), "child_detach": u64(4) + child(2, "clone"),
    "get_children?": u64(2) + blob("mother") + u64(4), "add_child": u64(2) + blob("mother") + u64(4) + blob("clone"),
    "remove_child": u64(2) + blob("mother") + u64(4) + blob("clone"),
    "copyup": b"from the parent", "sparse_copyup": many([u64(0) + u64(2), u64(8) + u64(3)]) + blob("abcde"), "sparsify": u64(4) + OFF,
    "assert_snapc_seq": u64(1) + u8(0), "object_map_load?": b"", "object_map_save": object_map([0, 1, 2, 3, 1]),
    "object_map_resize": u64(10) + u8(0), "object_map_update": u64(0) + u64(2) + u8(1) + OFF, "object_map_snap_add": b"",
    "object_map_snap_remove": object_map([1, 1]),
    "get_id?": b"", "set_id": blob("1234abc"), "dir_get_id?": blob("image"), "dir_get_name?": blob("1234abc"), "dir_list?": blob("") + u64(10),
    "dir_add_image": blob("image") + blob("1234abc"), "dir_remove_image": blob("image") + blob("1234abc"),
    "dir_rename_image": blob("image") + blob("other") + blob("1234abc"), "dir_state_assert?": u8(0), "dir_state_set": u8(0),
    "trash_add": blob("12ab") + removed(), "trash_remove": blob("12ab"), "trash_get?": blob("12ab"), "trash_list?": blob("") + u64(9),
    "trash_state_set": blob("12ab") + u8(1) + u8(0), "namespace_add": blob("space"), "namespace_remove": blob("space"),
    "namespace_list?": blob("") + u64(9),
    "group_dir_list?": blob("") + u64(9), "group_dir_add": blob("group") + blob("12ab"), "group_dir_remove": blob("group") + blob("12ab"),
    "group_dir_rename": blob("group") + blob("other") + blob("12ab"), "group_image_set": group_member("12ab", 1),
    "group_image_remove": group_image("12ab"), "group_image_list?": group_image("", -1) + u64(9), "image_group_get?": b"",
    "image_group_add": group("12ab"), "image_group_remove": group("12ab"), "group_snap_set": group_snap("1", "one"),
    "group_snap_remove": blob("1"), "group_snap_get_by_id?": blob("1"), "group_snap_list?": group_snap("") + u64(9),
    "migration_set": migration(), "migration_set_state": u8(2) + blob("text"), "migration_get?": b"", "migration_remove": b"",
    "mirror_uuid_get?": b"", "mirror_uuid_set": blob("uuid"), "mirror_mode_get?": b"", "mirror_mode_set": u32(0), "mirror_peer_list?": b"",
    "mirror_peer_add": peer(), "mirror_peer_remove": blob("peer"), "mirror_peer_ping": blob("site") + blob("mirror") + u8(TO),
    "mirror_peer_set_client": blob("peer") + blob("other"), "mirror_peer_set_cluster": blob("peer") + blob("other"),
    "mirror_peer_set_direction": blob("peer") + u8(FROM), "mirror_image_list?": blob("") + u64(9), "mirror_image_get_image_id?": blob("global"),
    "mirror_image_get?": blob("12ab"), "mirror_image_set": blob("12ab") + mirrored(), "mirror_image_remove": blob("12ab"),
    "mirror_image_snapshot_unlink_peer": u64(4) + blob("peer"), "mirror_image_snapshot_set_copy_progress": u64(4) + ON + u64(7),
    "mirror_instances_list?": b"", "mirror_instances_add": blob("4100"), "mirror_instances_remove": blob("4100"),
    "mirror_image_map_list?": blob("") + u64(9), "mirror_image_map_update": blob("global") + mapped("4100"), "mirror_image_map_remove": blob("global"),
    "mirror_image_status_set": blob("global") + status(4), "mirror_image_status_remove": blob("global"), "mirror_image_status_remove_down": b"",
    "mirror_image_status_get?": blob("global"), "mirror_image_status_list?": blob("") + u64(9), "mirror_image_status_get_summary?": many([peer()]),
    "mirror_image_instance_get?": blob("global"), "mirror_image_instance_list?": blob("") + u64(9),
    "snap_list?": b"", "snap_add": blob("one") + u64(4), "snap_remove": blob("one"), "snap_rename": u64(4) + blob("two"),
}
READS = {name.rstrip("?") for name in ARGUMENTS if name.endswith("?")}


def steps(call):
    def rbd(obj, method, *args):
        step = call("diff.rbd." + obj, "rbd", method, b"".join(args))
        return dict(step, quiet=True) if method in READS else step

    def each(obj, *calls):
        for method, *args in calls:
            yield rbd(obj, method, *args)

    def together(obj, *calls):
        """One message that makes the object first, if there is none."""
        steps = [rbd(obj, method, *args) for method, *args in calls]
        return dict(steps[0], write=True, quiet=False, ops=[{"op": "create", "excl": False}] + [op for step in steps for op in step["ops"]])

    yield from messages(together)
    for table in (alone, header, metadata, snapshots, clones, children, data_objects, object_maps, directory, trash, groups, migrations, mirror_peers, mirror_images,
                  old_format):
        yield from table(rbd, each)


def messages(together):
    """Calls see each other's sizes, but none of the keys and data that others of the message have written. Left out is what
    breaks Ceph's OSD 16.2.15: get_snapcontext in the message that gives the object its first key."""
    key = ("metadata_set", many([blob("key") + blob("value")]))
    for i, calls in enumerate((
            [create()], [("set_id", blob("12ab"))], [("set_id", blob("12ab")), ("get_id",)], [("set_id", blob("12ab")), ("set_id", blob("12ab"))],
            [create(), ("set_stripe_unit_count", u64(4096), u64(2))], [create(), create()], [create(features=STRIPING), ("set_size", u64(5))],
            [key, ("metadata_get", blob("key"))], [key, ("metadata_list", blob(""), u64(9))], [("metadata_list", blob(""), u64(9))],
            [key, ("metadata_remove", blob("key"))], [key, ("get_data_pool",)], [key, ("dir_list", blob(""), u64(9))],
            [("object_map_resize", u64(9), ON), ("object_map_resize", u64(7), ON)], [("object_map_resize", u64(9), ON), ("object_map_load",)],
            [("object_map_resize", u64(9), ON), ("object_map_update", u64(0), u64(2), u8(2), OFF)],
            [("dir_add_image", blob("a"), blob("1")), ("dir_add_image", blob("b"), blob("1"))],
            [("dir_add_image", blob("a"), blob("1")), ("dir_remove_image", blob("a"), blob("1"))], [("copyup", b"data")],
            [("sparse_copyup", many([]), blob(""))], [("sparsify", u64(4), ON)], [("get_all_features",)], [("mirror_peer_list",)])):
        for _ in range(2):
            yield together("message%d" % i, *calls)


def alone(rbd, each):
    """Each method without an object, on an empty one, and with its arguments cut short."""
    for name, args in ARGUMENTS.items():
        method = name.rstrip("?")
        yield rbd("none." + method, method, args)
        yield rbd("empty." + method, "copyup")
        if args and method != "copyup":
            yield rbd("empty." + method, method, args[:-1])
            yield rbd("empty." + method, method)
        yield rbd("empty." + method, method, args)


def create(size=1 << 30, order=22, features=USUAL, prefix="rbd_data.1", *more):
    return "create", u64(size), u8(order), u64(features), blob(prefix), *more


def header(rbd, each):
    yield from each("refused", create(features=1 << 12), create(prefix=""), create(features=OPERATIONS), create(features=DATA_POOL),
                    create(1, 22, 1, "p", u64(3)), create(1, 22, DATA_POOL, "p", u64(MAX)))
    everything = ("get_size", "get_object_prefix", "get_data_pool", "get_stripe_unit_count", "get_create_timestamp", "get_access_timestamp",
                  "get_modify_timestamp", "get_flags", "get_features", "op_features_get", "get_snapcontext", "parent_get", "parent_overlap_get",
                  "get_parent", "snapshot_get_limit")
    for obj, made in (("usual", create()), ("pool", create(0, 12, DATA_POOL | STRIPING, "p", u64(3))), ("plain", create(5, 70, 0))):
        yield from each(obj, made, made)
        yield from each(obj, *((method, u64(HEAD)) for method in everything))
        yield from each(obj, ("get_features", u64(HEAD)), ("get_features", u64(HEAD), ON), ("get_features", u64(9), ON), ("get_size", u64(9)),
                        ("get_flags", u64(9)))
        for size in (1 << 40, 0, MAX):
            yield from each(obj, ("set_size", u64(size)), ("get_size", u64(HEAD)))
        for unit, count in ((0, 1), (1, 0), (4096, 3), (5000, 1), (8192, 1), (1 << 40, 1)):
            yield from each(obj, ("set_stripe_unit_count", u64(unit), u64(count)), ("get_stripe_unit_count",))
        for flags, mask in ((1, 1), (2, 3), (MAX, 4), (0, MAX)):
            yield from each(obj, ("set_flags", u64(flags), u64(mask)), ("get_flags", u64(HEAD)))
        yield from each(obj, ("set_flags", u64(1), u64(1), u64(9)), ("set_access_timestamp",), ("set_modify_timestamp",))
        for bit in range(13):
            for features in (MAX, 0):
                yield rbd(obj, "set_features", u64(features), u64(1 << bit))
        yield rbd(obj, "set_features", u64(0), u64(1 << 40 | MAP))
        for operations, mask in ((1, 1), (6, 6), (0, 1), (15, 16), (0, MAX), (0, 15)):
            yield from each(obj, ("op_features_set", u64(operations), u64(mask)), ("op_features_get",))


def metadata(rbd, each):
    yield from each("notes", create(), ("metadata_set", many([blob("b") + blob("2"), blob("a") + blob(""), blob("") + blob("none")])),
                    ("metadata_set", many([])), ("metadata_get", blob("a")), ("metadata_get", blob("b")), ("metadata_get", blob("")),
                    ("metadata_get", blob("c")), ("metadata_list", blob(""), u64(0)), ("metadata_list", blob(""), u64(1)),
                    ("metadata_list", blob("a"), u64(9)), ("metadata_list", blob("b"), u64(9)), ("metadata_remove", blob("a")),
                    ("metadata_remove", blob("a")), ("metadata_list", blob(""), u64(MAX)))
    yield rbd("many", "metadata_set", many([blob("%03d" % i) + blob("v") for i in range(150)]))
    for limit in (0, 64, 100, 150, 1000):
        yield rbd("many", "metadata_list", blob(""), u64(limit))


def snapshots(rbd, each):
    def add(name, id, *space): return "snapshot_add", blob(name), u64(id), *space

    yield from each("snaps", create(), add("one", 4, USER), add("one", 5), add("two", 4), add("two", 3), add("two", MAX - 1), add("two", 6),
                    add("one", 7, group_space("g", "s")), add("one", 8, group_space("g", "s")), add("one", 8, group_space("g", "t")),
                    add("x", 9, struct_of(1, u32(9))), add("t", 10, TRASH), add("t", 11, TRASH), add("m", 12, mirror_space()),
                    add("m", 13, mirror_space()), add("m", 14, mirror_space(1)), ("get_snapcontext",))
    for id in (4, 6, 7, 8, 10, 12, 14, 99, HEAD):
        yield from each("snaps", *((method, u64(id)) for method in (
            "snapshot_get", "get_snapshot_name", "get_snapshot_timestamp", "get_protection_status", "get_size", "get_flags", "parent_overlap_get",
            "get_parent", "children_list")))
    yield from each("snaps", ("set_size", u64(7)), ("get_size", u64(4)), ("set_flags", u64(3), u64(3), u64(4)), ("get_flags", u64(4)),
                    ("snapshot_rename", u64(4), blob("two")), ("snapshot_rename", u64(4), blob("one")), ("snapshot_rename", u64(4), blob("new")),
                    ("snapshot_rename", u64(7), blob("other")), ("snapshot_rename", u64(99), blob("other")))
    for id, status in ((4, 2), (4, 3), (4, 1), (4, 2), (99, 2), (HEAD, 2)):
        yield from each("snaps", ("set_protection_status", u64(id), u8(status)), ("get_protection_status", u64(id)))
    yield from each("snaps", ("snapshot_remove", u64(4)), ("snapshot_trash_add", u64(4)), ("set_protection_status", u64(4), OFF),
                    ("snapshot_trash_add", u64(4)), ("snapshot_trash_add", u64(4)), ("snapshot_get", u64(4)), ("snapshot_trash_add", u64(99)))
    for id in (4, 4, 10, 6, 7, 8, 12, 14):
        yield from each("snaps", ("snapshot_remove", u64(id)), ("get_snapcontext",))
    yield from each("limit", create(), ("snapshot_set_limit", u64(0)), add("a", 1), add("b", 2), ("snapshot_set_limit", u64(0)),
                    ("snapshot_set_limit", u64(2)), add("b", 2), add("a", 3), add("c", 3), ("snapshot_get_limit",), ("snapshot_set_limit", u64(1)),
                    ("snapshot_set_limit", u64(MAX)), add("c", 3), ("snapshot_get_limit",))
    yield from each("plain", ("set_protection_status", u64(4), u8(2)))


def clones(rbd, each):
    """Parents of an image, whose snapshots show them or not."""
    for obj, features in (("flat", USUAL), ("deep", LAYERING)):
        first, second = parent_image(2, "mother", 4), parent_image(2, "mother", 5, "space")
        yield from each(obj, create(1 << 20, 22, features))
        for image, size in ((parent_image(-1, "m", 4), 9), (parent_image(2, "", 4), 9), (parent_image(2, "m", HEAD), 9), (first, 0), (first, 1 << 30),
                            (first, 1 << 30), (second, 9)):
            yield rbd(obj, "parent_attach", image, u64(size))
        yield from each(obj, ("parent_attach", second, u64(1 << 19), ON), ("get_parent", u64(HEAD)), ("remove_parent",),
                        ("parent_attach", first, u64(1 << 19), ON), ("op_features_set", u64(2), u64(2)), ("snapshot_add", blob("s"), u64(4)),
                        ("set_size", u64(1 << 18)), ("snapshot_add", blob("t"), u64(5)), ("set_size", u64(1 << 20)))
        for id in (HEAD, 4, 5, 99):
            yield from each(obj, ("parent_get",), ("parent_overlap_get", u64(id)), ("get_parent", u64(id)))
        yield from each(obj, ("parent_detach",), ("parent_detach",), ("parent_get",), ("get_parent", u64(4)), ("get_parent", u64(HEAD)),
                        ("parent_attach", second, u64(9)), ("parent_attach", first, u64(9)), ("parent_detach",), ("snapshot_remove", u64(4)),
                        ("snapshot_remove", u64(5)), ("parent_get",), ("set_parent", u64(2), blob("mother"), u64(4), u64(1 << 30)),
                        ("set_parent", u64(2), blob("mother"), u64(4), u64(1 << 30)), ("get_parent", u64(HEAD)), ("remove_parent",),
                        ("remove_parent",))
    yield from each("plain", ("parent_attach", parent_image(2, "m", 4), u64(9)), ("parent_detach",), ("parent_get",))


def children(rbd, each):
    yield from each("mother", create(), ("snapshot_add", blob("s"), u64(4)), ("snapshot_add", blob("t"), u64(5)),
                    ("snapshot_add", blob("u"), u64(6), TRASH), ("children_list", u64(4)))
    for id, one in ((4, child(2, "b")), (4, child(2, "b")), (4, child(1, "c", "x")), (4, old_child(2, "a")), (5, child(2, "b")), (6, child(2, "b")),
                    (7, child(2, "b"))):
        yield from each("mother", ("child_attach", u64(id), one), ("children_list", u64(id)))
    yield from each("mother", ("snapshot_remove", u64(4)), ("snapshot_trash_add", u64(4)))
    for id, one in ((4, child(2, "x")), (4, child(2, "b")), (4, child(1, "c", "x")), (4, child(2, "a")), (4, child(2, "a")), (5, child(2, "b")),
                    (7, child(2, "b"))):
        yield from each("mother", ("child_detach", u64(id), one), ("children_list", u64(id)))
    mother = u64(2) + blob("mother") + u64(4)
    yield from each("clones", ("add_child", mother, blob("b")), ("add_child", mother, blob("b")), ("add_child", mother, blob("a")),
                    ("get_children", mother), ("remove_child", mother, blob("x")), ("remove_child", mother, blob("b")),
                    ("remove_child", mother, blob("a")), ("get_children", mother), ("remove_child", mother, blob("a")))


def data_objects(rbd, each):
    yield from each("data", ("copyup", b"first"), ("copyup", b"second"), ("sparse_copyup", many([u64(0) + u64(1)]), blob("x")))
    for i, (extents, data) in enumerate((([], ""), ([(0, 2), (10, 3)], "abcde"), ([(5, 4)], "abc"), ([(5, 0)], ""), ([(3, 1)], "abc"))):
        yield rbd("sparse%d" % i, "sparse_copyup", many([u64(a) + u64(b) for a, b in extents]), blob(data))
    for i, data in enumerate((b"", bytes(100), b"a" * 20, b"a" * 8 + bytes(8) + b"b" * 4, bytes(9) + b"c" + bytes(20), b"a" + bytes(7) + b"b" + bytes(7))):
        for block in (1, 4, 8, 1000):
            for remove in (OFF, ON):
                obj = "zeros%d.%d.%d" % (i, block, remove[0])
                yield dict(rbd(obj, "copyup", data), quiet=True)
                yield rbd(obj, "sparsify", u64(block), remove)
    for seq in (0, 1):
        for state in (0, 1, 2):
            yield dict(rbd("data", "assert_snapc_seq", u64(seq), u8(state)), quiet=True)
            yield dict(rbd("nodata", "assert_snapc_seq", u64(seq), u8(state)), quiet=True)


def object_maps(rbd, each):
    yield from each("map", ("object_map_resize", u64(256000001), OFF))
    for count, state in ((0, 0), (5, 1), (6, 2), (11, 0), (12, 3), (40, 1), (30, 0), (30, 1), (29, 5), (33, 5), (3, 1), (1, 1), (2, 0), (0, 0), (0, 1)):
        yield from each("map", ("object_map_resize", u64(count), u8(state)), ("object_map_load",))
    yield from each("map", ("object_map_save", object_map([0, 1, 2, 3] * 5 + [1])), ("object_map_load",))
    for first, end, new, wanted in ((0, 1, 1, OFF), (0, 21, 1, ON + u8(3)), (0, 21, 2, ON + u8(1)), (20, 21, 0, OFF), (20, 22, 0, OFF), (3, 3, 0, OFF),
                                    (0, 21, 2, ON + u8(0)), (0, 9, 2, OFF)):
        yield from each("map", ("object_map_update", u64(first), u64(end), u8(new), wanted), ("object_map_load",))
    yield from each("map", ("object_map_save", object_map([0, 1, 2, 3] * 5)), ("object_map_snap_add",), ("object_map_snap_add",),
                    ("object_map_snap_remove", object_map([0, 0, 0, 1, 1, 1])), ("object_map_load",), ("object_map_save", object_map([0])[:-5]))
    # More than one block of 16384 objects.
    yield from each("large", ("object_map_resize", u64(50000), OFF), ("object_map_update", u64(20000), u64(20001), u8(1), OFF),
                    ("object_map_update", u64(16383), u64(16385), u8(2), OFF), ("object_map_update", u64(0), u64(50000), u8(3), ON + u8(0)),
                    ("object_map_update", u64(49999), u64(50000), u8(1), OFF), ("object_map_resize", u64(20001), u8(3)),
                    ("object_map_resize", u64(70001), u8(2)), ("object_map_snap_remove", object_map([1] * 9)), ("object_map_load",))
    # Larger than what is read in one piece.
    yield from each("larger", ("object_map_resize", u64(300000), OFF), ("object_map_update", u64(290000), u64(290002), u8(1), OFF),
                    ("object_map_update", u64(16000), u64(17000), u8(1), OFF), ("object_map_load",))


def directory(rbd, each):
    yield from each("id", ("set_id", blob("")), ("copyup",), ("get_id",), ("set_id", blob("")), ("set_id", blob("a b")), ("set_id", blob("12ab")),
                    ("set_id", blob("12ab")), ("get_id",))
    yield from each("noid", ("copyup", b"abc"), ("get_id",))
    for obj, add, remove, rename, listing in (("dir", "dir_add_image", "dir_remove_image", "dir_rename_image", "dir_list"),
                                               ("groups", "group_dir_add", "group_dir_remove", "group_dir_rename", "group_dir_list")):
        yield from each(obj, (add, blob("b"), blob("2")), (add, blob("b"), blob("3")), (add, blob("c"), blob("2")), (add, blob(""), blob("3")),
                        (add, blob("c"), blob("_")), (add, blob("a"), blob("1")), (add, blob("c"), blob("3")), (listing, blob(""), u64(0)),
                        (listing, blob(""), u64(2)), (listing, blob("b"), u64(MAX)), (listing, blob("aa"), u64(9)), (listing, blob("c"), u64(9)),
                        (rename, blob("a"), blob("b"), blob("1")), (rename, blob("a"), blob("d"), blob("2")), (rename, blob("x"), blob("d"), blob("1")),
                        (rename, blob("a"), blob("d"), blob("9")), (rename, blob("a"), blob("d"), blob("1")), (rename, blob("d"), blob(""), blob("1")),
                        (remove, blob("a"), blob("1")), (remove, blob("d"), blob("2")), (remove, blob("d"), blob("9")), (remove, blob("d"), blob("1")))
    yield from each("dir", ("dir_get_id", blob("b")), ("dir_get_id", blob("d")), ("dir_get_name", blob("2")), ("dir_get_name", blob("1")),
                    ("dir_state_assert", u8(0)), ("dir_state_set", u8(1)), ("dir_state_set", u8(0)), ("dir_state_set", u8(2)), ("dir_state_assert", u8(0)),
                    ("dir_state_assert", u8(1)), ("dir_remove_image", blob("b"), blob("2")), ("dir_remove_image", blob("c"), blob("3")),
                    ("dir_state_set", u8(1)), ("dir_state_assert", u8(1)))
    for i in range(70):
        yield dict(rbd("full", "dir_add_image", blob("image%02d" % i), blob("%x" % i)), quiet=True)
    yield from each("full", ("dir_list", blob(""), u64(1000)), ("dir_list", blob(""), u64(65)))


def trash(rbd, each):
    yield from each("trash", ("trash_add", blob("a b"), removed()), ("trash_add", blob("2"), removed()), ("trash_add", blob("2"), removed("x")),
                    ("trash_add", blob("1"), struct_of(1, u8(0), blob("old"), u64(5), u64(9))), ("trash_get", blob("1")), ("trash_get", blob("3")),
                    ("trash_list", blob(""), u64(0)), ("trash_list", blob(""), u64(1)), ("trash_list", blob("1"), u64(9)), ("trash_list", blob(""), u64(9)))
    for id, state, expected in (("2", 1, 0), ("2", 1, 0), ("2", 2, 0), ("2", 2, 1), ("3", 1, 0), ("1", 1, 0)):
        yield rbd("trash", "trash_state_set", blob(id), u8(state), u8(expected))
    yield from each("trash", ("trash_remove", blob("1")), ("trash_remove", blob("1")), ("trash_list", blob(""), u64(9)))
    yield from each("spaces", ("namespace_add", blob("b")), ("namespace_add", blob("b")), ("namespace_add", blob("a")), ("namespace_add", blob("")),
                    ("namespace_list", blob(""), u64(1)), ("namespace_list", blob(""), u64(9)), ("namespace_list", blob("a"), u64(9)),
                    ("namespace_remove", blob("a")), ("namespace_remove", blob("a")), ("namespace_list", blob(""), u64(9)))


def groups(rbd, each):
    yield from each("group", ("group_image_set", group_member("b", 1)), ("group_image_set", group_member("b", 0)),
                    ("group_image_set", group_member("a_c", 0, 31)), ("group_image_set", group_member("a", 1)))
    for after, limit in ((group_image("", -1), 9), (group_image("", -1), 1), (group_image("a"), 9), (group_image("b"), 0), (group_image("x", 99), 9)):
        yield rbd("group", "group_image_list", after, u64(limit))
    yield from each("group", ("group_image_remove", group_image("b")), ("group_image_remove", group_image("b")))
    for one in (group_snap("2", "two", 0), group_snap("2", "two", 0), group_snap("2", "two", 1), group_snap("1", "two"), group_snap("1", ""),
                group_snap("", "one"), group_snap("1", "one", 0, ())):
        yield rbd("group", "group_snap_set", one)
    yield from each("group", ("group_snap_list", group_snap(""), u64(9)), ("group_snap_list", group_snap(""), u64(1)),
                    ("group_snap_list", group_snap("1"), u64(9)), ("group_snap_get_by_id", blob("2")), ("group_snap_get_by_id", blob("3")),
                    ("group_snap_remove", blob("2")), ("group_snap_remove", blob("2")))
    yield from each("member", create(), ("image_group_get",), ("image_group_remove", group("g")), ("image_group_add", group("g")),
                    ("image_group_add", group("g")), ("image_group_add", group("h")), ("image_group_get",), ("image_group_remove", group("g", 3)),
                    ("image_group_remove", group("g")), ("image_group_get",))


def migrations(rbd, each):
    yield from each("source", create(), ("migration_get",), ("migration_set_state", u8(2), blob("x")), ("migration_set", migration()),
                    ("migration_set", migration()), ("migration_get",), ("migration_set_state", u8(1), blob("going")), ("migration_get",),
                    ("migration_remove",), ("migration_remove",), ("migration_get",), ("migration_set", migration(2, source="{}")), ("migration_get",))
    yield from each("target", create(features=USUAL | MIGRATING), ("migration_get",), ("migration_set", migration(1)),
                    ("migration_set", migration(2, version=1)), ("migration_get",))
    yield from each("oldsource", ("copyup", old_header()), ("migration_get",), ("migration_remove",), ("migration_set", migration(2)),
                    ("migration_set", migration()), ("migration_set", migration()), ("migration_get",), ("migration_set_state", u8(3), blob("going")),
                    ("migration_remove",), ("migration_get",))


def mirror_peers(rbd, each):
    def ping(site, mirror, direction=TO): return "mirror_peer_ping", blob(site), blob(mirror), u8(direction)

    yield from each("mirror", ("mirror_mode_set", u32(1)), ("mirror_uuid_set", blob("")), ("mirror_uuid_set", blob("uuid")), ("mirror_uuid_get",),
                    ("mirror_peer_add", peer()), ping("site", "m"), ("mirror_mode_set", u32(4)), ("mirror_mode_set", u32(1)), ("mirror_mode_get",),
                    ("mirror_uuid_set", blob("other")), ("mirror_mode_set", u32(2)))
    for one in (peer(""), peer(site=""), peer(client=""), peer(direction=TO), peer(direction=3), peer("uuid"), peer(), peer(), peer("q"),
                peer("q", "r", FROM, mirror="m"), peer("r", "s", mirror="m"), struct_of(1, blob("t"), blob("u"), blob("c"), u64(2))):
        yield rbd("mirror", "mirror_peer_add", one)
    yield from each("mirror", ("mirror_peer_list",), ("mirror_mode_set", u32(0)), ping("r", "m", FROM), ping("", "m"), ping("r", ""), ping("r", "m"),
                    ping("site", "n"), ping("site", "m"), ping("site", "o"), ping("newname", "m"), ping("newcomer", "x"), ping("newcomer", "x"),
                    ("mirror_peer_list",))
    for method, args in (("client", blob("q") + blob("me")), ("client", blob("x") + blob("me")), ("cluster", blob("q") + blob("site")),
                         ("cluster", blob("q") + blob("far")), ("cluster", blob("x") + blob("y")), ("direction", blob("q") + u8(FROM)),
                         ("direction", blob("x") + u8(FROM))):
        yield rbd("mirror", "mirror_peer_set_" + method, args)
    yield from each("mirror", ("mirror_peer_remove", blob("q")), ("mirror_peer_remove", blob("q")), ("mirror_peer_list",))
    yield from each("mirror2", ("mirror_uuid_set", blob("uuid")), ("mirror_mode_set", u32(1)), ("mirror_mode_set", u32(0)), ("mirror_mode_get",))


def mirror_images(rbd, each):
    for id, image in (("1", mirrored(state=0)), ("1", mirrored("g1")), ("1", mirrored("g2")), ("1", mirrored("g1")), ("2", mirrored("g1")),
                      ("2", mirrored("g2", 3)), ("3", struct_of(1, blob("g3"), u8(1)))):
        yield rbd("mirrored", "mirror_image_set", blob(id), image)
    yield from each("mirrored", ("mirror_image_get", blob("1")), ("mirror_image_get", blob("9")), ("mirror_image_get_image_id", blob("g1")),
                    ("mirror_image_get_image_id", blob("g9")), ("mirror_image_list", blob(""), u64(2)), ("mirror_image_list", blob("1"), u64(9)))
    summaries = [b""] + [many(peers) for peers in (
        [], [peer(direction=FROM)], [peer(direction=TO, mirror="a")], [peer(direction=BOTH, mirror="a")], [peer(direction=TO, mirror="b")],
        [peer(direction=FROM), peer(direction=TO, mirror="a")], [peer(direction=TO, mirror="a"), peer(direction=TO, mirror="b")])]
    for global_id, one in (("g1", status(4)), ("g1", status(4, "a")), ("g1", status(1, "b")), ("g2", status(4)), ("g3", status(5, "a")), ("g9", status(4))):
        yield rbd("mirrored", "mirror_image_status_set", blob(global_id), one)
        yield from each("mirrored", ("mirror_image_status_get", blob(global_id)), ("mirror_image_instance_get", blob(global_id)),
                        *(("mirror_image_status_get_summary", peers) for peers in summaries))
    yield from each("mirrored", ("mirror_image_status_list", blob(""), u64(9)), ("mirror_image_status_list", blob("1"), u64(1)),
                    ("mirror_image_instance_list", blob(""), u64(9)), ("mirror_image_remove", blob("1")), ("mirror_image_set", blob("1"), mirrored("g1", 0)),
                    ("mirror_image_remove", blob("1")), ("mirror_image_remove", blob("1")), ("mirror_image_status_remove", blob("g3")),
                    ("mirror_image_status_set", blob("g3"), status(5)), ("mirror_image_status_set", blob("g3"), status(5, "a")),
                    ("mirror_image_status_remove_down",))
    yield from each("mirrored", ("mirror_instances_add", blob("2")), ("mirror_instances_add", blob("1")), ("mirror_instances_add", blob("1")),
                    ("mirror_instances_list",), ("mirror_instances_remove", blob("2")), ("mirror_instances_remove", blob("2")), ("mirror_instances_list",))
    yield from each("mapped", ("mirror_image_map_update", blob("b"), mapped("1")), ("mirror_image_map_update", blob("a"), mapped("1")),
                    ("mirror_image_map_update", blob("b"), mapped("2")), ("mirror_image_map_list", blob(""), u64(1)),
                    ("mirror_image_map_list", blob("a"), u64(9)), ("mirror_image_map_remove", blob("a")), ("mirror_image_map_remove", blob("a")))
    yield from each("copies", create(), ("snapshot_add", blob("m"), u64(4), mirror_space(2, ("a", "b"))),
                    ("snapshot_add", blob("n"), u64(5), mirror_space(0, ("a",))), ("snapshot_add", blob("u"), u64(6)))
    for id, one in ((4, "x"), (4, "a"), (4, "a"), (4, "b"), (5, "a"), (6, "a"), (7, "a")):
        yield rbd("copies", "mirror_image_snapshot_unlink_peer", u64(id), blob(one))
    for id in (4, 5, 6, 7):
        yield rbd("copies", "mirror_image_snapshot_set_copy_progress", u64(id), ON, u64(77))


def old_format(rbd, each):
    yield from each("old", ("copyup", old_header()), ("snap_list",), ("snap_add", blob("one"), u64(4)), ("snap_add", blob("two"), u64(3)),
                    ("snap_add", blob("one"), u64(5)), ("snap_add", blob("two"), u64(5)), ("snap_add", blob("three"), u64(6)), ("snap_list",),
                    ("snap_rename", u64(5), blob("one")), ("snap_rename", u64(9), blob("x")), ("snap_rename", u64(5), blob("second")), ("snap_list",),
                    ("snap_remove", blob("two")), ("snapshot_set_limit", u64(2)), ("snapshot_set_limit", u64(3)), ("snap_add", blob("four"), u64(7)),
                    ("snap_remove", blob("second")), ("snap_add", blob("four"), u64(7)), ("snap_remove", blob("three")), ("snap_remove", blob("four")),
                    ("snap_remove", blob("one")), ("snap_list",))
    yield from each("oldsnaps", ("copyup", old_header((2, 9, b"b"), (1, 8, b"a"), seq=2)), ("snap_list",), ("copyup", b"x"))
    yield from each("short", ("copyup", old_header()[:-1]), ("snap_list",), ("snap_add", blob("one"), u64(4)), ("snapshot_set_limit", u64(0)))
