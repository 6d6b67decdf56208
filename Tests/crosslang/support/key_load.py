"""Writes ever new keys, until they fill a member's memory. The member needs `FLAG`."""

import concurrent.futures
import time

import grpc
import pytest
from cluster_load import API
from harness import Member

from support.bulk import field
from support.lagging import is_not_executed

MIB = 1 << 20
FLAG = "--max-txn-ops=2000"
WRITER_COUNT = 4
FULL = "database space exceeded"


def execute(call, request):
    """Repeats a request while the member rejects it because it has too many entries to apply."""
    while True:
        try:
            return call(request, timeout=60, wait_for_ready=True)
        except grpc.RpcError as error:
            if "too many requests" not in error.details() and not is_not_executed(error):
                raise
        time.sleep(0.1)


class Writer:
    """Puts ever new keys in transactions, which it encodes itself to keep up with the member."""

    def __init__(self, channel: grpc.Channel, name: int, key_bytes: int):
        self.call = channel.unary_unary("/etcdserverpb.KV/Txn")
        self.name, self.key_bytes = name, key_bytes
        self.key_count = min(1000, 200_000 // key_bytes)
        self.suffixes = [(b"%04d" % number).ljust(key_bytes - 16, b"x") for number in range(self.key_count)]
        self.framing = field(2, field(2, field(1, bytes(key_bytes))))[:-key_bytes]
        self.batch = 0

    def prefix(self, batch: int) -> bytes:
        return b"k/%02d/%010d/" % (self.name, batch)

    def write(self, deletes: bool) -> None:
        """With `deletes`, the keys of the previous transaction go."""
        self.batch += 1
        head = self.framing + self.prefix(self.batch)
        request = head + head.join(self.suffixes)
        if deletes:
            request += field(2, field(3, field(1, self.prefix(0)) + field(2, self.prefix(self.batch))))
        execute(self.call, request)


def churn(api: API, members: list[Member], key_bytes: int, key_count: int) -> None:
    """Creates and deletes keys. No write may fail."""
    def run(name: int) -> None:
        with api.patient(members[name % len(members)]) as channel:
            writer = Writer(channel, name, key_bytes)
            for _ in range(key_count // WRITER_COUNT // writer.key_count):
                writer.write(deletes=True)
    with concurrent.futures.ThreadPoolExecutor(WRITER_COUNT) as pool:
        list(pool.map(run, range(WRITER_COUNT)))


def fill(api: API, members: list[Member], key_bytes: int, deletes: bool = False) -> list[str]:
    """Writes until each writer is rejected, and returns the errors."""
    def run(name: int) -> str:
        with api.patient(members[name % len(members)]) as channel, pytest.raises(grpc.RpcError) as rejection:
            writer = Writer(channel, name, key_bytes)
            for _ in range(1024 * MIB // key_bytes // writer.key_count):
                writer.write(deletes)
        assert FULL in rejection.value.details()
        return rejection.value.details()
    with concurrent.futures.ThreadPoolExecutor(WRITER_COUNT) as pool:
        return list(pool.map(run, range(WRITER_COUNT)))
