"""The JSON gateway over WebSockets: first etcd 3.5, then Martlet."""

import base64
import contextlib
import json

import pytest

from harness import COMPARED_ETCD, Member
from test_gateway import plain, post
from websocket_client import BINARY, CLOSE, CONTINUATION, PING, PONG, TEXT, WebSocket


@pytest.fixture(scope="module", params=["etcd", "martlet"])
def member(request):
    with Member(request.param, release=COMPARED_ETCD) as running:
        yield running


def hear(web):
    opcode, text = web.receive()
    assert opcode == TEXT, (opcode, text)
    answer = json.loads(text)
    return plain(answer.get("result", answer))


CREATE = '{"create_request":{"key":"d3M="}}'


@pytest.mark.parametrize("path", ["/v3/watch", "/v3beta/watch", "/v3/wat%63h"])
def test_watch_works_both_ways(member, path):
    with WebSocket(member.port, path) as web:
        assert web.status == 101
        web.send(CREATE)
        assert hear(web)["created"] is True
        for value in ("MQ==", "Mg=="):
            post(member, "/v3/kv/put", {"key": "d3M=", "value": value})
            assert [event["kv"]["value"] for event in hear(web)["events"]] == [value]
        web.send('{"cancel_request":{}}')
        assert hear(web)["canceled"] is True


def test_fragments_bytes_and_pings(member):
    with WebSocket(member.port, "/v3/watch") as web:
        web.send(CREATE[:9], BINARY, last=False)
        web.send("are you there", PING)
        assert web.receive() == (PONG, b"are you there")
        web.send("", CONTINUATION, last=False)
        web.send("unasked", PONG)
        web.send(CREATE[9:], CONTINUATION)
        assert hear(web)["created"] is True


def test_half_a_json_value_a_message_and_two(member):
    """Messages are lines of one body: where they end says nothing about the values in them."""
    with WebSocket(member.port, "/v3/watch") as web:
        web.send('{"create_request":')
        web.send('{"key":"d3M="}}')
        assert hear(web)["created"] is True
        web.send(CREATE + CREATE)
        assert [hear(web)["watch_id"], hear(web)["watch_id"]] == ["1", "2"]


def test_the_client_closes(member):
    with WebSocket(member.port, "/v3/watch") as web:
        web.send(CREATE)
        hear(web)
        web.send(b"\x03\xe8bye", CLOSE)
        assert web.receive() == (CLOSE, b"\x03\xe8")
        assert web.receive() == (None, b"")


def test_renewals(member):
    post(member, "/v3/lease/grant", {"TTL": 600, "ID": 7})
    with WebSocket(member.port, "/v3/lease/keepalive") as web:
        for lease, left in ((7, "600"), (8, None), (7, "600")):
            web.send(json.dumps({"ID": lease}))
            assert hear(web).get("TTL") == left


def test_calls_with_one_answer(member):
    """The server closes behind it. etcd does so without a word."""
    post(member, "/v3/kv/put", {"key": "d3M=", "value": "MQ=="})
    for path, body, name in (("/v3/kv/range", '{"key":"d3M="}', "kvs"), ("/v3/kv/range", "{}", "code"),
                             ("/v3/nothing", "{}", "code")):
        with WebSocket(member.port, path) as web:
            web.send(body)
            assert name in hear(web)
            if member.kind == "etcd":
                # By a reset, when something was left unread.
                with contextlib.suppress(ConnectionResetError):
                    assert web.receive() == (None, b"")
            else:
                assert web.receive() == (CLOSE, b"\x03\xe8")


def test_a_long_answer(martlet):
    """One message in several frames. (etcd's gateway gives up lines of more than 64 KiB.)"""
    value = base64.b64encode(bytes(range(250)) * 2000).decode()
    for key in ("bG9uZzE=", "bG9uZzI="):
        post(martlet, "/v3/kv/put", {"key": key, "value": value})
    with WebSocket(martlet.port, "/v3/kv/range") as web:
        web.send('{"key":"bG9uZzE=","range_end":"bG9uZzM="}')
        assert [pair["value"] for pair in hear(web)["kvs"]] == [value, value]
        assert web.receive() == (CLOSE, b"\x03\xe8")


@pytest.mark.parametrize("options, status", [
    ({"method": "POST"}, 405), ({"version": "12"}, 400), ({"key": "YWJj"}, 400), ({"key": "!"}, 400),
])
def test_handshakes_that_are_none(member, options, status):
    with WebSocket(member.port, "/v3/watch", **options) as web:
        assert (web.status, web.headers["sec-websocket-version"]) == (status, "13")


def test_other_paths_stay_http(member):
    with WebSocket(member.port, "/version") as web:
        assert web.status == 200


@pytest.mark.parametrize("frame", [
    {"masked": False}, {"reserved": 0x40}, {"opcode": 5}, {"opcode": PING, "last": False},
    {"opcode": PING, "payload": "x" * 126}, {"opcode": CONTINUATION},
])
def test_what_is_no_websocket_is_told(member, frame):
    with WebSocket(member.port, "/v3/watch") as web:
        web.send(**{"payload": CREATE, **frame})
        opcode, payload = web.receive()
        assert (opcode, payload[:2]) == (CLOSE, b"\x03\xea")
        assert web.receive() == (None, b"")


def test_tokens(martlet):
    """A browser has no header for its token: it offers a protocol of that name, or has a cookie. (etcd
    takes it from there, and then does not know it behind the word `Bearer`.)"""
    member = martlet
    for body, path in (({"name": "root", "password": "r"}, "user/add"), ({"name": "root"}, "role/add"),
                       ({"user": "root", "role": "root"}, "user/grant"), ({}, "enable")):
        post(member, f"/v3/auth/{path}", body)
    token = post(member, "/v3/auth/authenticate", {"name": "root", "password": "r"})[1]["token"]
    try:
        for field, is_known in ((f"Sec-WebSocket-Protocol: Bearer, {token}", True),
                                (f"Cookie: a=b; token={token}", True), ("Cookie: token=x", False)):
            with WebSocket(member.port, "/v3/kv/range", field) as web:
                web.send('{"key":"d3M="}')
                assert ("code" in hear(web)) != is_known, field
                if "Bearer" in field:
                    assert web.headers["sec-websocket-protocol"] == "Bearer"
    finally:
        post(member, "/v3/auth/disable", {}, {"Authorization": token})


def test_bounds():
    """A message that is too large, and one that never ends, are refused as they come; answers that
    nobody reads wait at their source."""
    with Member("martlet") as member:
        post(member, "/v3/lease/grant", {"TTL": 600, "ID": 7})
        before = member.resident_bytes()
        with WebSocket(member.port, "/v3/watch") as web, contextlib.suppress(OSError):
            web.send(b"x" * (5 << 20))
            assert web.receive() == (CLOSE, b"\x03\xf1message too large")
        with WebSocket(member.port, "/v3/watch") as web, contextlib.suppress(OSError):
            web.send("[", last=False)
            for _ in range(90):
                web.send(b"1" * 100_000, CONTINUATION, last=False)
            assert web.receive()[0] == CLOSE
        with WebSocket(member.port, "/v3/lease/keepalive") as web, contextlib.suppress(OSError):
            web.connection.settimeout(2)
            for _ in range(300):
                web.send(b'{"ID":7}' * 20_000)
        assert member.resident_bytes() - before < 200 << 20
        assert post(member, "/v3/kv/range", {"key": "d3M="})[0] == 200
