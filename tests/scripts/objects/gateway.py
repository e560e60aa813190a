#!/usr/bin/python3
"""Records what an OSD's classes for the S3 gateway answer and store.

    CEPH_CONF=real/ceph.conf gateway.py POOL > osd/testdata/gateway.expected

The OSD is one of Ceph 20.2. POOL must be empty and have one PG. Each line is one call: its input, result and output, and what it changed in the
object's omap, attributes and data. `osd/src/ops/gateway_tests.rs` replays the lines.

Bytes are hexadecimal, and `??` stands for a random byte. A reading of the OSD's clock is replaced by EPOCH seconds,
plus the delay that the class added, and by the line's index as nanoseconds. All delays are multiples of 1000 s.
"""

import bisect
import ctypes as C
import json
import re
import struct
import sys
import time

import gateway_index
import gateway_newer
import gateway_queues
import gateway_zones

LIBRADOS = C.CDLL("librados.so.2")
LIBRADOS.rados_get_last_version.restype = C.c_uint64
LIBRADOS.rados_create_read_op.restype = C.c_void_p
LIBRADOS.rados_create_write_op.restype = C.c_void_p
RETURNVEC = 1024
EPOCH = 1_700_000_000
MTIME = (1_600_000_000, 123_456_789)
DELAY_UNIT = 1000
DELAYS_MAX = 200
BLOCK_BYTES = 256
INDEX_LOG = b"\x800_"


def check(result):
    if result < 0:
        raise OSError(-result, "librados")


def replace_text(data, old, new):
    """Replaces an encoded string, and corrects its length and the lengths of the structs around it."""
    if (start := data.find(old)) < 0:
        return data
    for at in range(start - 3):
        (length,) = struct.unpack_from("<I", data, at)
        is_length = at == start - 4 or (
            at >= 2 and 1 <= data[at - 1] <= data[at - 2] <= 9
        )
        if is_length and start < at + 4 + length <= len(data):
            struct.pack_into("<I", data, at, length + len(new) - len(old))
    return data[:start] + new + data[start + len(old) :]


class Recorder:
    def __init__(self, pool):
        self.cluster, self.pool = C.c_void_p(), C.c_void_p()
        check(LIBRADOS.rados_create(C.byref(self.cluster), None))
        check(LIBRADOS.rados_conf_read_file(self.cluster, None))
        check(LIBRADOS.rados_connect(self.cluster))
        check(
            LIBRADOS.rados_ioctx_create(self.cluster, pool.encode(), C.byref(self.pool))
        )
        self.starts = []
        self.pg_version = 0
        self.lines = []
        self.stored = {}
        self.log_ids = {}
        # Byte strings that are random, and ranges of the data of an object that are not compared.
        self.random = []
        self.ignored = {}

    def call(self, name, method, data=b"", pause=0):
        """Calls `class.method` on the object `name`. Returns its result and output."""
        self.starts.append(time.time_ns())
        time.sleep(pause)
        line = {
            "object": name,
            "call": method,
            "input": data.hex(),
            "pg_version": self.pg_version,
        }
        op = C.c_void_p(LIBRADOS.rados_create_read_op())
        out, size = C.c_void_p(), C.c_size_t()
        names = [part.encode() for part in method.split(".")]
        LIBRADOS.rados_read_op_exec(
            op, *names, data, C.c_size_t(len(data)), C.byref(out), C.byref(size), None
        )
        result = LIBRADOS.rados_read_op_operate(op, self.pool, name.encode(), RETURNVEC)
        LIBRADOS.rados_release_read_op(op)
        output = C.string_at(out, size.value) if out else b""
        self.finish(line | {"result": result, "output": output})
        return result, output

    def readable_by_ceph_16(self, offset):
        """Kermes marks the struct at `offset` of the last output as compatible with version 1, and Ceph does not."""
        if output := bytearray(self.lines[-1]["output"]):
            output[offset + 1] = 1
            self.lines[-1]["output"] = bytes(output)

    def write(self, name, xattrs):
        """Creates an object with data, these attributes and a known modification time."""
        self.starts.append(time.time_ns())
        op = C.c_void_p(LIBRADOS.rados_create_write_op())
        LIBRADOS.rados_write_op_write_full(op, b"data", C.c_size_t(4))
        for xattr in xattrs:
            LIBRADOS.rados_write_op_setxattr(
                op, xattr.encode(), b"value", C.c_size_t(5)
            )
        check(
            LIBRADOS.rados_write_op_operate2(
                op, self.pool, name.encode(), (C.c_long * 2)(*MTIME), 0
            )
        )
        LIBRADOS.rados_release_write_op(op)
        self.finish({"object": name, "write": xattrs, "result": 0, "output": b""})

    def finish(self, line):
        self.pg_version = max(
            self.pg_version, LIBRADOS.rados_get_last_version(self.pool)
        )
        line["stored"] = self.read_back(line["object"].encode())
        self.lines.append(line)
        # The ID of a record of the index log ends in a number that is unique in its message, but otherwise arbitrary.
        ids = [
            key[len(INDEX_LOG) :]
            for _, key in line["stored"] or []
            if key.startswith(INDEX_LOG)
        ]
        for number, new in enumerate(
            [real for real in ids if real not in self.log_ids]
        ):
            self.log_ids[new] = b"%s.%d" % (new.rpartition(b".")[0], number)

    def read_back(self, name):
        """The omap, the attributes and the data of an object, or None without it."""
        op = C.c_void_p(LIBRADOS.rados_create_read_op())
        omap, xattrs, size = C.c_void_p(), C.c_void_p(), C.c_size_t()
        data = C.create_string_buffer(1 << 17)
        LIBRADOS.rados_read_op_omap_get_vals2(
            op, b"", b"", C.c_uint64(1024), C.byref(omap), None, None
        )
        LIBRADOS.rados_read_op_getxattrs(op, C.byref(xattrs), None)
        LIBRADOS.rados_read_op_read(
            op, C.c_uint64(0), C.c_size_t(len(data)), data, C.byref(size), None
        )
        if LIBRADOS.rados_read_op_operate(op, self.pool, name, 0) < 0:
            return None
        found = {("data", b""): data.raw[: size.value]}
        key, value, key_len, value_len = (
            C.c_void_p(),
            C.c_void_p(),
            C.c_size_t(),
            C.c_size_t(),
        )
        while (
            not LIBRADOS.rados_omap_get_next2(
                omap, *map(C.byref, (key, value, key_len, value_len))
            )
            and key
        ):
            found["omap", C.string_at(key, key_len.value)] = C.string_at(
                value, value_len.value
            )
        while (
            not LIBRADOS.rados_getxattrs_next(
                xattrs, *map(C.byref, (key, value, value_len))
            )
            and key
        ):
            found["xattr", C.string_at(key)] = C.string_at(value, value_len.value)
        return found

    def portable_time(self, seconds, nanoseconds):
        """The time of the transcript for a reading of the OSD's clock, or None if it is not one."""
        delays, _ = divmod(seconds - self.starts[0] // 10**9, DELAY_UNIT)
        reading = (seconds - delays * DELAY_UNIT) * 10**9 + nanoseconds
        if (
            0 <= delays < DELAYS_MAX
            and nanoseconds < 10**9
            and self.starts[0] <= reading <= self.ended
        ):
            return EPOCH + delays * DELAY_UNIT, bisect.bisect(self.starts, reading) - 1
        return None

    def portable(self, data):
        def text(match):
            found = self.portable_time(int(match[1]), int(match[2]))
            return b"%011d.%09d" % found if found else match[0]

        data = bytearray(re.sub(rb"(\d{11})\.(\d{9})", text, data))
        for real, portable in self.log_ids.items():
            data = replace_text(data, real, portable)
        for at in range(len(data) - 7):
            if data[at + 3] and (
                found := self.portable_time(*struct.unpack_from("<II", data, at))
            ):
                struct.pack_into("<II", data, at, *found)
        digits = data.hex()
        for random in self.random:
            digits = digits.replace(random.hex(), "??" * len(random))
        return digits

    def flatten(self, name, stored):
        """The object as the replay names its parts. Blocks of zeros are left out."""
        if stored is None:
            return {}
        data = self.portable(stored.pop(("data", b"")))
        for start, end in self.ignored.get(name, []):
            data = (data[: 2 * start] + "??" * (end - start) + data[2 * end :])[
                : len(data)
            ]
        parts = {
            f"{kind} {self.portable(key)}": self.portable(value)
            for (kind, key), value in stored.items()
        }
        for at in range(0, len(data), 2 * BLOCK_BYTES):
            if (block := data[at : at + 2 * BLOCK_BYTES]).strip("0"):
                parts[f"data {at // 2}"] = block
        return parts | {"size": str(len(data) // 2)}

    def print(self):
        self.ended = time.time_ns()
        for line in self.lines:
            line["output"] = self.portable(line["output"])
            if "input" in line:
                line["input"] = self.portable(bytes.fromhex(line["input"]))
            before = self.stored.get(line["object"], {})
            after = self.stored[line["object"]] = self.flatten(
                line["object"], line.pop("stored")
            )
            changed = sorted(
                part for part in before | after if before.get(part) != after.get(part)
            )
            line["changes"] = {part: after.get(part) for part in changed}
            print(json.dumps(line, separators=(",", ":")))


def main():
    recorder = Recorder(sys.argv[1])
    for module in (gateway_index, gateway_queues, gateway_zones, gateway_newer):
        for table in module.TABLES:
            table(recorder)
    recorder.print()
    LIBRADOS.rados_shutdown(recorder.cluster)


if __name__ == "__main__":
    main()
