"""Large answers and requests beside small calls: who has much waits for it, and nobody else does.

150 values of a megabyte, and with MARTLET_LONG=1 600. How long the small calls took is printed (`-s`
shows it; the figures are the server's own where another process or no gRPC library reads the list); what is
asserted is that each call is answered, and rightly. Against Martlet only: etcd refuses none either, but
holds all of it in memory.
"""

import base64
import concurrent.futures
import hashlib
import json
import os
import random
import re
import socket
import struct
import subprocess
import threading
import time
import urllib.request

import grpc
import pytest

from harness import Cluster, etcdctl
from semantics import CHANNEL_OPTIONS, Client, Server, WatchStream, wait_until
from test_abuse import DATA, HEADERS, SETTINGS, WINDOW_UPDATE, RawClient, frame

MIB = 1 << 20
COUNT = 600 if os.environ.get("MARTLET_LONG") else 150
VALUE_BYTES = 1_000_000
# A large list, on a busy machine with a debug build.
LIST_SECONDS = 600
BLOCK = random.Random(7).randbytes(VALUE_BYTES)


def value(number: int) -> bytes:
    """Another one for each key."""
    return b"%08d" % number + BLOCK[8:]


def fill(server, count: int) -> None:
    for number in range(count):
        server.put(b"/big/%04d" % number, value(number))


@pytest.fixture(scope="module")
def server(stubs):
    with Server("martlet") as running:
        fill(running, COUNT)
        yield running


def large_list(server, count: int = COUNT, **options):
    """Lists the large values and checks each."""
    reply = server.kv.Range(
        server.pb.RangeRequest(key=b"/big/", range_end=b"/big0", **options), timeout=LIST_SECONDS)
    assert [pair.key for pair in reply.kvs] == [b"/big/%04d" % number for number in range(count)]
    assert all(pair.value == value(number) for number, pair in enumerate(reply.kvs))
    assert reply.count == COUNT or options.get("revision") or count != COUNT
    return reply


def syncs(server) -> dict[float, int]:
    """How many syncs of the log took at most so many seconds."""
    with urllib.request.urlopen(f"http://{server.endpoint}/metrics", timeout=60) as answer:
        lines = re.findall(r'wal_fsync_duration_seconds_bucket\{le="([^"]+)"\} (\S+)',
                           answer.read().decode())
    return {float(limit): int(float(count)) for limit, count in lines}


def slowest_sync(before: dict[float, int], after: dict[float, int]) -> str:
    """What the disk itself did to the puts between two looks at `syncs`."""
    counts = {limit: after[limit] - before[limit] for limit in after}
    limit = min(limit for limit in counts if counts[limit] == max(counts.values()))
    return f"the disk's slowest sync at most {limit * 1000:.0f} ms"


class Beside:
    """Puts, gets and a watch, all the while: each must be answered, and rightly."""

    def __init__(self, server, what: str, key: bytes):
        self.server, self.what, self.key = server, what, key
        self.times = {"put": [], "get": [], "event": []}
        self.stop, self.error = threading.Event(), None
        self.thread = threading.Thread(target=self.run)

    def timed(self, name, call):
        begin = time.monotonic()
        answer = call()
        self.times[name].append(time.monotonic() - begin)
        return answer

    def round(self, watch, number: int) -> None:
        begin = time.monotonic()
        text = b"%d" % number
        revision = self.timed("put", lambda: self.server.put(self.key, text)).header.revision
        event = watch.next().events[0]
        self.times["event"].append(time.monotonic() - begin)
        assert (event.kv.mod_revision, event.kv.value) == (revision, text), event
        pair = self.timed("get", lambda: self.server.get(self.key)).kvs[0]
        assert pair.value == text, pair

    def run(self) -> None:
        try:
            with WatchStream(self.server, timeout=LIST_SECONDS) as watch:
                watch.create(self.key)
                number = 0
                while not self.stop.is_set():
                    self.round(watch, number)
                    number += 1
        except BaseException as error:
            self.error = error

    def __enter__(self) -> "Beside":
        self.syncs = syncs(self.server)
        self.thread.start()
        wait_until(lambda: self.error or self.times["get"], "the first call is answered")
        return self

    def __exit__(self, kind, *_) -> None:
        self.stop.set()
        self.thread.join()
        if kind is None:
            assert self.error is None, self.error
            slowest = {name: f"{max(times) * 1000:.1f} ms" for name, times in self.times.items()}
            print(f"{self.what}: {len(self.times['get'])} rounds, the slowest {slowest},",
                  slowest_sync(self.syncs, syncs(self.server)))


def connected(member) -> Client:
    """The calls of `Server` on a connection of their own."""
    client = Client.__new__(Client)
    client.kind, client.server, client.token = member.kind, member, None
    client.channel = grpc.insecure_channel(member.endpoint, options=CHANNEL_OPTIONS)
    client.use()
    return client


def test_small_calls_beside_a_list_in_another_process(server, tmp_path):
    request = server.pb.RangeRequest(key=b"/big/", range_end=b"/big0").SerializeToString()
    body = tmp_path / "body"
    body.write_bytes(b"\0" + len(request).to_bytes(4, "big") + request)
    before, most = server.anonymous_bytes(), 0
    with Beside(server, f"beside reads of {COUNT} MB", b"beside"):
        for _ in range(3):
            with subprocess.Popen(
                    ["h2load", "-n1", "-c1", "-m1", "-w24", "-W24", f"-d{body}",
                     "-H", "content-type: application/grpc", "-H", "te: trailers",
                     f"http://{server.endpoint}/etcdserverpb.KV/Range"],
                    stdout=subprocess.PIPE, text=True) as load:
                while load.poll() is None:
                    most = max(most, server.anonymous_bytes())
                    time.sleep(0.005)
                report = load.stdout.read()
            assert "1 succeeded" in report, report
            length = int(re.search(r"\((\d+)\) data", report)[1])
            assert length > COUNT * VALUE_BYTES, report
    assert most - before < 200 * MIB, f"{(most - before) // MIB} MiB"


def test_small_calls_beside_a_large_list(server):
    """On the list's own connection, and on another."""
    other = connected(server)
    with Beside(server, "the same connection", b"same"), Beside(other, "another one", b"other"):
        for _ in range(2):
            large_list(server)
    other.channel.close()


def test_small_gets_on_the_connection_of_a_list(server):
    """The figures are the server's own here too: Python's gRPC library would hold itself up."""
    small = server.pb.RangeRequest(key=b"small").SerializeToString()
    everything = server.pb.RangeRequest(key=b"/big/", range_end=b"/big0").SerializeToString()
    server.put(b"small", b"text")
    with RawClient(server) as client:
        # As much as etcd's own client lets a server send ahead.
        window = struct.pack(">I", 16 * MIB)
        client.socket.sendall(frame(SETTINGS, 0, 0, b"\0\4" + window)
                              + frame(WINDOW_UPDATE, 0, 0, window))

        def call(request) -> int:
            stream = client.open("/etcdserverpb.KV/Range")
            client.send(stream, request)
            return stream

        received, ended, times = 0, False, []
        listing = call(everything)
        while not ended or not times:
            begin, stream, headers = time.monotonic(), call(small), 0
            # The second headers are the trailers, which end a call.
            while headers < 2:
                kind, place, payload = client.read_frame()
                headers += kind == HEADERS and place == stream
                if place == listing:
                    received += len(payload) if kind == DATA else 0
                    ended = ended or (kind == HEADERS and received > 0)
                    client.frames.pop(listing, None)
            times.append(time.monotonic() - begin)
            # A message may be cut in two where the connection's window ends.
            assert b"text" in b"".join(client.frames.pop(stream))
    assert received > COUNT * VALUE_BYTES
    print(f"the list's own connection: {len(times)} gets, the slowest {max(times) * 1000:.1f} ms")


def test_etcdctl_beside_etcdctl(server):
    """As it was found: a list of everything, and gets on a connection of their own each."""
    server.put(b"a", b"b")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        listing = pool.submit(etcdctl, server, "get", "/big/", "--prefix", "--keys-only=false",
                              "-w", "protobuf", timeout=LIST_SECONDS, check=False)
        slowest, count = 0.0, 0
        while not listing.done() or not count:
            begin = time.monotonic()
            assert etcdctl(server, "get", "a").stdout == "a\nb\n"
            slowest, count = max(slowest, time.monotonic() - begin), count + 1
        print(f"{count} gets, the slowest {slowest * 1000:.0f} ms with its process")


def test_many_large_lists_on_one_connection(server):
    """A Kubernetes API server lists its secrets so. None is refused, and the member holds few."""
    before = server.anonymous_bytes()
    most = [0]
    with Beside(server, "beside eight lists", b"beside"), \
            concurrent.futures.ThreadPoolExecutor(8) as pool:
        lists = [pool.submit(large_list, server, 50, limit=50) for _ in range(24)]
        while not all(answer.done() for answer in lists):
            most[0] = max(most[0], server.anonymous_bytes())
            time.sleep(0.01)
        for answer in lists:
            assert answer.result().more
    assert most[0] - before < 400 * MIB, f"{(most[0] - before) // MIB} MiB"


def test_large_lists_of_every_kind(server):
    """Sorted and filtered ones, of the past, in a txn, as a stream: the same values."""
    pb, everything = server.pb, {"key": b"/big/", "range_end": b"/big0"}
    etcdctl(server, "put", "later", "v")
    newest = large_list(server, 40, limit=40, revision=server.revision() - 1)
    assert newest.more and newest.count == COUNT
    down = server.get(**everything, limit=20, sort_order=pb.RangeRequest.DESCEND,
                      sort_target=pb.RangeRequest.MOD)
    assert [pair.value == value(COUNT - 1 - place) for place, pair in enumerate(down.kvs)] \
        == [True] * 20
    filtered = server.get(**everything, min_mod_revision=newest.kvs[10].mod_revision,
                          max_mod_revision=newest.kvs[29].mod_revision)
    assert [pair.value for pair in filtered.kvs] == [value(number) for number in range(10, 30)]
    answers = server.txn(server.op_get(**everything, limit=20), server.op_get(b"/big/0007"),
                         server.op_get(**everything, count_only=True)).responses
    assert [pair.value == value(place) for place, pair in enumerate(
        answers[0].response_range.kvs)] == [True] * 20
    assert answers[1].response_range.kvs[0].value == value(7)
    assert answers[2].response_range.count == COUNT
    pairs = [pair for part in server.kv.RangeStream(
        pb.RangeRequest(**everything, limit=20), timeout=LIST_SECONDS)
        for pair in part.range_response.kvs]
    assert [pair.value for pair in pairs] == [value(number) for number in range(20)]


def test_single_large_values_at_once(server):
    """Each is short work, and together they are more than a connection may leave unread."""
    with Beside(server, "beside gets of a megabyte", b"beside"), \
            concurrent.futures.ThreadPoolExecutor(64) as pool:
        answers = pool.map(lambda number: server.get(b"/big/%04d" % (number % COUNT)), range(300))
        for number, answer in enumerate(answers):
            assert answer.kvs[0].value == value(number % COUNT)


def test_large_puts_at_once(server):
    """One client's on one connection, and those of many: each is taken."""
    size = 200
    clients = [connected(server) for _ in range(20)]
    with Beside(server, "the connection of 200 large puts", b"beside"), \
            Beside(clients[0], "another one", b"other"), \
            concurrent.futures.ThreadPoolExecutor(size) as pool:
        puts = [pool.submit(client.kv.Put, server.pb.PutRequest(
            key=b"/new/%04d" % number, value=value(number)), timeout=LIST_SECONDS)
            for number in range(size) for client in (server, clients[number % 20])]
        for put in puts:
            put.result()
    for client in clients:
        client.channel.close()
    for number in (0, size // 2, size - 1):
        assert server.get(b"/new/%04d" % number).kvs[0].value == value(number)


def test_large_deletes_and_compactions(server):
    """The values that go are sent, then taken out of the store."""
    pb, count = server.pb, 100
    for number in range(count):
        server.put(b"/old/%04d" % number, value(number))
    with Beside(server, "beside a delete with its values, and a compaction", b"beside"):
        reply = server.kv.DeleteRange(
            pb.DeleteRangeRequest(key=b"/old/", range_end=b"/old0", prev_kv=True),
            timeout=LIST_SECONDS)
        assert reply.deleted == count
        assert [pair.value == value(place) for place, pair in enumerate(reply.prev_kvs)] \
            == [True] * count
        server.kv.Compact(pb.CompactionRequest(revision=server.revision(), physical=True),
                          timeout=LIST_SECONDS)
        for number in range(20):
            server.put(b"/old/%04d" % number, value(number))


def test_events_of_large_values(server):
    """A watch that wants the values that were there gets them all, and no other waits for it."""
    pb, count = server.pb, 60
    for number in range(count):
        server.put(b"/seen/%04d" % number, value(number))
    other = connected(server)
    with WatchStream(server, timeout=LIST_SECONDS) as watch, \
            Beside(other, "beside large events", b"beside"):
        watch.create(b"/seen/", b"/seen0", prev_kv=True)
        for number in range(count):
            server.delete(b"/seen/%04d" % number)
        events = []
        while len(events) < count:
            events += watch.next().events
        assert [event.prev_kv.value == value(place) for place, event in enumerate(events)] \
            == [True] * count
    other.channel.close()


def test_lists_that_nobody_reads(server):
    """They hold their share of the memory, and no other client waits for them."""
    before = server.anonymous_bytes()
    request = server.pb.RangeRequest(key=b"/big/", range_end=b"/big0").SerializeToString()
    one = server.pb.RangeRequest(key=b"/big/0001").SerializeToString()
    clients = [RawClient(server) for _ in range(8)]
    try:
        for client in clients:
            for number in range(100):
                client.send(client.open("/etcdserverpb.KV/Range"), one if number % 2 else request)
        other = connected(server)
        with Beside(other, "beside 800 calls that nobody reads", b"beside"):
            large_list(other, 30, limit=30)
        other.channel.close()
        grown = server.anonymous_bytes() - before
        assert grown < 600 * MIB, f"{grown // MIB} MiB"
    finally:
        for client in clients:
            client.close()
    wait_until(lambda: server.anonymous_bytes() < before + 300 * MIB, "memory comes back")


def post(endpoint: str, path: str, body: dict) -> dict:
    request = urllib.request.Request(f"http://{endpoint}{path}", json.dumps(body).encode())
    with urllib.request.urlopen(request, timeout=LIST_SECONDS) as answer:
        return json.load(answer)


def encoded(text: bytes) -> str:
    return base64.b64encode(text).decode()


def test_large_list_as_json(server):
    """The gateway's clients share connections within the member: none waits for another's list."""
    everything = {"key": encoded(b"/big/"), "range_end": encoded(b"/big0"), "limit": "30"}
    server.put(b"a", b"b")
    with Beside(server, "beside lists as JSON", b"beside"), \
            concurrent.futures.ThreadPoolExecutor(2) as pool:
        lists = [pool.submit(post, server.endpoint, "/v3/kv/range", everything) for _ in range(2)]
        slowest, count = 0.0, 0
        while not all(answer.done() for answer in lists) or not count:
            begin = time.monotonic()
            reply = post(server.endpoint, "/v3/kv/range", {"key": encoded(b"a")})
            assert reply["kvs"][0]["value"] == encoded(b"b")
            slowest, count = max(slowest, time.monotonic() - begin), count + 1
        print(f"{count} small ones as JSON, the slowest {slowest * 1000:.1f} ms")
        for answer in lists:
            reply = answer.result()
            assert reply["count"] == str(COUNT) and reply["more"]
            digests = [hashlib.sha1(base64.b64decode(pair["value"])).digest()
                       for pair in reply["kvs"]]
            assert digests == [hashlib.sha1(value(number)).digest() for number in range(30)]


def raw_post(server, body: dict, version: str = "1.1") -> socket.socket:
    """A connection with a request for a range, of whose answer nothing is read."""
    connection = socket.create_connection(("127.0.0.1", server.port), timeout=LIST_SECONDS)
    text = json.dumps(body).encode()
    connection.sendall(f"POST /v3/kv/range HTTP/{version}\r\nHost: a\r\n"
                       f"Content-Length: {len(text)}\r\n\r\n".encode() + text)
    return connection


def test_json_lists_that_nobody_reads(server):
    """They cost a few pieces of memory each, and no other client waits for them. Some of the clients go
    away in the middle."""
    everything = {"key": encoded(b"/big/"), "range_end": encoded(b"/big0")}
    before = server.anonymous_bytes()
    clients = [raw_post(server, everything) for _ in range(100)]
    try:
        for client in clients:
            assert client.recv(12) == b"HTTP/1.1 200"
        for client in clients[::2]:
            client.close()
        with Beside(server, "beside JSON that nobody reads", b"beside"):
            for number in range(5):
                reply = post(server.endpoint, "/v3/kv/range", {"key": encoded(b"/big/%04d" % number)})
                assert reply["kvs"][0]["value"] == encoded(value(number))
            reply = post(server.endpoint, "/v3/kv/range", {**everything, "limit": "10"})
            assert [pair["value"] for pair in reply["kvs"]] \
                == [encoded(value(number)) for number in range(10)]
        grown = server.anonymous_bytes() - before
        print(f"{grown // MIB} MiB for {len(clients)} lists")
        assert grown < 300 * MIB, f"{grown // MIB} MiB"
    finally:
        for client in clients:
            client.close()


@pytest.mark.parametrize("version", ["1.0", "1.1"])
def test_head_of_a_long_answer_as_json(server, version):
    """Its length is not known: it comes in chunks, and in HTTP/1.0 ends with the connection."""
    body = {"key": encoded(b"/big/"), "range_end": encoded(b"/big0"), "limit": "2"}
    with raw_post(server, body, version) as client, client.makefile("rb") as stream:
        assert stream.readline().split()[1] == b"200"
        fields = {}
        while line := stream.readline().strip():
            name, _, text = line.decode().partition(": ")
            fields[name] = text
        assert fields["Content-Type"] == "application/json" and "Content-Length" not in fields
        assert fields.get("Transfer-Encoding") == ("chunked" if version == "1.1" else None)
        if version == "1.0":
            content = stream.read()
        else:
            content = b""
            while size := int(stream.readline(), 16):
                content += stream.read(size)
                assert stream.readline() == b"\r\n"
        # The order of the fields is that of their numbers.
        reply = json.loads(content)
        assert list(reply) == ["header", "kvs", "more", "count"]
        assert [pair["value"] for pair in reply["kvs"]] == [encoded(value(0)), encoded(value(1))]


def test_large_list_at_a_follower(stubs):
    """Where each linearizable read asks the leader first."""
    with Cluster("martlet") as cluster:
        leader = cluster.leader()
        follower = next(member for member in cluster.members if member is not leader)
        client = connected(follower)
        fill(client, 40)
        with Beside(client, "the same connection at a follower", b"same"):
            for _ in range(3):
                reply = client.kv.Range(client.pb.RangeRequest(
                    key=b"/big/", range_end=b"/big0"), timeout=LIST_SECONDS)
                assert [pair.value for pair in reply.kvs] == [value(n) for n in range(40)]
        client.channel.close()


def test_a_member_stops_beside_lists_that_nobody_reads(stubs):
    """What it was writing is whole after the restart."""
    with Server("martlet") as member:
        fill(member, 20)
        clients = [RawClient(member) for _ in range(4)]
        request = member.pb.RangeRequest(key=b"/big/", range_end=b"/big0").SerializeToString()
        for client in clients:
            for _ in range(10):
                client.send(client.open("/etcdserverpb.KV/Range"), request)
        assert member.get(b"/big/0007").kvs[0].value == value(7)
        assert member.stop() == 0
        for client in clients:
            client.close()
        member.start()
        member.reconnect()
        reply = member.get(b"/big/", b"/big0")
        assert [pair.value for pair in reply.kvs] == [value(number) for number in range(20)]
