"""Writes millions of keys under `k/` faster than the generated messages can be built."""

import concurrent.futures

import grpc

FIRST_KEY, END_KEY = b"k/", b"k0"
TXN_KEYS = 1000
# What a server needs to accept these transactions.
FLAG = f"--max-txn-ops={TXN_KEYS}"


def varint(value: int) -> bytes:
    encoded = b""
    while value > 127:
        encoded += bytes([value & 127 | 128])
        value >>= 7
    return encoded + bytes([value])


def field(number: int, content: bytes) -> bytes:
    return varint(number << 3 | 2) + varint(len(content)) + content


def key(number: int, key_bytes: int) -> bytes:
    return (b"k/%010d" % number).ljust(key_bytes, b"x")


def value(number: int, value_bytes: int) -> bytes:
    """The values of the first million numbers are distinct, and not in the order of their keys."""
    return (b"%06d" % ((number * 7919 + 1) % 1_000_000)).rjust(value_bytes, b"v")


def fill(channel: grpc.Channel, count: int, key_bytes: int, value_bytes: int, lease: int = 0) -> None:
    call = channel.unary_unary("/etcdserverpb.KV/Txn")
    lease_field = b"\x18" + varint(lease) if lease else b""
    put = field(1, key(0, key_bytes)) + field(2, value(0, value_bytes)) + lease_field
    key_head = field(2, field(2, put))[:-len(put)] + b"\x0a" + varint(key_bytes)
    value_head = b"\x12" + varint(value_bytes)

    def write(start: int) -> None:
        call(b"".join(key_head + key(number, key_bytes) + value_head + value(number, value_bytes) + lease_field
                      for number in range(start, min(start + TXN_KEYS, count))),
             timeout=120, wait_for_ready=True)
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        list(pool.map(write, range(0, count, TXN_KEYS)))
