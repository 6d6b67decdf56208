"""The audit log: its lines for requests by every API, rotation, and a full or hung disk."""

import base64
import collections
import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import stat
import subprocess
import threading
import urllib.parse

import grpc
import pytest
from cluster_load import eventually
from damage import get
from harness import Member
from managed import ManagedCluster
from member_tools import martletctl, succeed
from semantics import Code, Server, Waiting, WatchStream, failure
from support.status import remedy
from support.unlinted import Disk, run
from websocket_client import WebSocket

pytestmark = pytest.mark.slow

VALUE = b"top-secret-value"
PASSWORD = "top-secret-password"
LOST = "martlet_audit_lost_lines_total"


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def records(path: pathlib.Path) -> list[dict]:
    """The complete lines. `splitlines` also splits at separators that other tools might."""
    return [json.loads(line) for line in path.read_bytes().rpartition(b"\n")[0].decode().splitlines()]


def audited(path: pathlib.Path, *flags: str) -> Server:
    return Server("martlet", [f"--audit-log={path}", "--bcrypt-cost=4", "--enable-v2", *flags])


def request(member: Member, method: str, target: str, body=None, headers=None) -> int:
    with contextlib.closing(http.client.HTTPConnection(member.endpoint, timeout=60)) as connection:
        connection.request(method, target, body, headers or {})
        response = connection.getresponse()
        response.read()
        return response.status


def v2(member: Member, method: str, path: str, login: str = "", **form: str) -> int:
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    if login:
        headers["Authorization"] = f"Basic {encoded(login.encode())}"
    return request(member, method, f"/v2{path}", urllib.parse.urlencode(form) or None, headers)


def stopped_lines(server: Server, path: pathlib.Path, *secrets: str) -> list[dict]:
    """A clean stop must write every line."""
    server.channel.close()
    assert server.stop() == 0
    text = path.read_text()
    for secret in (VALUE.decode(), encoded(VALUE), PASSWORD, *secrets):
        assert secret not in text
    lines = records(path)
    assert all(line["address"].startswith("127.0.0.1:") for line in lines), lines
    return lines


def assert_lines(lines: list[dict], expected: list[dict]) -> None:
    """Each line has the fields of one entry. Lines of different connections may change places."""
    rest = list(lines)
    for fields in expected:
        found = [line for line in rest if fields.items() <= line.items()]
        assert found, f"no line with {fields} in {rest}"
        rest.remove(found[0])
    assert not rest


def lock_stub(server: Server, token: str = ""):
    import v3lock_pb2
    import v3lock_pb2_grpc
    metadata = [("token", token)] if token else None
    return v3lock_pb2, Waiting(v3lock_pb2_grpc.LockStub(server.channel), metadata)


def test_each_request_has_one_line(stubs, tmp_path):
    path = tmp_path / "audit.log"
    with audited(path) as server:
        pb = server.pb
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
        first = server.put(b"/a/1", VALUE).header.revision
        server.put(b"/a/2", VALUE * 60_000)
        server.get(b"/a/1")
        server.maintenance.Status(pb.StatusRequest())
        server.maintenance.Alarm(pb.AlarmRequest())
        deletion = server.delete(b"/a/", b"/a0", prev_kv=True).header.revision
        server.kv.Txn(pb.TxnRequest(
            compare=[pb.Compare(key=b"/c", target=pb.Compare.VALUE, value=VALUE)],
            success=[server.op_put(b"/then", VALUE)], failure=[server.op_put(b"/else", VALUE)]))
        server.grant(600, id=0xabc)
        server.put(b"/leased", VALUE, lease=0xabc)
        list(server.lease.LeaseKeepAlive(iter([pb.LeaseKeepAliveRequest(ID=0xabc)])))
        messages, locks = lock_stub(server)
        key = locks.Lock(messages.LockRequest(name=b"/lock", lease=0xabc)).key
        locks.Unlock(messages.UnlockRequest(key=key))
        revocation = server.revoke(0xabc).header.revision
        server.compact(first)
        body = json.dumps({"key": encoded(b"/json"), "value": encoded(VALUE)})
        assert request(server, "POST", "/v3/kv/put", body) == 200
        socket = WebSocket(server.port, "/v3/kv/put?method=POST")
        socket.send(body.replace(encoded(b"/json"), encoded(b"/socket")))
        assert b"revision" in socket.receive()[1]
        socket.connection.close()
        # The first takes the general path, and the second is served on the event loop.
        assert [v2(server, "PUT", "/keys/d/k", value=VALUE.decode()) for _ in range(2)] == [201, 200]
        assert v2(server, "PUT", "/keys/d/k", value="x", prevValue="y") == 412
        assert v2(server, "GET", "/keys/d/k") == 200
        assert v2(server, "DELETE", "/keys/d?recursive=true") == 200
        v2_put = {"event": "write", "api": "v2", "method": "v2/keys/PUT", "key": "/d/k"}
        assert_lines(stopped_lines(server, path), [
            {"event": "write", "user": "", "api": "grpc", "method": "KV/Put", "key": "/a/1",
             "revision": first, "result": "OK"},
            {"key": "/a/2"},
            {"event": "delete", "key": "/a/", "range_end": "/a0", "deleted": 2, "revision": deletion},
            {"method": "KV/Txn", "succeeded": False,
             "ops": [{"op": "compare", "key": "/c"}, {"op": "put", "key": "/else"}]},
            {"method": "Lease/LeaseGrant", "lease": "abc", "ttl": 600},
            {"method": "KV/Put", "key": "/leased", "lease": "abc"},
            {"method": "Lock/Lock", "key": "/lock/", "range_end": "/lock0"},
            {"method": "Lock/Unlock", "key": key.decode()},
            {"method": "Lease/LeaseRevoke", "lease": "abc", "key": "/leased", "revision": revocation},
            {"event": "administrative", "method": "KV/Compact", "compact_revision": first},
            {"api": "json", "method": "KV/Put", "key": "/json"},
            {"api": "json", "method": "KV/Put", "key": "/socket"},
            {**v2_put, "result": "OK"}, {**v2_put, "result": "OK"},
            {**v2_put, "result": "FailedPrecondition"},
            {"event": "delete", "method": "v2/keys/DELETE", "key": "/d", "recursive": True},
        ])


@pytest.mark.parametrize("flags", [
    ["--audit-reads=/secret/,/other"], ["--audit-reads=/secret/*", "--audit-reads=/other"]])
def test_reads_under_a_prefix(stubs, tmp_path, flags):
    path = tmp_path / "audit.log"
    with audited(path, *flags) as server:
        pb = server.pb
        for key, end in [(b"/secret", b""), (b"/p", b"/secret/"), (b"/secret0", b"\0"),
                         (b"/secret/a", b""), (b"/p", b"/secret/\0"), (b"\0", b"\0")]:
            server.get(key, end)
        server.txn(server.op_get(b"/public"))
        server.txn(pb.RequestOp(request_txn=pb.TxnRequest(success=[server.op_get(b"/other1")])))
        with WatchStream(server) as stream:
            stream.create(b"/public")
            stream.cancel(stream.create(b"/secret/", b"/secret0").watch_id)
            assert stream.next().canceled
        assert v2(server, "PUT", "/keys/secret/k", value=VALUE.decode()) == 201
        for target in ("secret/k", "secret", "secret/k?wait=true&waitIndex=1"):
            assert v2(server, "GET", f"/keys/{target}") == 200
        assert v2(server, "GET", "/keys/secret/none") == v2(server, "GET", "/keys/secr") == 404
        assert_lines(stopped_lines(server, path), [
            {"event": "read", "key": "/secret/a"}, {"key": "/p", "range_end": "/secret/\0"},
            {"key": "\0"}, {"event": "read", "ops": [{"op": "get", "key": "/other1"}]},
            {"event": "watch", "method": "Watch/Watch", "key": "/secret/", "range_end": "/secret0"},
            {"method": "v2/keys/PUT"}, {"method": "v2/keys/GET", "key": "/secret/k"},
            {"method": "v2/keys/GET", "key": "/secret"},
            {"event": "watch", "method": "v2/keys/WATCH", "key": "/secret/k"},
            {"key": "/secret/none", "result": "NotFound"},
        ])


def test_previous_values_and_past_revisions(stubs, tmp_path):
    path = tmp_path / "audit.log"
    with audited(path, "--audit-reads=*") as server:
        pb = server.pb
        first = server.put(b"/k", VALUE, prev_kv=True).header.revision
        server.kv.Range(pb.RangeRequest(key=b"/k", revision=first))
        with WatchStream(server) as stream:
            stream.create(b"/w", start_revision=first, prev_kv=True)
        server.txn(pb.RequestOp(request_put=pb.PutRequest(key=b"/k", prev_kv=True)), server.op_put(b"/l"))
        server.delete(b"/k", prev_kv=True)
        assert_lines(stopped_lines(server, path), [
            {"method": "KV/Put", "prev_kv": True}, {"method": "KV/Range", "read_revision": first},
            {"event": "watch", "start_revision": first, "prev_kv": True},
            {"ops": [{"op": "put", "key": "/k", "prev_kv": True}, {"op": "put", "key": "/l"}]},
            {"method": "KV/DeleteRange", "prev_kv": True},
        ])


def test_streams_are_logged_when_they_start(stubs, tmp_path):
    import v3election_pb2
    import v3election_pb2_grpc
    path = tmp_path / "audit.log"
    with audited(path, "--audit-reads=/secret") as server:
        # The snapshot is too large for the client's buffers, so it cannot end unread.
        for number in range(16):
            server.put(b"/secret/%d" % number, os.urandom(1 << 20))
        elections = Waiting(v3election_pb2_grpc.ElectionStub(server.channel))
        streams = [elections.Observe(v3election_pb2.LeaderRequest(name=name), timeout=300)
                   for name in (b"/secret", b"/secret-vacant")]
        streams.append(server.maintenance.Snapshot(server.pb.SnapshotRequest(), timeout=300))
        eventually("the lines", lambda: len(records(path)) == 19)
        for stream in streams:
            stream.cancel()
        # A stream that the stop ends gets a second line.
        ended = r'^grpc_server_handled_total\{.*grpc_method="(?:Observe|Snapshot)".* (\d+)$'
        eventually("the ends", lambda: sum(map(int, re.findall(ended, get(server, "/metrics")[1], re.MULTILINE))) == 3)
        assert_lines(stopped_lines(server, path)[16:], [
            {"method": "Election/Observe", "key": "/secret/", "result": "OK"},
            {"method": "Election/Observe", "key": "/secret-vacant/", "result": "OK"},
            {"method": "Maintenance/Snapshot", "result": "OK"},
        ])


def test_a_contended_lock_has_the_revision_of_its_key(stubs, tmp_path):
    path = tmp_path / "audit.log"
    with audited(path) as server:
        messages, locks = lock_stub(server)
        for lease in (1, 2):
            server.grant(600, id=lease)
        held = locks.Lock(messages.LockRequest(name=b"/lock", lease=1))
        waiting = locks.stub.Lock.future(messages.LockRequest(name=b"/lock", lease=2), timeout=120)
        queued = eventually("the contender", lambda: server.get(b"/lock/2").kvs)[0].create_revision
        locks.Unlock(messages.UnlockRequest(key=held.key))
        assert waiting.result().header.revision > queued
        lines = [line for line in stopped_lines(server, path) if line["method"] == "Lock/Lock"]
    assert [line["revision"] for line in lines] == [held.header.revision, queued]


def enable_authentication(server: Server) -> None:
    import auth_pb2
    pb, auth = server.pb, server.auth
    for name in ("root", "ann"):
        auth.UserAdd(pb.AuthUserAddRequest(name=name, password=PASSWORD))
        auth.RoleAdd(pb.AuthRoleAddRequest(name=name))
        auth.UserGrantRole(pb.AuthUserGrantRoleRequest(user=name, role=name))
    permission = auth_pb2.Permission(permType=2, key=b"/ann/", range_end=b"/ann0")
    auth.RoleGrantPermission(pb.AuthRoleGrantPermissionRequest(name="ann", perm=permission))
    auth.AuthEnable(pb.AuthEnableRequest())


def test_users_and_denials(stubs, tmp_path):
    path = tmp_path / "audit.log"
    with audited(path) as server:
        pb = server.pb
        enable_authentication(server)
        token = server.auth.Authenticate(pb.AuthenticateRequest(name="ann", password=PASSWORD)).token
        failure(server.auth.Authenticate, pb.AuthenticateRequest(name="eve", password=PASSWORD))
        ann = server.with_token(token)
        ann.put(b"/ann/k", VALUE)
        failure(ann.get, b"/root/k")
        failure(ann.auth.UserDelete, pb.AuthUserDeleteRequest(name="root"))
        with WatchStream(ann) as stream:
            assert stream.create(b"/root/w").canceled
        failure(server.get, b"/anonymous")
        failure(server.with_token("abcdefghijklmnop.1").get, b"/forged")
        messages, locks = lock_stub(server, token)
        failure(locks.Unlock, messages.UnlockRequest(key=b"/root/lock"))
        body = json.dumps({"key": encoded(b"/ann/json")})
        assert request(server, "POST", "/v3/kv/put", body, {"Authorization": token}) == 200
        assert v2(server, "PUT", "/keys/k", f"root:{PASSWORD}", value="v") == 201
        assert v2(server, "GET", "/keys/k", f"ann:{PASSWORD}") == 401
        assert v2(server, "GET", "/keys/k", f"root:not-{PASSWORD}") == 401
        assert v2(server, "PUT", "/keys/form", f"root:{PASSWORD}", ttl="abc") == 400
        body = json.dumps({"user": "bob", "password": PASSWORD, "roles": ["ann"]})
        root = {"Authorization": f"Basic {encoded(f'root:{PASSWORD}'.encode())}"}
        assert request(server, "PUT", "/v2/auth/users/bob", body, root) == 200
        denied = {"event": "denied", "user": "ann", "result": "PermissionDenied"}
        assert_lines(stopped_lines(server, path, token, "abcdefghijklmnop"), [
            *({"event": "administrative", **fields} for name in ("root", "ann") for fields in (
                {"method": "Auth/UserAdd", "target_user": name},
                {"method": "Auth/RoleAdd", "role": name},
                {"method": "Auth/UserGrantRole", "target_user": name, "role": name})),
            {"role": "ann", "permission": "READWRITE", "key": "/ann/", "range_end": "/ann0"},
            {"method": "Auth/AuthEnable"},
            {"event": "login", "user": "ann", "result": "OK"},
            {"event": "denied", "method": "Auth/Authenticate", "user": "", "claimed_user": "eve"},
            {"event": "write", "user": "ann", "key": "/ann/k"},
            {**denied, "key": "/root/k"}, {**denied, "target_user": "root"},
            {**denied, "method": "Watch/Watch", "key": "/root/w"},
            {"event": "denied", "user": "", "key": "/anonymous"},
            {"event": "denied", "user": "", "key": "/forged", "result": "Unauthenticated"},
            {"event": "denied", "user": "ann", "method": "Lock/Unlock"},
            {"event": "write", "user": "ann", "api": "json"},
            {"event": "write", "user": "root", "api": "v2", "key": "/k"},
            {**denied, "api": "v2", "key": "/k"},
            {"event": "denied", "user": "", "claimed_user": "root", "api": "v2"},
            {"user": "root", "api": "v2", "key": "/form", "result": "InvalidArgument"},
            {"user": "root", "method": "v2/auth/users/PUT", "target_user": "bob", "grant": "ann"},
        ])


def test_history_causes_no_denials(stubs, tmp_path):
    path = tmp_path / "audit.log"
    with audited(path) as server:
        for key in (b"/a/1", b"/a/1", b"/other"):
            server.put(key)
        enable_authentication(server)
        for words in (["/a/1"], ["--prefix", "/a/"]):
            martletctl(server, f"--user=root:{PASSWORD}", "--command-timeout=60s", "history", *words)
        assert not [line for line in stopped_lines(server, path) if line["event"] == "denied"]


def test_a_login_is_accounted_to_its_user(stubs):
    import load_pb2
    import load_pb2_grpc
    with Server("martlet", ["--bcrypt-cost=4", "--warning-unary-request-duration=1ns"]) as server:
        enable_authentication(server)
        login = server.pb.AuthenticateRequest
        token = server.auth.Authenticate(login(name="root", password=PASSWORD)).token
        failure(server.auth.Authenticate, login(name="ann", password="wrong"))
        load = Waiting(load_pb2_grpc.LoadStub(server.channel), [("token", token)])
        logins = [call for call in load.Slow(load_pb2.SlowRequest()).calls if call.method == "Auth/Authenticate"]
    assert {call.result: call.user for call in logins} == {"OK": b"root", "InvalidArgument": b""}
    for call in logins:
        assert {phase.name for phase in call.phases} - {"receive"} == {"authenticate"}


def test_every_denial_is_logged_briefly_or_counted(stubs, tmp_path):
    path = tmp_path / "audit.log"
    with audited(path) as server:
        enable_authentication(server)
        read = server.pb.RangeRequest(key=b"k" * 300)
        for _ in range(15):
            calls = [server.kv.stub.Range.future(read, timeout=60) for _ in range(100)]
            assert all(call.code() == Code.INVALID_ARGUMENT for call in calls)
        server.channel.close()
        assert server.stop() == 0
    lines = records(path)
    denials = [line for line in lines if line["event"] == "denied"]
    assert len(denials) + sum(line.get("denied", 0) for line in lines) == 1500
    assert all(line["truncated"] and line["key"] == "k" * 256 for line in denials)


def test_limits(stubs, tmp_path):
    path = tmp_path / "audit.log"
    with audited(path) as server:
        succeed(server, "limit", "set", "--prefix=/a/", "--keys=1")
        server.put(b"/a/1")
        failure(server.put, b"/a/2")
        lines = stopped_lines(server, path)
    assert_lines(lines[-3:], [
        {"method": "Limits/SetLimit", "subject": "PREFIX", "name": "/a/", "limit_keys": 1},
        {"event": "write", "key": "/a/1"},
        {"event": "denied", "key": "/a/2", "result": "ResourceExhausted"},
    ])


def test_keys_cannot_forge_lines(stubs, tmp_path):
    path = tmp_path / "audit.log"
    keys = [b'"}\n{"user":"root', "\u2028\x85\r\x1b[2J\\é".encode(), bytes(range(256)), b"\xed\xa0\x80"]
    with audited(path) as server:
        for key in keys:
            server.put(key)
        lines = stopped_lines(server, path)
    assert [line["key"].encode() if "key" in line else base64.b64decode(line["key_base64"])
            for line in lines] == keys


def put_long_keys(server: Server, count: int, size: int) -> None:
    for number in range(count):
        server.put(b"%d-" % number + b"k" * size)


def test_rotation(stubs, tmp_path):
    path = tmp_path / "audit.log"
    with audited(path, "--audit-log-max-size=1", "--audit-log-max-backups=2") as server:
        # Three lines fit into a file. Each is awaited, because rotations need different times.
        for number in range(10):
            server.put(b"%d-" % number + b"k" * 300_000)
            eventually("the line", lambda n=number: b'"%d-k' % n in path.read_bytes())
        backups = sorted(tmp_path.glob("audit-*.log"))
        numbers = [[line["key"][0] for line in records(file)] for file in [*backups, path]]
        assert numbers == [list("345"), list("678"), ["9"]]
        path.rename(tmp_path / "moved")
        server.put(b"after")
        assert [line["key"] for line in stopped_lines(server, path)] == ["after"]
        assert {stat.S_IMODE(file.stat().st_mode) for file in tmp_path.iterdir()} == {0o600}


def reported(server: Server) -> tuple[int, str]:
    import report_pb2
    import report_pb2_grpc
    reports = Waiting(report_pb2_grpc.ReportsStub(server.channel))
    own = reports.ClusterReport(report_pb2.ClusterReportRequest()).members[0].report
    return own.audit_lost_lines, own.audit_failure


def test_a_full_disk_loses_lines_and_says_so(stubs, tmp_path):
    path = tmp_path / "audit.log"
    path.symlink_to("/dev/full")
    with audited(path) as server:
        put_long_keys(server, 5, 1)
        eventually("the loss", lambda: reported(server) == (5, "No space left on device"))
        assert server.metric(LOST) == 5
        eventually("the log line", lambda: "cannot write the audit log" in server.whole_log())
        remedy(server, "cannot write its audit log", {"repair it": lambda _: path.unlink()})
        eventually("the recovery", lambda: reported(server) == (5, ""))
        server.put(b"after")
        assert server.stop() == 0
    assert_lines(records(path), [{"event": "lost", "lines": 5}, {"key": "after"}])


@pytest.mark.root
def test_a_nearly_full_disk_stays_reported(stubs):
    """The file's last page has space for a marker, but not for a request's line."""
    with contextlib.closing(Disk("tmpfs")) as disk:
        run("mount", "-o", "remount,size=256k", disk.path)
        path, filler = pathlib.Path(disk.path, "audit.log"), pathlib.Path(disk.path, "filler")
        path.write_text('{"key":"before"}\n')
        with contextlib.suppress(OSError):
            filler.write_bytes(bytes(256 << 10))
        with audited(path) as server:
            for count in (1, 2, 3):
                put_long_keys(server, 1, 70_000)
                eventually("the loss", lambda n=count: reported(server) == (n, "No space left on device"))
            remedy(server, "cannot write its audit log", {"Free space": lambda _: filler.unlink()})
            eventually("the recovery", lambda: reported(server) == (3, ""))
        assert_lines(records(path), [{"key": "before"}, {"event": "lost", "lines": 3}])


def test_a_removed_directory_or_file_is_reported(stubs, tmp_path):
    path = tmp_path / "logs/audit.log"
    path.parent.mkdir()
    with audited(path) as server:
        shutil.rmtree(path.parent)
        put_long_keys(server, 2, 1)
        eventually("the loss", lambda: reported(server)[0] == 2)
        assert "removed" in reported(server)[1] and server.metric(LOST) == 2
        remedy(server, "cannot write its audit log", {"repair it": lambda _: path.parent.mkdir()})
        eventually("the recovery", lambda: reported(server) == (2, ""))
        assert_lines(records(path), [{"event": "lost", "lines": 2}])
        path.unlink()
        server.put(b"after")
        assert [line["key"] for line in stopped_lines(server, path)] == ["after"]
        assert server.whole_log().count("the audit log was removed") == 2


def test_a_partial_last_line_is_ended(stubs, tmp_path):
    path = tmp_path / "audit.log"
    path.write_text('{"time":"torn')
    with audited(path) as server:
        server.put(b"after")
        assert server.stop() == 0
    torn, line = path.read_text().splitlines()
    assert torn == '{"time":"torn' and json.loads(line)["key"] == "after"


def test_init_saves_absolute_paths_and_all_prefixes(tmp_path):
    flags = ["--audit-log=audit.log", "--log-outputs=stderr,member.log", "--audit-reads=/a", "--audit-reads=/b"]
    with ManagedCluster(0) as cluster:
        member = cluster.member("a", flags=flags)
        member.prefix = ["env", f"--chdir={tmp_path}"]
        saved = set((member.start().data / "settings").read_text().splitlines())
    assert saved >= {f"--audit-log={tmp_path}/audit.log", f"--log-outputs=stderr,{tmp_path}/member.log",
                     "--audit-reads=/a,/b"}


def is_executed(server: Server, key: bytes) -> bool:
    """Sends a put that is audited, but stores nothing."""
    with pytest.raises(grpc.RpcError) as caught:
        server.put(key, lease=1)
    assert caught.value.code() in (Code.NOT_FOUND, Code.RESOURCE_EXHAUSTED)
    return caught.value.code() == Code.NOT_FOUND


def test_load_loses_no_line(stubs, tmp_path):
    """The pipe is read steadily, but more slowly than the lines arrive."""
    path, copy = tmp_path / "audit.log", tmp_path / "copy"
    os.mkfifo(path)
    is_done = threading.Event()

    def read_slowly() -> None:
        with copy.open("wb") as output:
            while chunk := pipe.read(1 << 16):
                output.write(chunk)
                is_done.wait(0.1)
    with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as pipe, audited(path) as server:
        os.set_blocking(pipe.fileno(), True)
        reader = threading.Thread(target=read_slowly, daemon=True)
        reader.start()
        # Each byte takes six in the log, so some lines exceed the free part of the buffer.
        results = [is_executed(server, b"\1" * size) for size in [200_000, 1_400_000] * 10]
        is_done.set()
        assert reported(server)[0] == 0 and not all(results)
        eventually("a request", lambda: is_executed(server, b"key"))
        server.channel.close()
        assert server.stop() == 0
        reader.join(60)
    assert collections.Counter(line["event"] for line in records(copy))["write"] == sum(results) + 1


def test_a_hung_disk_delays_no_request(stubs, tmp_path):
    """A pipe that is not read blocks the writer."""
    path = tmp_path / "audit.log"
    os.mkfifo(path)
    with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as pipe, audited(path) as server:
        os.set_blocking(pipe.fileno(), True)
        count = 0
        while not reported(server)[0]:
            assert count < 20_000, "the buffer has no bound"
            # Each byte takes six in the log. Requests are rejected until the write counts as hung.
            for _ in range(200):
                count += is_executed(server, b"\1" * (200_000 if count < 40 else 300))
        lost, reason = reported(server)
        assert "too slow" in reason
        server.channel.close()
        readers = []

        def read_pipe(_) -> None:
            readers.append(subprocess.Popen(["cat"], stdin=pipe, stdout=(tmp_path / "copy").open("wb")))
        remedy(server, "cannot write its audit log", {"repair it": read_pipe})
        eventually("the marker", lambda: b'"event":"lost"' in (tmp_path / "copy").read_bytes())
        assert server.stop() == 0
        assert readers[0].wait(60) == 0
    lines = records(tmp_path / "copy")
    assert collections.Counter(line["event"] for line in lines)["write"] == count - lost
    assert sum(line.get("lines", 0) for line in lines) == lost


@pytest.mark.parametrize("flags, message", [
    ("--audit-reads=/a", "--audit-reads requires --audit-log"),
    ("--audit-log=missing/audit.log", "--audit-log: cannot open missing/audit.log"),
    ("--audit-log-max-size=-1", "--audit-log-max-size"),
    ("--audit-log={}/audit.log --audit-reads=/a/*/b", "* can only be at the end"),
    ("--audit-log=stdout", "--audit-log must name a file"),
    ("--audit-log={}/fifo", "the FIFO has no reader"),
])
def test_bad_flags(tmp_path, flags, message):
    os.mkfifo(tmp_path / "fifo")
    with contextlib.closing(Member("martlet", [flag.format(tmp_path) for flag in flags.split()])) as member:
        assert member.start(wait=False).process.wait(60) != 0
        assert message in member.log()
