"""Clients of plain HTTP: those that give up waiting, v2 watchers after a compaction, and monitoring templates."""

import base64
import contextlib
import fnmatch
import http.client
import json
import re
import shutil
import socket

import backups
import pytest
from cluster_load import eventually
from harness import ROOT, START_SECONDS, Member, etcdctl
from websocket_client import CLOSE, WebSocket

pytestmark = pytest.mark.slow


def request(member, method, path, body=None):
    connection = http.client.HTTPConnection(member.endpoint, timeout=START_SECONDS)
    try:
        connection.request(method, path, body, {"content-type": "application/x-www-form-urlencoded"})
        return connection.getresponse().read().decode()
    finally:
        connection.close()


def v2(member, method, path, body=None):
    return json.loads(request(member, method, f"/v2/keys{path}", body))


def v3(member, path, **fields):
    return json.loads(request(member, "POST", f"/v3/{path}", json.dumps(fields)))


@pytest.mark.parametrize("path", ["lock/lock", "election/campaign"])
def test_a_waiter_that_has_closed_its_connection_is_not_granted_the_lock(path):
    name = base64.b64encode(b"name").decode()
    with Member("martlet") as member:
        holder, waiter = (v3(member, "lease/grant", TTL=600)["ID"] for _ in range(2))
        v3(member, path, name=name, lease=holder)

        def queue():
            return etcdctl(member, "get", "name/", "--prefix", "--keys-only").stdout.split()

        body = json.dumps({"name": name, "lease": waiter})
        with socket.create_connection(("127.0.0.1", member.port), START_SECONDS) as connection:
            connection.sendall(f"POST /v3/{path} HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            eventually("the waiter", lambda: len(queue()) == 2)
            # The server cannot tell this from a close, and the test can still see what it sends.
            connection.shutdown(socket.SHUT_WR)
            eventually("the server's read of the end", lambda: not unacknowledged_end(connection))
            v3(member, "lease/revoke", ID=holder)
            assert connection.recv(1000) == b""
        eventually("an empty queue", lambda: not queue())


def unacknowledged_end(connection):
    """Whether the socket is in the state FIN-WAIT-1."""
    return connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] == 4


def compact_after_other_writes(member):
    for _ in range(3):
        revision = v3(member, "kv/put", key="eA==")["header"]["revision"]
    v3(member, "kv/deleterange", key="eA==")
    etcdctl(member, "compact", "--physical", revision)


@pytest.mark.parametrize("watched", ["/dir/a?", "/dir?recursive=true&", "/?recursive=true&"])
def test_a_v2_watcher_that_is_up_to_date_survives_a_compaction(watched):
    with Member("martlet", ["--enable-v2"]) as member:
        index = v2(member, "PUT", "/dir/a", "value=1")["node"]["modifiedIndex"]
        compact_after_other_writes(member)
        target = f"{watched}wait=true&waitIndex={index + 1}"
        waiting = http.client.HTTPConnection(member.endpoint, timeout=START_SECONDS)
        waiting.request("GET", f"/v2/keys{target}")
        response = waiting.getresponse()
        assert response.status == 200
        node = v2(member, "PUT", "/dir/a", "value=2")["node"]
        assert json.load(response)["node"] == node
        waiting.close()
        # The change is also found when it precedes the request.
        assert v2(member, "GET", target)["node"] == node


def test_a_v2_watcher_whose_last_change_a_restore_has_discarded_is_told(tmp_path):
    with Member("martlet", ["--enable-v2", f"--backup-url=file://{tmp_path}"]) as member:
        v2(member, "PUT", "/key", "value=old")
        restored = backups.wait_for_backup(member, tmp_path)
        lost = v2(member, "PUT", "/key", "value=lost")["node"]["modifiedIndex"]
        member.stop()
        shutil.rmtree(f"{member.directory}/data")
        backups.restore(member, f"file://{tmp_path}", f"--rev={restored}")
        member.start()
        assert v2(member, "GET", f"/key?wait=true&waitIndex={lost + 1}")["errorCode"] == 401


def test_a_closed_websocket_completes_its_put_and_leaves_a_lock_queue():
    def send_and_close(path, before_close=lambda: None, **fields):
        with WebSocket(member.port, f"/v3/{path}") as web:
            web.send(json.dumps(fields))
            before_close()
            # The server may have responded and closed already.
            with contextlib.suppress(OSError):
                web.send(b"", CLOSE)
                web.receive()

    def wait_for_keys(count):
        eventually(f"{count} keys", lambda: v3(member, "kv/range", key="AA==", range_end="AA==").get("count") == count)

    with Member("martlet") as member:
        for number in range(30):
            send_and_close("kv/put", key=base64.b64encode(b"%d" % number).decode())
        wait_for_keys("30")
        holder, waiter = (v3(member, "lease/grant", TTL=600)["ID"] for _ in range(2))
        v3(member, "lock/lock", name="bA==", lease=holder)
        send_and_close("lock/lock", lambda: wait_for_keys("32"), name="bA==", lease=waiter)
        wait_for_keys("31")


@pytest.mark.parametrize("change", ["put", "delete", "expiry", "expiry before a restart", "expiry and a new put"])
def test_a_v2_watcher_that_has_missed_a_compacted_change_is_told(change):
    with Member("martlet", ["--enable-v2"]) as member:
        index = v2(member, "PUT", "/dir/a", "value=1&ttl=600")["node"]["modifiedIndex"]
        if change in ("put", "delete"):
            v2(member, change.upper(), "/dir/a", "value=2")
        else:
            # An expiry leaves nothing in the store.
            v3(member, "lease/revoke", ID=v3(member, "lease/leases")["leases"][0]["ID"])
        compact_after_other_writes(member)
        if change == "expiry before a restart":
            member.stop()
            member.start()
        if change == "expiry and a new put":
            v2(member, "PUT", "/dir/a", "value=3")
        for watched in ("/dir/a?", "/dir?recursive=true&"):
            assert v2(member, "GET", f"{watched}wait=true&waitIndex={index + 1}")["errorCode"] == 401


def metrics_after_both_apis(kind):
    with Member(kind, ["--enable-v2"], release="3.5") as member:
        etcdctl(member, "put", "k", "v")
        for method, path in [("PUT", "/a"), ("GET", "/a"), ("GET", "/missing"), ("GET", "/?recursive=true"),
                             ("GET", "/a?quorum=true"), ("PUT", "/a?prevValue=other"), ("POST", "/queue"),
                             ("GET", "/a?wait=true&waitIndex=1"), ("DELETE", "/a")]:
            v2(member, method, path, "value=1" if method in ("PUT", "POST") else None)
        text = request(member, "GET", "/metrics")
    samples = dict(line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#"))
    return dict(re.findall(r"^# TYPE (\S+) (\S+)", text, re.MULTILINE)), samples


@pytest.mark.etcd
def test_metrics_under_both_apis_as_etcd():
    (their_types, theirs), (our_types, ours) = metrics_after_both_apis("etcd"), metrics_after_both_apis("martlet")
    rows = re.findall(r"^\| (.*?) \| absent", (ROOT / "Sources/Guides/differences.md").read_text(), re.MULTILINE)
    absent = re.findall(r"`(.*?)`", " ".join(rows))
    for name, kind in their_types.items():
        assert our_types.get(name) == kind or any(fnmatch.fnmatch(name, pattern) for pattern in absent), name
    series = [name for name in theirs if name.startswith(("etcd_http_", "etcd_debugging_store_"))]
    assert series and not set(series) - ours.keys()
    counted = re.compile(r'_http_\w*(total|count)|watch_requests|action="(delete|compareAndSwap)"')
    for name in filter(counted.search, series):
        assert float(ours[name]) == float(theirs[name]), name
