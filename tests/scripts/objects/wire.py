"""Arguments of methods as Ceph encodes them: numbers are little endian, texts and lists have their length before them."""
import struct


def u8(n): return struct.pack("<B", n)
def u32(n): return struct.pack("<I", n)
def u64(n): return struct.pack("<Q", n)


def blob(data):
    data = data.encode() if isinstance(data, str) else data
    return u32(len(data)) + data


def many(items): return u32(len(items)) + b"".join(items)


def struct_of(version, *fields, compat=1):
    body = b"".join(fields)
    return u8(version) + u8(compat) + u32(len(body)) + body


def client(number): return u8(8) + u64(number)
