"""Clients that read slowly or not at all cannot keep the store from reclaiming space: their call
ends with an error, the log names them, and the store stays within its quota."""

import base64
import http.client
import json
import os
import pathlib
import socket
import struct
import time

import damage
import grpc
import pytest
from semantics import Code, Server, wait_until
from support.unlinted import DATA, HEADERS, WINDOW_UPDATE, RawClient, frame, literal

pytestmark = pytest.mark.slow

QUOTA_BYTES = 64 << 20
VALUE_BYTES = 1_000_000
KEYS = 30
COMPACTED = "etcdserver: mvcc: required revision has been compacted"
RST_STREAM, END_STREAM, END_HEADERS, CANCEL = 3, 1, 4, 8
# The client's flow-control window does not grow, so that the server has to wait for it.
SMALL_WINDOW = [("grpc.http2.bdp_probe", 0), ("grpc.max_receive_message_length", -1),
                ("grpc.use_local_subchannel_pool", 1)]


@pytest.fixture
def server(stubs):
    with Server("martlet", [f"--quota-backend-bytes={QUOTA_BYTES}"]) as running:
        for number in range(KEYS):
            running.put(b"big/%02d" % number, os.urandom(VALUE_BYTES))
        yield running


@pytest.fixture
def slow_channel(server):
    with grpc.insecure_channel(server.endpoint, options=SMALL_WINDOW) as channel:
        yield channel


def everything(server):
    return server.pb.RangeRequest(key=b"big/", range_end=b"big0")


def churn(server) -> None:
    """Overwrites and compacts a key with more data than the quota, and checks the store's size."""
    file = pathlib.Path(server.directory, "data/member/db/store.mdb")
    for number in range(70):
        revision = server.put(b"other", os.urandom(VALUE_BYTES)).header.revision
        if number % 2 and number > 10:
            # Some history stays, so that the values reach the file before they are compacted.
            server.compact(revision - 10)
        if number % 8 == 7:
            # Waits for the flushes, so that the result does not depend on the speed of the disk.
            wait_until(lambda: in_use(server) - file.stat().st_size < 9 << 20, "a flush")
        assert file.stat().st_size <= QUOTA_BYTES, f"after {number} puts"


def in_use(server) -> int:
    return server.maintenance.Status(server.pb.StatusRequest()).dbSizeInUse


def cancelled(server, method: str, seconds: float = 60) -> dict:
    """The log line about the client whose call of this method was cancelled."""
    def lines():
        return damage.logged(server, "a slow client")

    wait_until(lines, "the log names the client", seconds)
    line, = lines()
    assert line["level"] == "warn" and line["method"] == method, line
    assert line["remote"].startswith("127.0.0.1:"), line
    return line


class StalledCall(RawClient):
    """A unary call that has received the beginning of its response, and grants no window."""

    def __init__(self, server, method: str, request, *metadata: tuple[str, str]):
        super().__init__(server)
        headers = b"".join(literal(*pair) for pair in (
            (":method", "POST"), (":scheme", "http"), (":path", method),
            (":authority", server.endpoint), ("content-type", "application/grpc"),
            ("te", "trailers"), *metadata))
        message = request.SerializeToString()
        self.socket.sendall(
            frame(HEADERS, END_HEADERS, 1, headers)
            + frame(DATA, END_STREAM, 1, b"\0" + struct.pack(">I", len(message)) + message))
        self.address = "{}:{}".format(*self.socket.getsockname())
        self.has_begun = self.next_frame()[0] == HEADERS and not self.has_ended
        if self.has_begun:
            assert self.next_frame()[0] == DATA

    def next_frame(self) -> tuple[int, bytes]:
        """The kind and the payload of the call's next frame."""
        while True:
            head = self.read_exactly(9)
            payload = self.read_exactly(int.from_bytes(head[:3], "big"))
            if head[8] == 1 and head[3] != WINDOW_UPDATE:
                self.has_ended = bool(head[4] & END_STREAM)
                return head[3], payload

    def end(self) -> tuple[int, bytes]:
        """The frame that follows the data."""
        while (found := self.next_frame())[0] == DATA:
            pass
        return found

    def open_window(self) -> None:
        credit = struct.pack(">I", 1 << 30)
        self.socket.sendall(frame(WINDOW_UPDATE, 0, 0, credit) + frame(WINDOW_UPDATE, 0, 1, credit))


@pytest.mark.parametrize("method", ["Range", "Txn", "DeleteRange"])
def test_slow_unary_call(server, method):
    request = {
        "Range": everything(server),
        "Txn": server.pb.TxnRequest(success=[server.op_get(b"big/", b"big0")]),
        "DeleteRange": server.pb.DeleteRangeRequest(key=b"big/", range_end=b"big0", prev_kv=True),
    }[method]
    path = f"/etcdserverpb.KV/{method}"
    with StalledCall(server, path, request) as call:
        assert call.has_begun
        churn(server)
        line = cancelled(server, path)
        assert line["remote"] == call.address
        # The error of a change must not say that it was not made.
        is_change = method == "DeleteRange"
        assert line["error"] == ("etcdserver: request timed out" if is_change else COMPACTED)
        call.open_window()
        assert call.end()[0] == HEADERS


def test_slow_range_as_json(server):
    connection = http.client.HTTPConnection(server.endpoint, timeout=60)
    connection.connect()
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 256 << 10)
    address = "{}:{}".format(*connection.sock.getsockname())
    keys = {"key": b"big/", "range_end": b"big0"}
    body = json.dumps({name: base64.b64encode(key).decode() for name, key in keys.items()})
    connection.request("POST", "/v3/kv/range", body)
    response = connection.getresponse()
    churn(server)
    assert cancelled(server, "/etcdserverpb.KV/Range")["remote"] == address
    with pytest.raises(http.client.IncompleteRead) as broken:
        response.read()
    assert json.loads(broken.value.partial.splitlines()[-1])["error"]["message"] == COMPACTED
    connection.close()


def open_stream(server, channel):
    import rpc_pb2_grpc
    stream = rpc_pb2_grpc.KVStub(channel).RangeStream(everything(server), timeout=300)
    return stream, len(next(stream).range_response.kvs)


def failure_of(stream) -> tuple:
    with pytest.raises(grpc.RpcError) as caught:
        list(stream)
    return caught.value.code(), caught.value.details()


def test_slow_range_stream(server, slow_channel):
    stream, _ = open_stream(server, slow_channel)
    churn(server)
    cancelled(server, "/etcdserverpb.KV/RangeStream")
    assert failure_of(stream) == (Code.OUT_OF_RANGE, COMPACTED)


def test_a_compaction_alone_does_not_end_a_read_at_once(server, slow_channel):
    stream, count = open_stream(server, slow_channel)
    server.compact(server.delete(b"big/", b"big0").header.revision)
    assert count + sum(len(message.range_response.kvs) for message in stream) == KEYS


@pytest.mark.long
def test_a_compaction_waits_for_a_limited_time(server, slow_channel):
    stream, _ = open_stream(server, slow_channel)
    server.compact(server.delete(b"big/", b"big0").header.revision)
    assert cancelled(server, "/etcdserverpb.KV/RangeStream")["error"] == COMPACTED
    assert failure_of(stream) == (Code.OUT_OF_RANGE, COMPACTED)


def open_snapshot(server, channel):
    import rpc_pb2_grpc
    parts = rpc_pb2_grpc.MaintenanceStub(channel).Snapshot(server.pb.SnapshotRequest(), timeout=300)
    next(parts)
    return parts


def test_slow_snapshot(server, slow_channel):
    # A snapshot may always retain a quarter of the quota, which must be free for this test.
    server.compact(server.delete(b"big/20", b"big0").header.revision, physical=True)
    parts = open_snapshot(server, slow_channel)
    churn(server)
    cancelled(server, "/etcdserverpb.Maintenance/Snapshot")
    code, text = failure_of(parts)
    assert code == Code.UNAVAILABLE and "snapshot cancelled" in text


@pytest.mark.long
def test_stalled_snapshot_of_an_idle_store(server, slow_channel):
    parts = open_snapshot(server, slow_channel)
    line = cancelled(server, "/etcdserverpb.Maintenance/Snapshot", seconds=180)
    assert line["reason"] == "the client stopped reading"
    assert failure_of(parts)[0] == Code.DEADLINE_EXCEEDED


def test_deadline_in_the_middle_of_a_message(server):
    """The stream is reset, and not ended with trailers, which would make the message look cut."""
    milliseconds = 500
    while True:
        timeout = ("grpc-timeout", f"{milliseconds}m")
        begin = time.monotonic()
        with StalledCall(server, "/etcdserverpb.KV/Range", everything(server), timeout) as call:
            if call.has_begun:
                call.socket.settimeout(30 + milliseconds / 1000)
                assert call.end() == (RST_STREAM, struct.pack(">I", CANCEL))
                # The client's own timer has had time to end the call.
                assert time.monotonic() - begin > milliseconds / 1000 + 0.9
                return
        milliseconds *= 4
