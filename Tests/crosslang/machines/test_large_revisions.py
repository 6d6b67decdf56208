"""Watches get a revision that is larger than the member's memory."""

import contextlib
from collections.abc import Iterator

import grpc
import pytest
from semantics import Server, WatchStream, prefix_end, wait_until
from support.memory_limit import confine, nested_group

pytestmark = pytest.mark.root

PREFIX = b"key/"
END = prefix_end(PREFIX)
STREAM_SECONDS = 900


@pytest.fixture
def server(stubs) -> Iterator[Server]:
    with nested_group() as group, confine(Server("martlet"), group) as member:
        yield member


def key(number: int) -> bytes:
    return PREFIX + b"%07d" % number


def value(number: int, size: int) -> bytes:
    return (b"%07d" % number).ljust(size, b"v")


def fill(server: Server, count: int, size: int, lease: int = 0) -> None:
    step = min(100, max(1, 500_000 // size))
    for start in range(0, count, step):
        numbers = range(start, min(start + step, count))
        server.txn(*[server.op_put(key(number), value(number, size), lease=lease) for number in numbers])


@contextlib.contextmanager
def watching(server: Server, **options) -> Iterator[WatchStream]:
    """A watch on a connection of its own. Its window is fixed, so that it stalls while the test does not read."""
    settings = [("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1),
                ("grpc.http2.bdp_probe", 0)]
    with (grpc.insecure_channel(server.endpoint, options=settings) as channel,
          WatchStream(server, STREAM_SECONDS, channel=channel) as watch):
        watch.create(PREFIX, END, prev_kv=True, **options)
        yield watch


def check_deletion(watch: WatchStream, revision: int, count: int, size: int) -> int:
    """Reads the deletion of all keys, and returns the number of its responses."""
    number = 0
    responses = 0
    while True:
        response = watch.next()
        responses += 1
        assert response.header.revision == revision and not response.canceled
        for event in response.events:
            assert (event.kv.key, event.kv.mod_revision) == (key(number), revision)
            assert event.prev_kv.value == value(number, size)
            number += 1
        if not response.fragment:
            assert number == count
            return responses


@pytest.mark.parametrize("count, size, watcher_count", [
    (700, 100_000, 2),
    pytest.param(700, 100_000, 20, marks=pytest.mark.exhaustive),
    pytest.param(100_000, 1000, 4, marks=pytest.mark.exhaustive),
])
def test_a_deletion_with_previous_values(server, count, size, watcher_count):
    fill(server, count, size)
    with contextlib.ExitStack() as stack:
        watches = [stack.enter_context(watching(server, fragment=number % 2 == 1))
                   for number in range(watcher_count)]
        revision = server.delete(PREFIX, END).header.revision
        for number, watch in enumerate(watches):
            assert (check_deletion(watch, revision, count, size) > 1) == (number % 2 == 1)
        server.put(PREFIX, b"next")
        for watch in watches:
            assert watch.next().events[0].kv.value == b"next"
    server.restart(kill=True)
    with watching(server, start_revision=revision) as watch:
        assert check_deletion(watch, revision, count, size) == 1


@pytest.mark.exhaustive
def test_a_revocation(server):
    lease = server.grant(3600).ID
    fill(server, 700, 100_000, lease)
    with watching(server) as watch:
        server.revoke(lease)
        assert check_deletion(watch, server.revision(), 700, 100_000) == 1


@pytest.mark.exhaustive
def test_many_small_revisions_with_large_previous_values(server):
    fill(server, 1500, 100_000)
    first = server.revision() + 1
    for number in range(1500):
        server.delete(key(number))
    server.restart()
    with contextlib.ExitStack() as stack:
        for watch in [stack.enter_context(watching(server, start_revision=first)) for _ in range(4)]:
            events = watch.events_until(1500)
            assert all(event.prev_kv.value == value(number, 100_000) for number, event in enumerate(events))


@pytest.mark.exhaustive
def test_a_stuck_reader_does_not_stop_a_compaction(server):
    fill(server, 700, 100_000)
    with watching(server) as watch:
        revision = server.delete(PREFIX, END).header.revision
        wait_until(lambda: server.metric("etcd_debugging_mvcc_events_total") > 0, "the message has begun")
        server.put(b"other")
        server.kv.Compact(server.pb.CompactionRequest(revision=revision + 1, physical=True), timeout=120)
        with pytest.raises(grpc.RpcError) as caught:
            watch.next()
        assert caught.value.code() == grpc.StatusCode.UNAVAILABLE
    with watching(server, start_revision=revision) as watch:
        assert watch.next().compact_revision == revision + 1


@pytest.mark.long
def test_a_revision_that_exceeds_any_message(server):
    count = 10_602
    size = 400 << 10
    assert count * size > 1 << 32
    fill(server, count, size)
    with watching(server) as whole, watching(server, fragment=True) as fragmented:
        revision = server.delete(PREFIX, END).header.revision
        cancelled = whole.next()
        assert cancelled.canceled and cancelled.compact_revision == revision + 1
        assert "fragment" in cancelled.cancel_reason
        assert check_deletion(fragmented, revision, count, size) > 1
        whole.create(PREFIX, END, start_revision=cancelled.compact_revision)
        server.put(PREFIX, b"next")
        assert whole.next().events[0].kv.value == b"next"
    assert "do not fit into a message" in server.whole_log()
