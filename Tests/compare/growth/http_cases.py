"""The JSON API and the v2 API."""

import base64
import contextlib
import http.client
import json
import urllib.parse
from collections.abc import Callable
from typing import Any

from etcd_releases import has_v2_api, is_older

from growth import shapes
from growth.case import Case, Data, Step
from growth.shapes import FLAT, LEASE, LEASES, MIXED, ONE_LEASE, key
from growth.trial import Trial

V2_SECONDS = 36_000


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def connect(trial: Trial) -> http.client.HTTPConnection:
    return trial.resources.enter_context(contextlib.closing(http.client.HTTPConnection(trial.endpoint)))


def send(connection: http.client.HTTPConnection, method: str, path: str, body: str | None = None) -> http.client.HTTPResponse:
    kind = "application/x-www-form-urlencoded" if path.startswith("/v2") else "application/json"
    connection.request(method, path, body and body.encode(), {"Content-Type": kind})
    response = connection.getresponse()
    assert response.status < 300, response.read()
    return response


def post(path: str, count: Callable[[Any], int], **fields: object) -> Step:
    """One request, in whose response `count` must find the trial's size."""
    def run(trial: Trial) -> None:
        with trial.measured():
            body = send(connect(trial), "POST", f"/v3/{path}", json.dumps(fields)).read()
        assert count(json.loads(body)) == trial.size
    return run


def json_puts(trial: Trial) -> None:
    connection = connect(trial)
    with trial.measured():
        for pair in shapes.pairs(trial.size):
            send(connection, "POST", "/v3/kv/put", json.dumps({name: encoded(data) for name, data in pair.items()})).read()
    assert trial.rpc.count() == trial.size


def json_transaction(trial: Trial) -> None:
    trial.restart(f"--max-txn-ops={trial.size}")
    puts = [{"request_put": {"key": encoded(key(number))}} for number in range(trial.size)]
    post("kv/txn", lambda response: len(response["responses"]), success=puts)(trial)


def json_watch(trial: Trial) -> None:
    count = 0
    with trial.measured():
        lines = send(connect(trial), "POST", "/v3/watch", json.dumps({"create_request": ALL | {"start_revision": 1}}))
        while count < trial.size:
            count += len(json.loads(lines.readline())["result"].get("events", []))
    assert count == trial.size


def json_snapshot(trial: Trial) -> None:
    with trial.measured():
        body = send(connect(trial), "POST", "/v3/maintenance/snapshot", "{}").read()
    assert sum(len(json.loads(line)["result"]["blob"]) for line in body.splitlines()) > trial.size * shapes.VALUE_BYTES


def v2(connection: http.client.HTTPConnection, method: str, path: str, **fields: object) -> bytes:
    text = urllib.parse.urlencode(fields)
    if method in ("PUT", "POST"):
        return send(connection, method, f"/v2/keys/{path}", text).read()
    return send(connection, method, f"/v2/keys/{path}?{text}").read()


def v2_fill(trial: Trial, path: str = "d/key{:07}", method: str = "PUT", **fields: object) -> None:
    connection = connect(trial)
    for number in range(trial.size):
        v2(connection, method, path.format(number), value=f"value{number:07}", **fields)


def v2_fill_expiring(trial: Trial) -> None:
    v2(connect(trial), "PUT", "d", dir="true", ttl=V2_SECONDS)
    v2_fill(trial)


def v2_count(trial: Trial) -> int:
    return shapes.distinct(v2(connect(trial), "GET", "", recursive="true"), "value")


def v2_writes(path: str, method: str = "PUT", **fields: object) -> Step:
    def run(trial: Trial) -> None:
        with trial.measured():
            v2_fill(trial, path, method, **fields)
        assert v2_count(trial) == trial.size
    return run


def v2_read(label: str, **fields: object) -> Step:
    def run(trial: Trial) -> None:
        with trial.measured():
            body = v2(connect(trial), "GET", "d", **fields)
        assert shapes.distinct(body, label) == trial.size
    return run


def v2_delete(trial: Trial) -> None:
    with trial.measured():
        v2(connect(trial), "DELETE", "d", recursive="true")
    assert v2_count(trial) == 0


def v2_renew(trial: Trial) -> None:
    with trial.measured():
        body = v2(connect(trial), "PUT", "d", dir="true", ttl=2 * V2_SECONDS, prevExist="true", refresh="true")
    assert json.loads(body)["node"]["ttl"] > V2_SECONDS and v2_count(trial) == trial.size


def v2_watches(trial: Trial) -> None:
    """Each waits on a connection of its own."""
    with trial.measured():
        waiting = [send(connect(trial), "GET", "/v2/keys/d?wait=true&recursive=true") for _ in range(trial.size)]
        v2(connect(trial), "PUT", "d/key", value="new")
        assert all(b'"new"' in response.read() for response in waiting)


ALL = {name: encoded(data) for name, data in shapes.ALL.items()}
LARGE = {"key": encoded(b"k/b/"), "range_end": encoded(b"k/b0")}
V2_KEYS = Data("keys", 100)
V2_CHILDREN = Data("children of a directory", 300, v2_fill)
V2_DIRECTORIES = Data("directories of one key", 100, lambda trial: v2_fill(trial, "d/dir{:07}/key"))
CASES = [
    Case("json-puts", Data("puts", 100), json_puts),
    Case("json-range", FLAT, post("kv/range", lambda response: len(response["kvs"]), **ALL)),
    Case("json-range-large", MIXED.sized(100), post("kv/range", lambda response: len(response["kvs"]), **LARGE)),
    Case("json-delete", FLAT, post("kv/deleterange", lambda response: len(response["prev_kvs"]), **ALL, prev_kv=True)),
    Case("json-txn", Data("operations", 1000), json_transaction),
    Case("json-watch", FLAT, json_watch),
    Case("json-leases", LEASES, post("lease/leases", lambda response: len(response["leases"]))),
    Case("json-lease-keys", ONE_LEASE, post("lease/timetolive", lambda response: len(response["keys"]), ID=LEASE, keys=True)),
    Case("json-snapshot", FLAT, json_snapshot),
    Case("v2-sets", V2_KEYS, v2_writes("d/key{:07}"), has_v2_api),
    Case("v2-sets-expiring", V2_KEYS, v2_writes("d/key{:07}", ttl=V2_SECONDS), has_v2_api),
    Case("v2-new-directories", V2_KEYS, v2_writes("d/dir{:07}/key"), has_v2_api),
    Case("v2-in-order", V2_KEYS, v2_writes("d", "POST"), has_v2_api),
    Case("v2-list", V2_CHILDREN, v2_read("value", sorted="true"), has_v2_api),
    Case("v2-list-directories", V2_DIRECTORIES, v2_read("dir"), has_v2_api),
    Case("v2-list-recursive", V2_DIRECTORIES, v2_read("value", recursive="true"), has_v2_api),
    Case("v2-delete", V2_CHILDREN, v2_delete, has_v2_api),
    # etcd 3.5 fails this request with an internal error.
    Case("v2-renew-directory", Data("children of a directory with a TTL", 100, v2_fill_expiring), v2_renew,
         lambda release: is_older(release, "3.5")),
    Case("v2-watches", Data("watches", 50), v2_watches, has_v2_api),
]
