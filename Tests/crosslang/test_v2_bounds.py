"""Bad and large requests of the v2 API: a clear error, and nothing that grows without a bound."""

import http.client
import json
import os
import socket
import threading
import time

import pytest

import harness
import v2_requests
from cluster_load import eventually

WATCHERS = 10_000 if os.environ.get("MARTLET_LONG") else 200


@pytest.fixture(scope="module")
def member():
    with harness.Member("martlet") as running:
        yield running


def ask(member, method, path, body=None, headers=v2_requests.FORM):
    connection = http.client.HTTPConnection("127.0.0.1", member.port, timeout=120)
    connection.request(method, f"/v2/keys{path}", body, headers)
    answer = connection.getresponse()
    text = answer.read()
    connection.close()
    return answer.status, json.loads(text) if text.startswith(b"{") else text


def get(member, path) -> bytes:
    connection = http.client.HTTPConnection("127.0.0.1", member.port, timeout=60)
    connection.request("GET", path)
    return connection.getresponse().read()


def stats(member) -> bytes:
    return get(member, "/v2/stats/store")


def test_values_over_the_limit(member):
    status, error = ask(member, "PUT", "/large", "value=" + "x" * 1_800_000)
    assert (status, error["errorCode"], error["cause"]) == (
        500, 300, "etcdserver: request is too large")
    assert ask(member, "PUT", "/large", "value=" + "x" * 1_400_000)[0] == 201
    assert ask(member, "PUT", "/large", "value=" + "x" * 20_000_000)[0] == 413


def test_long_paths(member):
    """A thousand parts are made, in steps, and found again; more are refused."""
    path = "/p" * 1000
    assert ask(member, "PUT", path, "value=deep")[1]["node"]["key"] == path
    assert ask(member, "GET", path)[1]["node"]["value"] == "deep"
    tree = get(member, "/v2/keys/p?recursive=true")
    assert tree.count(b'"dir":true') == 999 and b'"value":"deep"' in tree
    assert ask(member, "GET", path + "/below")[1]["errorCode"] == 104
    assert ask(member, "GET", "/p" * 500 + "/q" * 200)[1]["cause"] == "/p" * 500 + "/q"
    assert ask(member, "PUT", "/q" * 1100, "value=1")[1]["errorCode"] == 209
    for method in "GET", "DELETE":
        assert ask(member, method, "/q" * 50_000)[1]["errorCode"] == 209
    assert ask(member, "DELETE", "/p?recursive=true")[0] == 200
    assert ask(member, "GET", path)[1]["cause"] == "/p"


def test_a_long_list_comes_in_pieces(member):
    for number in range(60):
        ask(member, "PUT", f"/list/{number:03}", "value=" + "x" * 20_000)
    nodes = ask(member, "GET", "/list")[1]["node"]["nodes"]
    assert [len(node["value"]) for node in nodes] == [20_000] * 60


def test_a_watcher_that_never_reads(member):
    """It is let go, and others go on."""
    with socket.socket() as lazy:
        lazy.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        lazy.connect(("127.0.0.1", member.port))
        lazy.sendall(b"GET /v2/keys/lazy?wait=true&stream=true HTTP/1.1\r\nHost: x\r\n\r\n")
        eventually("the watcher", lambda: json.loads(stats(member))["watchers"] == 1)
        before = member.anonymous_bytes()
        for _ in range(1000):
            assert ask(member, "PUT", "/lazy", "value=" + "x" * 20_000)[0] in (200, 201)
            if json.loads(stats(member))["watchers"] == 0:
                break
        assert json.loads(stats(member))["watchers"] == 0
        assert member.anonymous_bytes() - before < 200 << 20


def test_many_watchers(member):
    """All who wait hear of one change."""
    waiting = []
    for _ in range(WATCHERS):
        connection = http.client.HTTPConnection("127.0.0.1", member.port, timeout=300)
        connection.request("GET", "/v2/keys/many?wait=true&recursive=true")
        waiting.append(connection.getresponse())
    assert json.loads(stats(member))["watchers"] == WATCHERS
    assert ask(member, "PUT", "/many/x", "value=1")[0] == 201
    events = {answer.read() for answer in waiting}
    assert len(events) == 1 and json.loads(events.pop())["node"]["key"] == "/many/x"
    eventually("no watcher", lambda: json.loads(stats(member))["watchers"] == 0)


def test_names_in_order_among_many(member):
    """Those who add to a queue at the same time get names of their own, and the order is that of the answers."""
    names: list[list[str]] = [[] for _ in range(8)]

    def add(own):
        for _ in range(10):
            status, answer = ask(member, "POST", "/queue", "value=x")
            assert status == 201, answer
            own.append(answer["node"]["key"])

    workers = [threading.Thread(target=add, args=(own,)) for own in names]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join(120)
    assert all(own == sorted(own) for own in names)
    assert len({name for own in names for name in own}) == 80
    nodes = ask(member, "GET", "/queue?sorted=true")[1]["node"]["nodes"]
    indexes = [node["createdIndex"] for node in nodes]
    assert indexes == sorted(indexes) and len(indexes) == 80


def test_names_go_on_behind_the_last(member):
    """Also when that is ahead of the index, as another member may have made it."""
    index = ask(member, "PUT", "/ahead/x", "value=1")[1]["node"]["modifiedIndex"]
    for ahead in (1, 50):
        ask(member, "PUT", f"/ahead/{index + ahead:020}", "value=x")
        for further in (1, 2):
            name = ask(member, "POST", "/ahead", "value=x")[1]["node"]["key"]
            assert name == f"/ahead/{index + ahead + further:020}"


def test_names_go_on_behind_others(member):
    """Also when the last one is shorter or longer than the names that the member makes."""
    for other in "000000000042", "00000000004300000000x":
        assert ask(member, "PUT", f"/padded/{other}", "value=x")[0] == 201
        made = []
        for _ in range(2):
            status, answer = ask(member, "POST", "/padded", "value=x")
            assert status == 201, answer
            made.append(answer["node"]["key"])
        assert f"/padded/{other}" < made[0] < made[1]


def test_a_full_directory_gets_another_time_to_live(member):
    """What is in it goes over to the new lease, more than one transaction can take."""
    assert ask(member, "PUT", "/full", "dir=true&ttl=5000")[0] == 201
    for number in range(80):
        assert ask(member, "PUT", f"/full/{number}", "value=" + "x" * 30_000)[0] == 201
    for ttl in "&ttl=6000", "":
        status, answer = ask(member, "PUT", "/full", "dir=true&prevExist=true" + ttl)
        assert status == 200, answer
        assert ("ttl" in answer["node"]) == bool(ttl)
    # Each lease that the directory has had is revoked, and takes nothing with it.
    deadline = time.monotonic() + 60
    while "found 0 leases" not in harness.etcdctl(member, "lease", "list").stdout:
        assert time.monotonic() < deadline
    assert len(ask(member, "GET", "/full")[1]["node"]["nodes"]) == 80


def test_a_member_stops_beside_watchers():
    """It lets them go, rather than wait for them."""
    with harness.Member("martlet") as member:
        connection = http.client.HTTPConnection("127.0.0.1", member.port, timeout=60)
        connection.request("GET", "/v2/keys/x?wait=true")
        answer = connection.getresponse()
        assert member.stop() == 0
        # In full, if without an event: a connection that is cut off would raise an error.
        assert answer.read() == b""


def test_it_can_be_turned_off():
    with harness.Member("martlet", ["--enable-v2=false"]) as member:
        assert ask(member, "GET", "/x")[0] == 404
