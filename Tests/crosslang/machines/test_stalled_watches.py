"""A few busy watch streams of an event loop buffer more than other calls, however many others are idle."""

import struct

import pytest
from semantics import Server, wait_until
from support.unlinted import RawClient, frame

pytestmark = pytest.mark.slow

RST_STREAM, CANCEL = 3, 8
VALUE_BYTES = 100_000
# How many of these values fill 2 MiB and 256 KiB. The window, and a response of several events, add up to three.
DEEP, SHALLOW, SURPLUS = 21, 3, 3
DEEP_STREAMS = 16


def watch(server, client: RawClient, key: bytes, count: int) -> list[int]:
    create = server.pb.WatchRequest(create_request=server.pb.WatchCreateRequest(key=key))
    streams = [client.open("/etcdserverpb.Watch/Watch") for _ in range(count)]
    for stream in streams:
        client.send(stream, create.SerializeToString())
    client.read_until(lambda: all(stream in client.frames for stream in streams))
    return streams


def buffered_events(server, key: bytes, count: int) -> float:
    """Overfills the `count` streams that watch the key, and returns how many events they took."""
    before = server.metric("etcd_debugging_mvcc_events_total")
    for _ in range(30):
        server.put(key, b"v" * VALUE_BYTES)
    wait_until(lambda: server.metric("etcd_debugging_mvcc_slow_watcher_total") == count, "all are behind")
    return server.metric("etcd_debugging_mvcc_events_total") - before


def test_a_limited_number_of_streams_have_deep_buffers(stubs):
    with Server("martlet") as server, RawClient(server) as client:
        watch(server, client, b"idle", 200)
        first = watch(server, client, b"first", 40)
        watch(server, client, b"second", 1)
        least = DEEP_STREAMS * DEEP + (len(first) - DEEP_STREAMS) * SHALLOW
        assert least <= buffered_events(server, b"first", len(first)) <= least + len(first) * SURPLUS

        for stream in first:
            client.socket.sendall(frame(RST_STREAM, 0, stream, struct.pack(">I", CANCEL)))
        wait_until(lambda: server.metric("etcd_debugging_mvcc_slow_watcher_total") == 0, "they have ended")
        assert DEEP <= buffered_events(server, b"second", 1) <= DEEP + SURPLUS
