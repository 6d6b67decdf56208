"""The same bytes to etcd 3.5 and to Martlet: statuses, headers that matter, and bodies."""

import json
import socket

import pytest

from harness import COMPARED_ETCD, Member
from http_requests import DIFFERENCES, TABLE, get
from test_gateway import plain, post

HEADERS = ("access-control-allow-headers", "access-control-allow-methods",
           "access-control-allow-origin", "allow", "connection", "content-type",
           "grpc-metadata-content-type", "location", "transfer-encoding", "www-authenticate")

# Comes behind what is tried, so that the server closes when all is said; only a connection that was
# kept answers it.
LAST = get("/the-last", "Connection: close")


def exchange(member, data):
    """Everything that the server says until it closes."""
    with socket.create_connection(("127.0.0.1", member.port), timeout=60) as connection:
        said = b""
        try:
            connection.sendall(data)
            while piece := connection.recv(1 << 16):
                said += piece
        except ConnectionResetError:
            pass
        return said


def take_chunks(rest):
    body = b""
    while True:
        size, _, rest = rest.partition(b"\r\n")
        size = int(size, 16)
        body, rest = body + rest[:size], rest[size + 2:]
        if size == 0:
            return body, rest


def answers(said, methods):
    """Status, headers and body of each answer; `methods` are those of the requests."""
    found = []
    while said:
        head, _, said = said.partition(b"\r\n\r\n")
        first, *lines = head.decode().split("\r\n")
        version, status, *_ = first.split(" ", 2)
        fields = {name.lower(): value.strip() for name, _, value in
                  (line.partition(":") for line in lines)}
        if status == "100":
            found.append("continue")
            continue
        has_body = methods.pop(0) != "HEAD" if methods else True
        if not has_body:
            body = b""
        elif fields.get("transfer-encoding") == "chunked":
            body, said = take_chunks(said)
        else:
            length = int(fields.get("content-length", len(said)))
            body, said = said[:length], said[length:]
        headers = {name: fields[name] for name in HEADERS if name in fields}
        found.append((version, int(status), headers, [meaning(line) for line in body.splitlines()]))
    return found


def meaning(line):
    """A line of a body without what varies."""
    text = line.decode(errors="replace").replace("\u00a0", " ")
    try:
        value = plain(json.loads(text))
    except ValueError:
        return text
    if isinstance(value, dict):
        for name in ("etcdserver", "etcdcluster", "storage"):
            value.pop(name, None)
        for name in ("error", "message"):
            # Martlet appends the expected form of an invalid value; json_api/test_own_services.py checks it.
            if isinstance(value.get(name), str):
                value[name] = value[name].partition("; expected ")[0]
    return value


def all_answers(member):
    post(member, "/v3/kv/put", {"key": "Zm9v", "value": "YmFy"})
    return {name: answers(exchange(member, data + LAST), [data.split(b" ", 1)[0].decode()])
            for name, data in TABLE.items()}


@pytest.fixture(scope="module")
def compared():
    # etcd allows all origins by default.
    with Member("martlet", ["--cors=*"]) as ours, Member("etcd", release=COMPARED_ETCD) as theirs:
        yield all_answers(ours), all_answers(theirs)


def test_answers_are_etcds(compared):
    ours, theirs = compared
    unexplained = [f"{name}\n  Martlet: {ours[name]}\n  etcd:    {theirs[name]}"
                   for name in TABLE if ours[name] != theirs[name] and name not in DIFFERENCES]
    assert not unexplained, "\n".join(unexplained)


def test_differences_are_there(compared):
    ours, theirs = compared
    assert not [name for name in DIFFERENCES if ours[name] == theirs[name]]
