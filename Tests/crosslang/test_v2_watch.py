"""Watches of the v2 API: the same events at the same moment from Martlet and from etcd."""

import http.client
import json
import re
import threading

import pytest

import harness
import v2_requests
from v2_requests import Request


@pytest.fixture(scope="module")
def servers():
    with harness.Member("martlet") as ours, v2_requests.v2_etcd() as theirs:
        yield v2_requests.Server(ours), v2_requests.Server(theirs)


class Waiter(threading.Thread):
    """A request that waits on a connection of its own; it stands once the head of its answer is here."""

    def __init__(self, server: v2_requests.Server, path: str, **query):
        super().__init__(daemon=True)
        self.server = server
        waiting = v2_requests.Server(server.member)
        waiting.base = server.base
        target, _ = Request("GET", path, {"wait": "true", **query}).text(server.base)
        waiting.connection.request("GET", target)
        self.answer = waiting.connection.getresponse()
        self.lines: list[str] = []
        self.arrived = threading.Condition()
        self.start()

    def run(self):
        for line in self.answer:
            with self.arrived:
                self.lines.append(self.server.plain(line.decode(), True))
                self.arrived.notify_all()

    def take(self, count: int = 1) -> list[str]:
        """The first events, as soon as they are there."""
        with self.arrived:
            assert self.arrived.wait_for(lambda: len(self.lines) >= count, 60), self.lines
            return self.lines[:count]


def same(servers, requests, *waits, count=1):
    """Makes requests while somebody waits; all must see the same. `waits` are a path and a query."""
    seen = []
    for server in servers:
        waiters = [Waiter(server, path, **query) for path, query in waits]
        for request in requests:
            assert server.ask(request)[0] < 400, request
        seen.append([waiter.take(count) for waiter in waiters])
    assert seen[0] == seen[1]
    return seen[0]


def put(path, **form):
    return Request("PUT", path, form={"value": "1", **form})


def test_one_event_of_each_kind(servers):
    for number, request in enumerate([
            put("/k/a"), put("/k/a", value="2"), put("/k/a", prevExist="true"),
            put("/k/a", prevValue="1", value="3"), Request("DELETE", "/k/a", {"prevValue": "3"}),
            put("/k/a", prevExist="false"), Request("DELETE", "/k/a"),
            Request("PUT", "/k/a", form={"dir": "true"}), put("/k/a/b/c"),
            Request("DELETE", "/k/a", {"recursive": "true"})]):
        events = same(servers, [request], ("/k", {"recursive": "true"}), ("/", {"recursive": "true"}))
        assert json.loads(events[0][0])["action"], number


def test_who_hears_of_what(servers):
    same(servers, [put("/w/a/b"), put("/w/x")], ("/w/x", {}), ("/w/a/b", {}),
         ("/w", {"recursive": "true"}))
    # A directory does not tell of what is in it, but what is in it hears of its end.
    same(servers, [put("/w/a/c"), Request("DELETE", "/w/a", {"recursive": "true"})],
         ("/w/a", {}), ("/w/a/c", {}), ("/w/a/b", {"recursive": "true"}))
    # Hidden nodes are for those who name them.
    same(servers, [put("/w/_h/a"), put("/w/y")], ("/w", {"recursive": "true"}),
         ("/w/_h", {"recursive": "true"}), ("/w/_h/a", {}))
    # A refresh is told to nobody.
    same(servers, [put("/w/t", ttl="500"),
                   Request("PUT", "/w/t", form={"ttl": "600", "refresh": "true", "prevExist": "true"}),
                   put("/w/t", value="2")], ("/w/t", {"stream": "true"}), count=2)


def test_streams(servers):
    requests = [put("/s/a", value=str(number)) for number in range(20)]
    events = same(servers, requests, ("/s", {"recursive": "true", "stream": "true"}), count=20)
    assert [json.loads(event)["node"]["value"] for event in events[0]] == [str(n) for n in range(20)]


def test_events_of_the_past(servers):
    for server in servers:
        for number in range(5):
            server.ask(put("/h/a", value=str(number)))
            server.ask(put("/h/b", value=str(number)))
    first = servers[0].ask(Request("GET", "/h/a"))[1]["X-Etcd-Index"] - 9
    assert first == servers[1].ask(Request("GET", "/h/a"))[1]["X-Etcd-Index"] - 9
    for offset in range(9):
        same(servers, [], ("/h/b", {"waitIndex": first + offset}),
             ("/h", {"waitIndex": first + offset, "recursive": "true"}))


def test_a_quorum_does_not_wait(servers):
    """A read with `quorum` answers at once, also with `wait`."""
    for request in put("/q/a"), Request("GET", "/q/a", {"wait": "true", "quorum": "true"}):
        answers = [server.ask(request) for server in servers]
        assert answers[0] == answers[1]


def test_each_event_once():
    """A stream that begins in the past goes over to what happens now, beside a writer."""
    with harness.Member("martlet") as member:
        server = v2_requests.Server(member)
        first = server.ask(put("/once"))[1]["X-Etcd-Index"] + server.base
        for number in range(20):
            path, last = f"/once-{number}", 60
            values = [str(value) for value in range(last + 1)]
            has_begun = threading.Event()

            def write():
                writer = v2_requests.Server(member)
                for value in values:
                    assert writer.ask(put(path, value=value))[0] < 300
                    has_begun.set()

            writing = threading.Thread(target=write)
            writing.start()
            assert has_begun.wait(60)
            connection = http.client.HTTPConnection("127.0.0.1", member.port, timeout=60)
            connection.request("GET", f"/v2/keys{path}?wait=true&stream=true&waitIndex={first}")
            seen = []
            for line in connection.getresponse():
                seen.append(json.loads(line)["node"]["value"])
                if seen[-1] == values[-1]:
                    break
            writing.join()
            connection.close()
            assert seen == values


def test_without_a_leader():
    """A member tells of what it hears of, and so a watch begins without the others."""
    with harness.Cluster("martlet") as cluster:
        for member in cluster.members[1:]:
            member.kill()
        connection = http.client.HTTPConnection("127.0.0.1", cluster.members[0].port, timeout=60)
        connection.request("GET", "/v2/keys/x?wait=true")
        assert connection.getresponse().status == 200


def test_time_to_live(servers):
    """A node and a directory end by themselves, and say so."""
    seen, waiters = [], []
    for server in servers:
        node = Waiter(server, "/e/node")
        directory = Waiter(server, "/e/d", recursive="true", stream="true")
        inside = Waiter(server, "/e/d/x", stream="true")
        server.ask(put("/e/node", ttl="5"))
        gone = Waiter(server, "/e/node")
        server.ask(Request("PUT", "/e/d", form={"dir": "true", "ttl": "5"}))
        server.ask(put("/e/d/x"))
        waiters.append((node, gone, directory, inside))
    for server, (node, gone, directory, inside) in zip(servers, waiters):
        events = node.take() + gone.take() + directory.take(3) + inside.take(2)
        # The order in which the two end, and what is left of their time then, are nobody's promise.
        seen.append([re.sub(r'"ttl":-?\d+,|"modifiedIndex":\d+', "", event) for event in events])
        assert server.ask(Request("GET", "/e/d"))[0] == 404
        assert server.ask(Request("GET", "/e/d/x"))[0] == 404
    assert seen[0] == seen[1]
