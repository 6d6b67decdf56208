"""Reads of a store whose file is not in the page cache: their results are right, and the event
loops do not wait for the disk."""

import contextlib
import os
import pathlib
from collections.abc import Iterator

import pytest
from semantics import Server, WatchStream

# Each value has a page of its own, and does not compress.
VALUES = {b"k%03d" % number: os.urandom(3900) for number in range(300)}


def loop_faults(server: Server) -> int:
    """The major page faults of the event loops."""
    tasks = pathlib.Path(f"/proc/{server.process.pid}/task")
    counts = []
    for task in tasks.iterdir():
        with contextlib.suppress(OSError):
            name, fields = (task / "stat").read_text().rsplit(")", 1)
            if "(NIO-" in name:
                counts.append(int(fields.split()[9]))
    assert counts
    return sum(counts)


@pytest.fixture
def cold(stubs: pathlib.Path) -> Iterator[Server]:
    with Server("martlet") as server:
        for key, value in VALUES.items():
            server.put(key, value)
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
        yield server
        # The program's own pages may cause some.
        assert loop_faults(server) - before < len(VALUES) // 2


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
