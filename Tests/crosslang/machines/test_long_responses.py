"""A member with 128 MiB serves revisions and lists that exceed its free memory through the JSON and v2 APIs,
and the keys of a large lease."""

import base64
import concurrent.futures
import contextlib
import http.client
import json
from collections.abc import Iterator

import grpc
import pytest
from cluster_load import eventually
from semantics import Server, prefix_end
from support import v2
from support.memory_limit import confine, nested_group

pytestmark = pytest.mark.root

VALUE = b"v" * 100_000
COUNT = 700


@pytest.fixture
def server(stubs) -> Iterator[Server]:
    with nested_group() as group, confine(Server("martlet"), group) as member:
        yield member


def fill(server: Server, prefix: bytes, count: int = COUNT, value: bytes = VALUE) -> None:
    for number in range(count):
        eventually("a put", lambda key=prefix + b"%04d" % number: server.put(key, value))


@contextlib.contextmanager
def opened(server: Server, path: str, body: dict | None = None) -> Iterator[http.client.HTTPResponse]:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=120)) as connection:
        connection.request("POST" if body else "GET", path, json.dumps(body) if body else None)
        yield connection.getresponse()


def text(data: bytes) -> str:
    return base64.b64encode(data).decode()


@pytest.mark.exhaustive
def test_a_json_watch_gets_a_large_revision_in_one_line(server):
    fill(server, b"k/")
    create = {"key": text(b"k/"), "range_end": text(b"k0"), "prev_kv": True}
    with opened(server, "/v3/watch", {"create_request": create}) as watch:
        assert json.loads(watch.readline())["result"]["created"]
        server.delete(b"k/", b"k0")
        events = json.loads(watch.readline())["result"]["events"]
        assert [event["prev_kv"]["value"] == text(VALUE) for event in events] == [True] * COUNT
        server.put(b"k/next")
        assert json.loads(watch.readline())["result"]["events"][0]["kv"]["key"] == text(b"k/next")


def test_v2_watchers_get_the_removal_of_a_large_directory(server):
    v2.write(server, "/large", dir="true")
    fill(server, b"_etcd/v2/large//")
    with (opened(server, "/v2/keys/?wait=true&recursive=true") as above,
          opened(server, f"/v2/keys/large/{COUNT - 1:04}?wait=true") as below):
        _, removal, index = v2.ask(server, "DELETE", "/large", recursive="true")
        assert json.load(above) == json.load(below) == removal
    # The watcher of a new process reads the store's history.
    server.restart()
    assert v2.ask(server, "GET", "/large", wait="true", waitIndex=index)[1] == removal


@pytest.mark.exhaustive
def test_v2_watchers_must_read_again_after_too_many_events(server):
    fill(server, b"_etcd/v2//")
    with opened(server, "/v2/keys/?wait=true&recursive=true") as watcher:
        index = server.delete(b"_etcd/v2/", prefix_end(b"_etcd/v2/")).header.revision
        assert watcher.read() == b""
    assert v2.ask(server, "GET", "/", wait="true", recursive="true", waitIndex=index)[1]["errorCode"] == 401
    node = v2.write(server, "/next", value="1")
    assert v2.ask(server, "GET", "/", wait="true", recursive="true", waitIndex=index + 1)[1]["node"] == node


@pytest.mark.exhaustive
def test_a_v2_listing_whose_values_need_escapes(server):
    value = b"\x01" * 100_000
    fill(server, b"_etcd/v2//", 80, value)
    nodes = v2.ask(server, "GET", "/")[1]["node"]["nodes"]
    assert [node["value"] == value.decode() for node in nodes] == [True] * 80


@pytest.mark.exhaustive
def test_many_clients_ask_for_the_keys_of_a_large_lease(server):
    lease = server.grant(3600).ID
    keys = [b"%05d" % number + b"k" * 1000 for number in range(16_000)]
    for start in range(0, len(keys), 100):
        server.txn(*[server.op_put(key, lease=lease) for key in keys[start:start + 100]])

    def ask(_: int) -> bool:
        try:
            return sorted(server.time_to_live(lease, keys=True).keys) == keys
        except grpc.RpcError as error:
            assert server.process.poll() is None, "the member was killed"
            return error.code() in (grpc.StatusCode.RESOURCE_EXHAUSTED, grpc.StatusCode.UNAVAILABLE)
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        assert all(pool.map(ask, range(32)))
    assert sorted(eventually("the keys", lambda: server.time_to_live(lease, keys=True)).keys) == keys
