"""Requests of the v2 API, random ones too, and answers in a form in which those of two servers can be compared."""

import http.client
import json
import random
import re
import urllib.parse

import harness
from etcd_releases import has_v2_api
from cluster_load import eventually

# Says that a request's body is a form.
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
# What of an answer's head is compared; of these only that they are there.
HEADERS = ["Content-Type", "Allow", "Location", "X-Etcd-Index", "X-Content-Type-Options"]
PRESENT = ["X-Etcd-Cluster-Id", "X-Raft-Index", "X-Raft-Term"]

INDEX = re.compile(r'"(modifiedIndex|createdIndex|index)":(\d+)')
COMPARED = re.compile(r"\[(\d+) != (\d+)\]")
ORDERED = re.compile(r"\b(\d{20})\b")
LEFT = re.compile(r'"ttl":(\d{4,})')
EXPIRATION = re.compile(r'"expiration":"[-0-9T:.]+Z"')


# The chosen etcd, or else the last one with the v2 API.
V2_RELEASE = harness.ETCD_RELEASE if has_v2_api(harness.ETCD_RELEASE) else "3.5"


def v2_etcd(release: str = V2_RELEASE) -> harness.Member:
    """An etcd that serves the v2 API; not started."""
    return harness.Member("etcd", ["--enable-v2"], release=release)


class Server:
    """A member with the index that it had when the comparison began."""

    def __init__(self, member: harness.Member, prefix: str = "/v2/keys"):
        self.member = member
        self.prefix = prefix
        self.connection = http.client.HTTPConnection("127.0.0.1", member.port, timeout=60)
        if member.kind == "etcd":
            # etcd writes the cluster's version to its v2 store some time after the start, which takes an index.
            eventually("the cluster's version", lambda: b"not_decided" not in self.raw("GET", "/version")[2])
        self.base = 0
        answer = self.raw("GET", "/v2/keys/")[1]
        self.base = int(answer["X-Etcd-Index"])

    def raw(self, method, target, body=None, headers=None):
        """Status, headers and body of one request."""
        self.connection.request(method, target, body, headers or {})
        answer = self.connection.getresponse()
        return answer.status, answer.headers, answer.read()

    def ask(self, request: "Request"):
        """The answer with indexes counted from the beginning of the comparison, times left out, and lists that
        have no order sorted."""
        target, body = request.text(self.base)
        status, headers, text = self.raw(request.method, target, body, FORM if body else None)
        head = {name: headers.get(name) for name in HEADERS}
        if head["X-Etcd-Index"] is not None:
            head["X-Etcd-Index"] = self.relative(head["X-Etcd-Index"])
        if head["Location"]:
            head["Location"] = re.sub(r"prevIndex=\d+", "prevIndex=", head["Location"])
        head |= {name: headers.get(name) is not None for name in PRESENT}
        return status, head, self.plain(text.decode(), "sorted=true" in target)

    def relative(self, index: str) -> int:
        return int(index) and int(index) - self.base

    def plain(self, text: str, is_sorted: bool):
        text = INDEX.sub(lambda m: f'"{m[1]}":{self.relative(m[2])}', text)
        text = COMPARED.sub(
            lambda m: f"[{self.relative(m[1])} != {self.relative(m[2])}]", text)
        text = ORDERED.sub(lambda m: f"+{self.relative(m[1])}", text)
        text = LEFT.sub(lambda m: f'"ttl":{-(int(m[1]) // -1000)}000', text)
        text = EXPIRATION.sub('"expiration":""', text)
        if is_sorted or '"nodes"' not in text:
            return text
        return json.dumps(ordered(json.loads(text)))


def ordered(node):
    """A node whose lists are sorted by key."""
    if not isinstance(node, dict):
        return node
    node = {name: ordered(value) for name, value in node.items()}
    if "nodes" in node:
        node["nodes"] = sorted((ordered(child) for child in node["nodes"]), key=lambda n: n["key"])
    return node


class Request:
    """One request. Values that are integers are indexes, counted from the beginning of the comparison."""

    def __init__(self, method: str, path: str, query: dict | None = None,
                 form: dict | None = None):
        self.method, self.path, self.query, self.form = method, path, query or {}, form or {}

    def text(self, base: int) -> tuple[str, str | None]:
        def encode(values):
            return urllib.parse.urlencode(
                {name: value + base if isinstance(value, int) else value
                 for name, value in values.items()})
        query = encode(self.query)
        target = f"/v2/keys{urllib.parse.quote(self.path)}" + (f"?{query}" if query else "")
        return target, encode(self.form) if self.form else None

    def __repr__(self):
        return f"{self.method} {self.path} {self.query} {self.form}"


class RandomRequests:
    """Requests to few nodes, so that they meet each other; some make no sense."""

    names = ["a", "b", "c", "_h", "a-b", "é"]
    values = ["one", "two", "", "x y&z", "<é>", "\u2028"]
    switches = ["true", "false", "1", "maybe", ""]

    def __init__(self, seed: int):
        self.random = random.Random(seed)
        self.count = 0

    def next(self, index: int) -> Request:
        """A request for when the index is as given, from the beginning on."""
        r = self.random
        self.count += 1
        depth = r.choices([0, 1, 2, 3, 4], [1, 9, 9, 4, 1])[0]
        path = "".join("/" + r.choice(self.names) for _ in range(depth))
        method = r.choices(["GET", "PUT", "POST", "DELETE"], [6, 12, 2, 5])[0]
        if r.random() < 0.02:
            path += r.choice(["/", "//x", "/./a", "/.."])
        query, form = {}, {}
        fields = form if method in ("PUT", "POST") and r.random() < 0.8 else query
        if method in ("PUT", "POST"):
            if r.random() < 0.85:
                fields["value"] = r.choice(self.values)
            self.maybe(fields, 0.1, "ttl", ["50000", "100000", "x", "-1", ""])
            self.maybe(fields, 0.08, "refresh", ["true", "true", "false", "x"])
            self.maybe(fields, 0.15, "dir", ["true", "true", "false", "x"])
            self.maybe(fields, 0.2, "prevExist", ["true", "true", "false", "false", "x"])
            self.maybe(fields, 0.05, "noValueOnSuccess", self.switches)
        if method in ("PUT", "DELETE"):
            self.maybe(fields, 0.15, "prevValue", self.values)
            self.maybe(fields, 0.15, "prevIndex",
                       [max(1, index - r.randrange(6)), max(1, index - r.randrange(6)), "x"])
        if method == "DELETE":
            self.maybe(fields, 0.3, "dir", ["true", "true", "false", "x"])
            self.maybe(fields, 0.3, "recursive", ["true", "true", "false", "x"])
        if method == "GET":
            self.maybe(fields, 0.5, "recursive", ["true", "true", "true", "x"])
            self.maybe(fields, 0.5, "sorted", ["true", "true", "true", "x"])
            self.maybe(fields, 0.2, "quorum", ["true", "x"])
        return Request(method, path, query, form)

    def maybe(self, fields: dict, chance: float, name: str, values: list) -> None:
        if self.random.random() < chance:
            fields[name] = self.random.choice(values)
