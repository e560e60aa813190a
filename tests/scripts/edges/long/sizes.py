"""Every command with 1, 10 and 100 times the usual size and beyond its limit, and requests of many operations.

CPU time grows no faster than the input, a refusal names its limit, and no daemon grows by more than a cap.
`osd/src/ops/call_tests.rs` does the same for class methods.
"""

import ctypes
import errno
import json
import os
from ctypes import byref, c_size_t, c_uint64, c_void_p
from pathlib import Path

from harness import Cluster

GROWTH_MIB_MAX = 256
# A measurement of CPU time may be this far off.
NOISE_SECONDS = 0.3
cluster = Cluster()


def pids(kind):
    return [cluster.pid(name) for name in cluster.daemons() if name.startswith(kind)]


def cpu_seconds(kind):
    fields = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids(kind)]
    return sum(int(own[11]) + int(own[12]) for own in fields) / os.sysconf("SC_CLK_TCK")


def peak_mib(kind):
    return max(int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) >> 10 for pid in pids(kind))


def check_linear(what, kind, work, usual):
    costs = []
    for factor in 1, 10, 100:
        before = cpu_seconds(kind)
        work(usual * factor)
        costs.append(cpu_seconds(kind) - before)
    assert costs[2] < 20 * costs[1] + NOISE_SECONDS and costs[1] < 20 * costs[0] + NOISE_SECONDS, (what, costs)


def send(prefix, arguments):
    return cluster.client.mon_command(json.dumps({"prefix": prefix, **arguments}), b"")


def filled(signature, size):
    """Each text has this many bytes, and each list this many items. No name is one that exists."""
    texts = [part for part in signature if part["type"] in ("CephString", "CephPoolname", "CephObjectname")]
    lists = {part["name"]: [f"absent{index}" for index in range(size)] for part in texts if part.get("n") == "N"}
    return {part["name"]: "x" * size for part in texts} | lists


peaks = {kind: peak_mib(kind) for kind in ("mon", "osd")}
for description in json.loads(send("get_command_descriptions", {})[1]).values():
    prefix = " ".join(word for word in description["sig"] if isinstance(word, str))
    signature = [part for part in description["sig"] if isinstance(part, dict)]
    # These would wait for the daemon that serves them.
    if filled(signature, 1) and not prefix.startswith(("fs clone", "fs quiesce", "fs subvolume", "fs volume")):
        check_linear(prefix, "mon", lambda size, p=prefix, s=signature: send(p, filled(s, size)), 40)
    code, _, status = send(prefix, {"unknown": "x" * 4097})
    assert code == -errno.E2BIG and "at most 4096" in status, (prefix, status)

librados = ctypes.CDLL("librados.so.2")
librados.rados_create_read_op.restype = librados.rados_create_write_op.restype = c_void_p
client, pool = c_void_p(), c_void_p()
assert librados.rados_create(byref(client), None) == 0 and librados.rados_conf_read_file(client, None) == 0
assert librados.rados_connect(client) == 0 and librados.rados_ioctx_create(client, b"rbd", byref(pool)) == 0
SECTOR, SIZE, BUFFER = b"\1" * 512, 32 << 20, ctypes.create_string_buffer(4096)
LEN, CRC32C = c_size_t(512), 2


def at(index):
    return c_uint64(4096 * index)


def key(index):
    return (ctypes.c_char_p * 1)(b"key%d" % index)


def checksum(op, offset, length):
    librados.rados_read_op_checksum(op, CRC32C, b"seed", c_size_t(4), offset, length, c_size_t(0), BUFFER, LEN, None)


READS = {
    "read": lambda op, n: librados.rados_read_op_read(op, at(n), LEN, BUFFER, None, None),
    "cmpext": lambda op, n: librados.rados_read_op_cmpext(op, SECTOR, LEN, at(n), None),
    "checksum": lambda op, n: checksum(op, at(n), LEN),
    "stat": lambda op, _: librados.rados_read_op_stat(op, None, None, None),
}
WRITES = {
    "write": lambda op, n: librados.rados_write_op_write(op, SECTOR, LEN, at(n)),
    "writesame": lambda op, n: librados.rados_write_op_writesame(op, SECTOR, LEN, c_size_t(1024), at(n)),
    "setxattr": lambda op, n: librados.rados_write_op_setxattr(op, b"key%d" % n, b"value", c_size_t(5)),
    "rmxattr": lambda op, n: librados.rados_write_op_rmxattr(op, b"key%d" % n),
    "omap_set": lambda op, n: librados.rados_write_op_omap_set(op, key(n), key(n), byref(c_size_t(3)), c_size_t(1)),
    "omap_rm_keys": lambda op, n: librados.rados_write_op_omap_rm_keys(op, key(n), c_size_t(1)),
    "zero": lambda op, n: librados.rados_write_op_zero(op, at(n), c_uint64(512)),
    "append": lambda op, _: librados.rados_write_op_append(op, SECTOR, LEN),
    "truncate": lambda op, n: librados.rados_write_op_truncate(op, c_uint64(SIZE - 512 * n)),
}


def request(add, count, is_write=False):
    op = c_void_p(librados.rados_create_write_op() if is_write else librados.rados_create_read_op())
    for index in range(count):
        add(op, index)
    if is_write:
        return librados.rados_write_op_operate(op, pool, b"object", None, 0)
    return librados.rados_read_op_operate(op, pool, b"object", 0)


assert librados.rados_write_full(pool, b"object", b"\1" * SIZE, c_size_t(SIZE)) == 0
for count, result in (30, 0), (40, -errno.EMSGSIZE):
    assert request(lambda op, n: checksum(op, at(n), c_size_t(SIZE - (1 << 20))), count) == result, count

for name, add in (READS | WRITES).items():

    def succeeds(count, name=name, add=add):
        assert request(add, count, name in WRITES) == 0, (name, count)

    check_linear(name, "osd", succeeds, 60)

for kind, before in peaks.items():
    assert peak_mib(kind) - before < GROWTH_MIB_MAX, (kind, before, peak_mib(kind))
