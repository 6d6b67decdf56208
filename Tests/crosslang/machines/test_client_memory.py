"""A member with 128 MiB survives clients that stop reading or sending, in every protocol, and serves the others."""

import base64
import contextlib
import json
import os
import re
import resource
import socket
import subprocess
import urllib.request
from collections.abc import Callable, Iterator

import pytest
import websocket_client
from cluster_load import eventually
from semantics import Server, WatchStream
from support.memory_limit import LIMIT_BYTES, confine, nested_group
from support.status import Operator
from support.unlinted import DATA, RawClient, frame

pytestmark = [pytest.mark.exhaustive, pytest.mark.root]

MEGABYTE = 1_000_000
JSON_WATCH = json.dumps({"create_request": {"key": base64.b64encode(b"k").decode()}}).encode()


@pytest.fixture
def server(stubs) -> Iterator[Server]:
    with nested_group() as group, confine(Server("martlet"), group) as member:
        yield member


def put(server: Server, key: bytes, value: bytes) -> None:
    """Repeats a put that is rejected with `too many requests`."""
    request = server.pb.PutRequest(key=key, value=value)
    eventually("a put", lambda: server.process.poll() is not None or server.kv.Put(request, timeout=10))
    assert server.process.poll() is None, "the member was killed"


def watch(server: Server, client: RawClient, **options: int) -> int:
    stream = client.open("/etcdserverpb.Watch/Watch")
    create = server.pb.WatchCreateRequest(key=b"k", **options)
    client.send(stream, server.pb.WatchRequest(create_request=create).SerializeToString())
    return stream


def test_unread_watch_streams_stay_open(server):
    with RawClient(server) as client:
        streams = [watch(server, client) for _ in range(800)]
        client.read_until(lambda: len(client.frames) == len(streams))
        with WatchStream(server) as reader:
            reader.create(b"k")
            for _ in range(300):
                put(server, b"k", os.urandom(1000))
            reader.events_until(300)
            assert server.metric("etcd_debugging_mvcc_watcher_total") == len(streams) + 1


def sent(server: Server, request: bytes) -> socket.socket:
    """A connection that takes little of its response."""
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    connection.settimeout(60)
    connection.connect(("127.0.0.1", server.port))
    connection.sendall(request)
    return connection


def post(path: bytes, body: bytes) -> bytes:
    return b"POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s" % (path, len(body), body)


def unread_ranges(server: Server) -> RawClient:
    client = RawClient(server)
    request = server.pb.RangeRequest(key=b"medium", serializable=True).SerializeToString()
    for _ in range(40):
        client.send(client.open("/etcdserverpb.KV/Range"), request)
    return client


def unread_history(server: Server) -> RawClient:
    client = RawClient(server)
    stream = watch(server, client, start_revision=1)
    client.read_until(lambda: sum(map(len, client.frames.get(stream, []))) > 1000)
    return client


def unfinished_message(server: Server) -> RawClient:
    client = RawClient(server)
    stream = client.open("/etcdserverpb.KV/Put")
    client.read_until(lambda: client.window > MEGABYTE)
    client.socket.sendall(frame(DATA, 0, stream, b"\0" + MEGABYTE.to_bytes(4, "big"))
                          + frame(DATA, 0, stream, bytes(16_000)) * 60)
    return client


def unfinished_body(server: Server) -> socket.socket:
    return sent(server, post(b"/v3/kv/put", bytes(MEGABYTE))[:-1])


def unread_json_watch(server: Server) -> socket.socket:
    connection = sent(server, post(b"/v3/watch", JSON_WATCH))
    connection.recv(1)
    return connection


def unread_websocket(server: Server) -> websocket_client.WebSocket:
    client = websocket_client.WebSocket(server.port, "/v3/watch")
    client.send(JSON_WATCH)
    client.receive()
    return client


def unread_v2_value(server: Server) -> socket.socket:
    return sent(server, b"GET /v2/keys/k HTTP/1.1\r\nHost: localhost\r\n\r\n")


def unread_v2_watch(server: Server) -> socket.socket:
    connection = sent(server, b"GET /v2/keys/k?wait=true&stream=true HTTP/1.1\r\nHost: localhost\r\n\r\n")
    connection.recv(1)
    return connection


def write_values(server: Server) -> None:
    put(server, b"k", os.urandom(MEGABYTE))
    put(server, b"medium", os.urandom(30_000))
    request = urllib.request.Request(f"http://{server.endpoint}/v2/keys/k", b"value=" + b"v" * MEGABYTE, method="PUT")
    eventually("a v2 put", lambda: server.process.poll() is not None or urllib.request.urlopen(request, timeout=60).read())


@pytest.mark.parametrize("connect", [unread_ranges, unread_history, unfinished_message, unfinished_body,
                                     unread_json_watch, unread_websocket, unread_v2_value, unread_v2_watch])
def test_many_stalled_connections(server, connect: Callable):
    write_values(server)
    with contextlib.ExitStack() as stack:
        light = stack.enter_context(RawClient(server))
        for _ in range(200):
            # The member may close the connection at any time.
            with contextlib.suppress(ConnectionError, AssertionError):
                stack.enter_context(connect(server))
        for _ in range(2):
            write_values(server)
        put(server, b"last", b"value")
        stream = light.open("/etcdserverpb.KV/Range")
        light.send(stream, server.pb.RangeRequest(key=b"last").SerializeToString())
        assert b"value" in next(light.messages(stream))


def test_the_process_and_its_sockets_stay_within_the_limit(server):
    """cgroup v2 counts both, also the sockets that the process has closed."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        for _ in range(2000):
            with contextlib.suppress(ConnectionError):
                stack.enter_context(unread_json_watch(server))
        for _ in range(30):
            put(server, b"k", os.urandom(20_000))
        Operator(server).wait_for_code("connections-closed")
        assert server.metric("martlet_memory_closed_connections_total") > 0
        sockets = subprocess.check_output(["ss", "-tamn", f"sport = :{server.port}"], text=True)
        assert sockets.count("FIN-WAIT-1") == 0
        assert server.anonymous_bytes() + sum(map(int, re.findall(r",w(\d+)", sockets))) < LIMIT_BYTES


@pytest.mark.parametrize("has_lease", [False, True])
def test_status_warns_while_a_restart_and_the_remedy_still_work(server, has_lease):
    pb, operator = server.pb, Operator(server)
    lease = server.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=3600)).ID if has_lease else 0
    while operator.status()["health"] == "healthy":
        for _ in range(40):
            puts = [pb.RequestOp(request_put=pb.PutRequest(key=os.urandom(400), lease=lease)) for _ in range(128)]
            eventually("a write", lambda puts=puts: server.kv.Txn(pb.TxnRequest(success=puts), timeout=10))
    assert [problem["code"] for problem in operator.status()["problems"]] == ["memory-low"]
    server.kill()
    server.start()
    for byte in range(256):
        batch = pb.DeleteRangeRequest(key=bytes([byte]), range_end=bytes([(byte + 1) % 256]))
        revision = eventually("a deletion", lambda batch=batch: server.kv.DeleteRange(batch, timeout=10)).header.revision
    server.kv.Compact(pb.CompactionRequest(revision=revision, physical=True), timeout=60)
    assert server.stop() == 0
    Operator(server.start()).wait_until_healthy()
