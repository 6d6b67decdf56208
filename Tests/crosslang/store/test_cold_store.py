"""Reads of a store whose file is not in the page cache: their results are right, and the event
loops do not wait for the disk, neither themselves nor for a thread that holds the store's lock."""

import contextlib
import json
import os
import pathlib
import urllib.request
from collections.abc import Iterator

import pytest
from semantics import Server, WatchStream

pytestmark = [pytest.mark.slow, pytest.mark.may_skip("cannot tell which pages")]

# Each value has a page of its own, and does not compress.
VALUES = {b"k%03d" % number: os.urandom(3900) for number in range(300)}


def loop_faults(server: Server) -> int:
    """The major page faults of the event loops, and of the threads that apply entries."""
    tasks = pathlib.Path(f"/proc/{server.process.pid}/task")
    counts = []
    for task in tasks.iterdir():
        with contextlib.suppress(OSError):
            name, fields = (task / "stat").read_text().rsplit(")", 1)
            if "(NIO-" in name or name.endswith(("(martlet-replica", "(martlet-log")):
                counts.append(int(fields.split()[9]))
    assert counts
    return sum(counts)


@contextlib.contextmanager
def evicted(server: Server) -> Iterator[None]:
    # The stop flushes the values to the file, and the start leaves none of it mapped.
    server.restart()
    with open(pathlib.Path(server.directory, "data/member/db/store.mdb"), "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        try:
            os.preadv(file.fileno(), [bytearray(1)], 0, os.RWF_NOWAIT)
        except BlockingIOError:
            pass
        except OSError:
            pytest.skip("the file system cannot tell which pages are cached")
    before = loop_faults(server)
    yield
    # The program's own pages may cause some.
    assert loop_faults(server) - before < len(VALUES) // 2


@pytest.fixture
def cold(stubs: pathlib.Path) -> Iterator[Server]:
    with Server("martlet") as server:
        for key, value in VALUES.items():
            server.put(key, value)
        with evicted(server):
            yield server


def test_gets(cold: Server) -> None:
    for number, (key, value) in enumerate(VALUES.items()):
        if number % 2:
            response = cold.get(key)
        else:
            response = cold.txn(cold.op_get(key)).responses[0].response_range
        assert [pair.value for pair in response.kvs] == [value]


def test_a_list_of_keys(cold: Server) -> None:
    assert [pair.key for pair in cold.get(b"k", b"l", keys_only=True).kvs] == list(VALUES)


def test_previous_pairs_of_a_watch(cold: Server) -> None:
    with WatchStream(cold) as stream:
        stream.create(b"k", b"l", prev_kv=True)
        for key in VALUES:
            cold.put(key, b"new")
        events = stream.events_until(len(VALUES))
    assert [(event.kv.key, event.prev_kv.value) for event in events] == list(VALUES.items())


def test_writes_that_return_pairs(cold: Server) -> None:
    for number, (key, value) in enumerate(VALUES.items()):
        if number % 3 == 0:
            pairs = [cold.put(key, b"new", prev_kv=True).prev_kv]
        elif number % 3 == 1:
            pairs = cold.delete(key, prev_kv=True).prev_kvs
        else:
            response = cold.txn(cold.op_get(key), cold.op_put(b"other"))
            pairs = response.responses[0].response_range.kvs
        assert [pair.value for pair in pairs] == [value]


def test_a_deletion_of_a_range_with_previous_pairs(cold: Server) -> None:
    pairs = cold.delete(b"k", b"l", prev_kv=True).prev_kvs
    assert [(pair.key, pair.value) for pair in pairs] == list(VALUES.items())


@pytest.mark.exhaustive
def test_v2_reads_and_writes(stubs: pathlib.Path) -> None:
    def ask(key: bytes, value: str | None = None) -> dict[str, dict[str, str]]:
        request = urllib.request.Request(
            f"http://{server.endpoint}/v2/keys/{key.decode()}",
            f"value={value}".encode() if value else None, method="PUT" if value else "GET")
        with urllib.request.urlopen(request, timeout=60) as response:
            return dict(json.load(response))

    with Server("martlet", ["--store-compression=false"]) as server:
        values = {key: value[:1900].hex() for key, value in VALUES.items()}
        for key, value in values.items():
            ask(key, value)
        with evicted(server):
            for number, (key, value) in enumerate(values.items()):
                node = ask(key)["node"] if number % 4 else ask(key, "new")["prevNode"]
                assert node["value"] == value
