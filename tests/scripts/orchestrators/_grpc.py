"""Unary gRPC calls through curl, with as much of Protocol Buffers as the CSI needs.

A message is a list of pairs of a field's number and its value: a number, a string, a message, or a dict for a map.
"""

import re
import struct
import subprocess
import tempfile


class CallError(Exception):
    def __init__(self, code, text):
        super().__init__(f"status {code}: {text}")
        self.code = code


def varint(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def encode_field(number, value):
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    if isinstance(value, dict):
        return b"".join(encode_field(number, [(1, key), (2, text)]) for key, text in value.items())
    data = value.encode() if isinstance(value, str) else encode(value)
    return varint(number << 3 | 2) + varint(len(data)) + data


def encode(message):
    return b"".join(encode_field(number, value) for number, value in message)


def fields(data, wanted):
    """Returns the values of one field of an encoded message: numbers, or bytes."""
    rest, found = iter(data), []

    def read_varint(first):
        return first if first < 0x80 else first & 0x7F | read_varint(next(rest)) << 7

    for byte in rest:
        tag, value = read_varint(byte), read_varint(next(rest))
        if tag & 7 == 2:
            value = bytes(next(rest) for _ in range(value))
        if tag >> 3 == wanted:
            found.append(value)
    return found


def call(socket, method, message):
    """Returns the encoded reply."""
    request = encode(message)
    with tempfile.NamedTemporaryFile("r") as headers:
        command = ["curl", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "--unix-socket", socket]
        command += ["-D", headers.name, "-H", "content-type: application/grpc", "-H", "te: trailers"]
        command += ["--data-binary", "@-", f"http://localhost/{method}"]
        reply = subprocess.check_output(command, input=struct.pack(">BI", 0, len(request)) + request)
        status = dict(re.findall(r"grpc-(status|message): *(.*)", headers.read()))
    if code := int(status["status"]):
        raise CallError(code, status["message"])
    return reply[5:]
