"""A gRPC proxy with 128 MiB rejects what it cannot hold, and goes on serving."""

import concurrent.futures
import contextlib
import queue
from collections.abc import Iterator

import grpc
import pytest
from cluster_load import eventually
from semantics import Server
from sidecars import Sidecar
from support import bulk
from support.memory_limit import LIMIT_BYTES, cgroups, nested_group, resize

pytestmark = [pytest.mark.root, pytest.mark.exhaustive]


@pytest.fixture
def server(stubs) -> Iterator[Server]:
    with Server("martlet", [bulk.FLAG]) as member:
        yield member


def connect(endpoint: str) -> grpc.Channel:
    return grpc.insecure_channel(endpoint, [("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1)])


@contextlib.contextmanager
def small_proxy(server: Server, *flags: str) -> Iterator[Sidecar]:
    with nested_group() as group, Sidecar("martlet", "grpc-proxy", [f"--endpoints={server.endpoint}", *flags],
                                          prefix=cgroups.joining(group)) as proxy:
        try:
            yield proxy
        finally:
            assert proxy.process.poll() is None, "the proxy was killed"


def fill(server: Server, count: int, value_bytes: int) -> None:
    if value_bytes > 1000:
        for number in range(count):
            server.put(bulk.key(number, 12), bytes(value_bytes))
    else:
        with connect(server.endpoint) as channel:
            bulk.fill(channel, count, 12, value_bytes)


def read(server: Server, proxy: Sidecar, limit: int = 0) -> int:
    """Returns the number of pairs."""
    request = server.pb.RangeRequest(key=b"\0", range_end=b"\0", limit=limit).SerializeToString()
    with connect(proxy.endpoint) as channel:
        response = channel.unary_unary("/etcdserverpb.KV/Range")(request, timeout=120)
    return len(server.pb.RangeResponse.FromString(response).kvs)


@contextlib.contextmanager
def watch_stream(server: Server, proxy: Sidecar):
    """Yields a function that requests a watch, and the responses."""
    requests: queue.Queue = queue.Queue()
    with connect(proxy.endpoint) as channel:
        call = channel.stream_stream("/etcdserverpb.Watch/Watch", server.pb.WatchRequest.SerializeToString,
                                     server.pb.WatchResponse.FromString)
        try:
            yield (lambda **fields: requests.put(server.pb.WatchRequest(create_request=fields)),
                   call(iter(requests.get, None), timeout=120))
        finally:
            requests.put(None)


def test_large_responses(server):
    fill(server, 700, 100_000)

    def is_served(_: int) -> bool:
        try:
            return read(server, proxy, 300) == 300
        except grpc.RpcError as error:
            assert error.code() == grpc.StatusCode.UNAVAILABLE
            return False

    with small_proxy(server) as proxy, concurrent.futures.ThreadPoolExecutor(16) as pool:
        with pytest.raises(grpc.RpcError, match="larger than max"):
            read(server, proxy)
        list(pool.map(is_served, range(32)))
        assert [read(server, proxy, 400) for _ in range(3)] == [400] * 3
        assert set(pool.map(lambda _: read(server, proxy, 10), range(64))) == {10}


def test_the_flag_states_the_limit(server):
    fill(server, 700, 100_000)
    with Sidecar("martlet", "grpc-proxy", [f"--endpoints={server.endpoint}", f"--memory-limit-bytes={LIMIT_BYTES}"]) as proxy:
        with pytest.raises(grpc.RpcError, match="larger than max"):
            read(server, proxy)
        assert read(server, proxy, 100) == 100


def test_a_limit_that_falls(server):
    fill(server, 1500, 100_000)
    with nested_group(8 * LIMIT_BYTES) as group, Sidecar("martlet", "grpc-proxy", [f"--endpoints={server.endpoint}"],
                                                         prefix=cgroups.joining(group)) as proxy:
        resize(group, LIMIT_BYTES)
        proxy.wait_for_log("the memory limit has changed")
        with pytest.raises(grpc.RpcError):
            read(server, proxy)
        assert eventually("a smaller read", lambda: read(server, proxy, 100)) == 100
        assert proxy.process.poll() is None, "the proxy was killed"


def test_a_response_of_many_pairs_in_a_namespace(server):
    fill(server, 800_000, 6)
    with small_proxy(server, "--namespace=k/") as proxy:
        with pytest.raises(grpc.RpcError, match="too little memory"):
            read(server, proxy)
        assert read(server, proxy, 100_000) == 100_000


@pytest.mark.parametrize(("count", "value_bytes", "fits"), [(200_000, 6, True), (800_000, 6, False), (700, 100_000, False)])
def test_a_large_revision(server, count, value_bytes, fits):
    fill(server, count, value_bytes)
    everything = {"key": bulk.FIRST_KEY, "range_end": bulk.END_KEY}
    watch = {**everything, "prev_kv": value_bytes > 1000}
    with small_proxy(server) as proxy, contextlib.ExitStack() as stack:
        streams = []
        for fields in (watch, {**watch, "fragment": True}, {"key": b"other"}):
            create, responses = stack.enter_context(watch_stream(server, proxy))
            create(**fields)
            assert next(responses).created
            streams.append(responses)
        whole, fragments, unrelated = streams
        server.kv.DeleteRange(server.pb.DeleteRangeRequest(**everything))
        response = next(whole)
        if fits:
            assert len(response.events) == count and not response.fragment
        else:
            assert response.canceled and "too little memory" in response.cancel_reason
        while count > 0:
            count -= len(next(fragments).events)
        server.put(b"other", b"value")
        assert next(unrelated).events


def test_many_watches(server):
    def rejections(count: int) -> list[str]:
        reasons = []
        with watch_stream(server, proxy) as (create, responses):
            for start in range(0, count, 100):
                for number in range(start, start + 100):
                    create(key=b"%08d" % number + bytes(20_000))
                reasons += [next(responses).cancel_reason for _ in range(100)]
        return list(filter(None, reasons))

    with small_proxy(server) as proxy:
        assert set(rejections(7000)) == {"etcdserver: too many requests"}
        eventually("the memory of closed watches is free", lambda: not rejections(500))
