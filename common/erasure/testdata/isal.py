#!/usr/bin/python3
"""Prints isal.txt: for each k and m, the FNV-1a hash of the parity that libisal computes."""

import ctypes

LENGTH = 300


def data_chunk(index: int) -> bytes:
    return bytes((index * 1000 + i) * 2654435761 >> 13 & 255 for i in range(LENGTH))


def parity(k: int, m: int) -> bytes:
    isal = ctypes.CDLL("libisal.so.2")
    matrix = ctypes.create_string_buffer((k + m) * k)
    isal.gf_gen_cauchy1_matrix(matrix, k + m, k)
    tables = ctypes.create_string_buffer(32 * k * m)
    isal.ec_init_tables(k, m, matrix.raw[k * k :], tables)
    data = (ctypes.c_char_p * k)(*map(data_chunk, range(k)))
    outputs = [ctypes.create_string_buffer(LENGTH) for _ in range(m)]
    addresses = (ctypes.c_void_p * m)(*map(ctypes.addressof, outputs))
    isal.ec_encode_data(LENGTH, k, m, tables, data, addresses)
    return b"".join(output.raw for output in outputs)


def fnv(data: bytes) -> int:
    value = 0xCBF29CE484222325
    for byte in data:
        value = (value ^ byte) * 0x100000001B3 % 2**64
    return value


for k in range(2, 17):
    for m in range(1, 5):
        print(f"{k}+{m} {fnv(parity(k, m)):016x}")
