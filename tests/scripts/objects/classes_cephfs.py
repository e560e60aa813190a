"""Calls of the class `cephfs` for differential.py."""

from wire import blob, struct_of, u64


def steps(call):
    def accumulate(index, size, mtime, names=("ceiling", "mtime", "size")):
        args = struct_of(
            1, *map(blob, names), u64(index), u64(size), u64(mtime % 2**64)
        )
        return call("diff.cephfs", "cephfs", "accumulate_inode_metadata", args)

    yield call("diff.cephfs", "cephfs", "accumulate_inode_metadata", b"")
    for numbers in ((3, 100, -5), (3, 200, 50), (2, 300, -1), (4, 1, 49), (4, 2, 51)):
        yield accumulate(*numbers)
    # Each xattr now has a value of another type.
    yield accumulate(0, 7, 0, names=("mtime", "size", "ceiling"))
