"""Limits of prefixes and users: through all APIs, on every member, and after restarts and restores."""

import base64
import json
import pathlib
import queue
import subprocess
import threading
import time
import urllib.error
import urllib.request

import backups
import grpc
import pytest
from cluster_load import API, eventually
from damage import get
from harness import STEADY, Cluster, Member, etcd_program, etcdctl
from member_tools import fail, martletctl, succeed, tool
from sidecars import proxy
from support.sessions import Session, http, refusal
from support.status import Operator, Step

pytestmark = pytest.mark.slow

ROOT = ("--user=root:root", "--dial-timeout=30s", "--command-timeout=30s")
EXCEEDED = "etcdserver: limit exceeded: "


def limits(member, *flags: str) -> dict[str, dict]:
    listed = json.loads(succeed(member, *flags, "limit", "list", "-w", "json").stdout)
    return {row.get("prefix", row.get("user")): row for row in listed}


def rejected(call) -> str:
    """The limit's description."""
    error = refusal(call)
    assert error.code() == grpc.StatusCode.RESOURCE_EXHAUSTED, error
    return error.details().removeprefix(EXCEEDED)


def http_rejection(call) -> str:
    with pytest.raises(urllib.error.HTTPError) as raised:
        call()
    assert raised.value.code == 429
    return raised.value.read().decode()


def grant(session: Session, seconds: int = 600) -> int:
    leases = session.stubs.LeaseStub(session.channel)
    return session.call(leases.LeaseGrant, session.pb.LeaseGrantRequest(TTL=seconds)).ID


def basic(user: str) -> str:
    return "Basic " + base64.b64encode(f"{user}:{user}".encode()).decode()


class Watches:
    """One watch stream."""

    def __init__(self, session: Session):
        self.pb = session.pb
        self.requests: queue.Queue = queue.Queue()
        self.responses = session.stubs.WatchStub(session.channel).Watch(
            iter(self.requests.get, None), metadata=session.metadata, timeout=120)

    def create(self):
        self.requests.put(self.pb.WatchRequest(create_request={"key": b"watched"}))
        return next(self.responses)

    def cancel(self, watch_id: int) -> None:
        self.requests.put(self.pb.WatchRequest(cancel_request={"watch_id": watch_id}))
        assert next(self.responses).canceled

    def close(self) -> None:
        self.responses.cancel()
        self.requests.put(None)


@pytest.fixture(scope="module")
def cluster(stubs):
    """Three members with authentication. Each user may use all keys."""
    with Cluster("martlet", flags=["--enable-v2", "--bcrypt-cost=4", STEADY]) as cluster:
        commands = ["user add root:root", "user grant-role root root", "role add all",
                    "role grant-permission all --from-key readwrite \x01"]
        for user in ("tenant", "hasty", "watcher", "slow"):
            commands += [f"user add {user}:{user}", f"user grant-role {user} all"]
        for command in (*commands, "auth enable"):
            succeed(cluster.members[0], *command.split())
        for member in cluster.members:
            eventually("authentication", lambda m=member: Session(m, "root").get("any"))
        yield cluster


def set_limit(cluster: Cluster, *words: str) -> str:
    """Returns when all members have applied it."""
    output = succeed(cluster.members[0], *ROOT, "limit", *words).stdout
    for member in cluster.members:
        limits(member, *ROOT)
    return output


@pytest.mark.exhaustive
def test_every_member_and_api_enforces_a_prefix(cluster):
    import v3lock_pb2
    import v3lock_pb2_grpc
    first, second, third = cluster.members
    tenant = Session(second, "tenant")
    lease = grant(tenant)
    tenant.put("t/1", lease)
    assert set_limit(cluster, "set", "--prefix=t/", "--keys=2") == "Limit of prefix t/: keys 2\n"
    assert set_limit(cluster, "set", "--prefix=t/", "--bytes=1KiB") == "Limit of prefix t/: bytes 1.0 KiB, keys 2\n"
    tenant.put("t/2")
    for member in cluster.members:
        assert rejected(lambda m=member: Session(m, "root").put("t/3")) == "prefix:t/ allows 2 keys"
    done = martletctl(third, *ROOT, "put", "t/2", "x" * 1020, check=False)
    assert (done.returncode, done.stderr) == (1, f"Error: {EXCEEDED}prefix:t/ allows 1024 bytes\n")
    body = json.dumps({"key": base64.b64encode(b"t/3").decode()}).encode()
    assert "prefix:t/" in http_rejection(lambda: http(second, "POST", "/v3/kv/put", body, tenant.metadata[0][1]))
    lock = v3lock_pb2_grpc.LockStub(tenant.channel).Lock
    assert "prefix:t/" in rejected(lambda: tenant.call(lock, v3lock_pb2.LockRequest(name=b"t/lock", lease=lease)))

    # Each rejection counts once, although all members have applied it, and no client has retried.
    expected = {"prefix": "t/", "max": {"bytes": 1024, "keys": 2}, "used": {"bytes": 8, "keys": 2}, "rejections": 6,
                "history_bytes": 0}
    eventually("the list", lambda: limits(first, *ROOT)["t/"] == expected)
    assert 'martlet_limit_rejections_total{limit="prefix:(hidden)",resource="bytes"} 1\n' in get(third, "/metrics")[1]
    eventually("the problem", lambda: "prefix:t/ uses 100 % of its limit of keys" in martletctl(
        first, "--user=tenant:tenant", "status", check=False).stdout)
    assert succeed(first, *ROOT, "alarm", "list").stdout == ""

    tenant.call(tenant.stubs.LeaseStub(tenant.channel).LeaseRevoke, tenant.pb.LeaseRevokeRequest(ID=lease))
    tenant.put("t/3")
    operator = Operator(first, *ROOT)
    for step in operator.wait_for_code("limit-nearly-reached")["steps"]:
        Step(operator, **step).run()
    assert limits(first, *ROOT)["t/"]["max"]["keys"] == 4
    assert set_limit(cluster, "remove", "--prefix=t/") == "Limit of prefix t/ removed\n"
    for number in range(4, 8):
        tenant.put(f"t/{number}")


def test_v2_writes_are_limited_and_v2_deletes_pass(cluster):
    def v2(method: str, key: str) -> dict:
        return http(cluster.members[1], method, f"/v2/keys/{key}?value=v", b"", basic("root"))
    eventually("the v2 API", lambda: v2("PUT", "a"))
    set_limit(cluster, "set", "--prefix=_etcd/v2", "--bytes=1")
    assert "prefix:_etcd/v2 allows 1 byte" in http_rejection(lambda: v2("PUT", "b"))
    # The marker of the delete is larger than the key that it removes.
    assert v2("DELETE", "a")["action"] == "delete"
    set_limit(cluster, "remove", "--prefix=_etcd/v2")


def first_rejection(call) -> Exception:
    """Repeats the call until it fails, which a busy machine can delay."""
    def attempt():
        try:
            call()
        except (grpc.RpcError, urllib.error.HTTPError) as error:
            return [error]
        return None
    return eventually("a rejection", attempt, pause=0)[0]


def test_a_rate_spares_deletes_renewals_and_other_users(cluster):
    member = cluster.members[1]
    sessions = [Session(member, "hasty") for _ in range(4)]
    hasty, other = sessions[0], Session(member, "tenant")
    lease = grant(hasty)
    set_limit(cluster, "set", "--user", "hasty", "--rate=1")
    start, admitted = time.monotonic(), 0
    for session in sessions * 3:
        try:
            session.get("key")
            admitted += 1
        except grpc.RpcError as error:
            assert error.details() == f"{EXCEEDED}user:hasty allows 1 request per second"
    assert 1 <= admitted <= 2 + time.monotonic() - start
    assert first_rejection(lambda: hasty.put("key")).code() == grpc.StatusCode.RESOURCE_EXHAUSTED
    body = json.dumps({"key": "YQ=="}).encode()
    assert first_rejection(lambda: http(member, "POST", "/v3/kv/range", body, hasty.metadata[0][1])).code == 429
    error = first_rejection(lambda: http(member, "PUT", "/v2/keys/hasty?value=v", b"", basic("hasty")))
    assert error.code == 429
    answer = json.load(error)
    assert answer["message"] == "Limit exceeded" and "user:hasty" in answer["cause"]

    leases = hasty.stubs.LeaseStub(hasty.channel)
    renewals = hasty.call(leases.LeaseKeepAlive, iter([hasty.pb.LeaseKeepAliveRequest(ID=lease)] * 10))
    assert [response.TTL for response in renewals] == [600] * 10
    for _ in range(10):
        hasty.call(hasty.kv.DeleteRange, hasty.pb.DeleteRangeRequest(key=b"key"))
        other.get("key")
    hasty.call(leases.LeaseRevoke, hasty.pb.LeaseRevokeRequest(ID=lease))
    eventually("the peer's rejections", lambda: limits(cluster.members[0], *ROOT)["hasty"]["rejections"] >= 3)

    # These rejections are delayed.
    flood = [hasty.kv.Range.future(hasty.pb.RangeRequest(key=b"key"), metadata=hasty.metadata, timeout=60)
             for _ in range(100)]
    assert {call.code() for call in flood} - {grpc.StatusCode.OK} == {grpc.StatusCode.RESOURCE_EXHAUSTED}
    set_limit(cluster, "set", "--user=hasty", "--rate=0")
    for _ in range(10):
        hasty.get("key")


@pytest.fixture
def slow(cluster):
    """A session of a user who may send one request per second."""
    set_limit(cluster, "set", "--for-user=slow", "--rate=1")
    yield Session(cluster.members[0], "slow")
    set_limit(cluster, "remove", "--for-user=slow")


def test_a_delete_does_not_exempt_other_reads_from_the_rate(slow):
    def delete_or_get(*reads: dict):
        return slow.call(slow.kv.Txn, slow.pb.TxnRequest(
            compare=[{"key": b"gone", "target": "MOD", "mod_revision": 1}],
            success=[{"request_delete_range": {"key": b"gone"}}], failure=[{"request_range": read} for read in reads]))
    own = {"key": b"gone"}
    for reads in ([{"key": b"other"}], [{**own, "range_end": b"z"}], [own, {"key": b"other"}]):
        assert first_rejection(lambda r=reads: delete_or_get(*r)).code() == grpc.StatusCode.RESOURCE_EXHAUSTED
    for _ in range(5):
        delete_or_get()
        delete_or_get(own)


def test_a_rate_admits_the_watches_of_a_reconnect(slow):
    watches = Watches(slow)
    try:
        assert [watches.create().cancel_reason for _ in range(50)] == [""] * 50
    finally:
        watches.close()


@pytest.mark.usefixtures("slow")
def test_a_lock_waits_for_the_rate(cluster):
    # The lease takes the only token, so the requests that follow it are rejected.
    martletctl(cluster.members[0], "--user=slow:slow", *ROOT[1:], "lock", "--ttl=60", "slow-lock", "true")


def test_undo_deletes_first_and_import_waits_for_the_rate(cluster, tmp_path):
    member = cluster.members[0]
    root = Session(member, "root")

    def fill(name: str) -> int:
        puts = [{"request_put": {"key": f"u/{name}{number}".encode()}} for number in range(100)]
        return root.call(root.kv.Txn, root.pb.TxnRequest(success=puts)).header.revision
    revision = fill("a")
    succeed(member, *ROOT, "del", "--prefix", "u/")
    fill("b")
    set_limit(cluster, "set", "--prefix=u/", "--keys=100")
    succeed(member, *ROOT, "undo", "u/", f"--rev={revision}", "-y")
    assert (root.get("u/a", "u/b").count, root.get("u/b", "u/c").count) == (100, 0)
    set_limit(cluster, "remove", "--prefix=u/")

    succeed(member, *ROOT, "export", "u/", "--output", str(tmp_path / "keys.json"))
    succeed(member, *ROOT, "del", "--prefix", "u/")
    set_limit(cluster, "set", "--for-user=slow", "--rate=1")
    martletctl(member, "--user=slow:slow", *ROOT[1:], "import", str(tmp_path / "keys.json"))
    assert root.get("u/a", "u/b").count == 100
    set_limit(cluster, "remove", "--for-user=slow")


def test_watches_are_counted_across_connections(cluster):
    member = cluster.members[2]
    old, new = Watches(Session(member, "watcher")), Watches(Session(member, "watcher"))
    try:
        assert not old.create().canceled
        set_limit(cluster, "set", "--for-user=watcher", "--watches=2")
        second = new.create()
        assert not second.canceled
        assert new.create().cancel_reason.endswith(f"ResourceExhausted desc = {EXCEEDED}user:watcher allows 2 watches")
        done = martletctl(member, "--user=watcher:watcher", "--dial-timeout=30s", "watch", "key", check=False)
        assert done.returncode != 0 and "user:watcher allows 2 watches" in done.stdout + done.stderr
        assert "2 watches" in http_rejection(lambda: http(member, "GET", "/v2/keys/a?wait=true", b"", basic("watcher")))
        eventually("the use", lambda: limits(cluster.members[0], *ROOT)["watcher"]["used"]["watches"] == 2)
        new.cancel(second.watch_id)
        assert not new.create().canceled
    finally:
        old.close()
        new.close()
    eventually("no watches", lambda: limits(member, *ROOT)["watcher"]["used"]["watches"] == 0)


def test_only_root_manages_limits_and_cannot_lock_itself_out(cluster):
    member = cluster.members[0]
    fail(member, "permission denied", "limit", "set", "--user=tenant:tenant", "--user=tenant", "--rate=9")
    fail(member, "user name not found", *ROOT, "limit", "set", "--user=nobody", "--rate=9")
    fail(member, "longer than 512 bytes", *ROOT, "limit", "set", "--prefix", "p" * 513, "--keys=1")
    fail(member, "prefix none has no limit", "limit", "remove", "--prefix=none", *ROOT)
    set_limit(cluster, "set", "--user=root", "--rate=1")
    root = Session(member, "root")
    import limits_pb2
    import limits_pb2_grpc
    stub = limits_pb2_grpc.LimitsStub(root.channel)
    first_rejection(lambda: root.get("key"))
    for rate in (1, 1, 1, 0):
        root.call(stub.SetLimit, limits_pb2.SetLimitRequest(limit={"subject": "USER", "name": b"root", "rate": rate}))
    with proxy(member.endpoint) as relay:
        assert "root" not in limits(relay, *ROOT)


@pytest.mark.parametrize("words, message", [
    ("set --keys=1", "needs one of --prefix, --user and --role"),
    ("set --prefix=a", "needs --bytes or --keys"),
    ("set --prefix=a --rate=1", "--rate requires --user"),
    ("set --role=a --read-rate=fast", "--read-rate must be a size"),
    ("set --user=a --keys=1", "--keys requires --prefix"),
    ("set --prefix=a --keys=-1", "must not be negative"),
    ("set --prefix=a --bytes=much", "must be a size"),
    ("remove a", "accepts no arguments"),
])
def test_invalid_arguments(cluster, words, message):
    done = martletctl(cluster.members[0], "limit", *words.split(), check=False)
    assert done.returncode == 128 and message in done.stderr


def assert_is_full(member: Member) -> None:
    assert limits(member)["a/"]["used"] == {"bytes": 8, "keys": 2}
    assert succeed(member, "get", "a/", "--prefix", "--keys-only").stdout.split() == ["a/1", "a/3"]
    fail(member, "prefix:a/ allows 2 keys", "put", "a/4", "v")


def restore_snapshot(program: str, snapshot: pathlib.Path, member: Member) -> None:
    subprocess.run([program, "snapshot", "restore", snapshot, f"--data-dir={member.directory}/data", "--name=m1",
                    f"--initial-cluster=m1={member.peer_url}", f"--initial-advertise-peer-urls={member.peer_url}"],
                   check=True, capture_output=True, timeout=120, env={"ETCDCTL_API": "3"})


@pytest.mark.etcd
@pytest.mark.exhaustive
def test_limits_survive_restarts_and_restores(tmp_path):
    url, snapshot = f"file://{tmp_path}/backup", tmp_path / "snapshot.db"
    (tmp_path / "backup").mkdir()
    copies = [Member("martlet"), Member("martlet"), Member("etcd"), Member("martlet", [f"--standby-of={url}"])]
    from_backup, from_snapshot, etcd, standby = copies
    try:
        with Member("martlet", [f"--backup-url={url}"]) as primary:
            # The replay begins before the limit, and contains a rejected write.
            backups.wait_for_backup(primary, tmp_path / "backup")
            succeed(primary, "put", "a/1", "v")
            succeed(primary, "limit", "set", "--prefix=a/", "--keys=1")
            fail(primary, "limit exceeded", "put", "a/2", "v")
            succeed(primary, "limit", "set", "--prefix=a/", "--keys=2")
            succeed(primary, "put", "a/3", "v")
            revision = backups.wait_for_backup(primary, tmp_path / "backup")
            for end in (primary.kill, primary.stop):
                end()
                assert_is_full(primary.start())
            etcdctl(primary, "snapshot", "save", str(snapshot))
        backups.restore(from_backup, url)
        assert_is_full(from_backup.start())
        restore_snapshot(tool("martletutl"), snapshot, from_snapshot)
        assert_is_full(from_snapshot.start())
        identity = pathlib.Path(from_snapshot.directory, "data/member/IDENTITY")
        eventually("the format", lambda: "format 8" in identity.read_text())

        standby.start(wait=False)
        eventually("the standby", lambda: limits(standby)["a/"]["used"]["keys"] == 2)
        assert backups.revision(standby, "--consistency=s") == revision
        fail(standby, "read-only standby", "limit", "remove", "--prefix=a/")

        # etcd ignores the limits, and they do not return when Martlet takes its directory over.
        restore_snapshot(etcd_program("etcdctl"), snapshot, etcd)
        etcdctl(etcd.start(), "put", "a/4", "v")
        fail(etcd, "has no limits", "limit", "list")
        etcd.stop()
        etcd.kind = "martlet"
        assert limits(etcd.start()) == {}
    finally:
        for member in copies:
            member.close()


@pytest.mark.long
def test_a_flood_causes_little_work_and_no_expiry(cluster):
    """Prints the other user's latency (`pytest -s`)."""
    member = cluster.members[0]
    other = Session(member, "tenant")
    lease, is_over = grant(other, 15), threading.Event()
    set_limit(cluster, "set", "--user=hasty", "--rate=100")

    def percentile() -> float:
        durations, end = [], time.monotonic() + 20
        renew = other.stubs.LeaseStub(other.channel).LeaseKeepAlive
        while (start := time.monotonic()) < end:
            other.put("other")
            durations.append(time.monotonic() - start)
            assert next(other.call(renew, iter([other.pb.LeaseKeepAliveRequest(ID=lease)]))).TTL > 0
        return sorted(durations)[len(durations) * 99 // 100]

    def flood(session: Session) -> None:
        while not is_over.is_set():
            session.kv.Put.future(API().pb.PutRequest(key=b"flood"), metadata=session.metadata, timeout=60).code()

    idle, hasty = percentile(), Session(member, "hasty")
    threads = [threading.Thread(target=flood, args=[hasty]) for _ in range(64)]
    start = time.monotonic()
    for thread in threads:
        thread.start()
    try:
        flooded = percentile()
    finally:
        is_over.set()
        for thread in threads:
            thread.join()
    rejections = limits(member, *ROOT)["hasty"]["rejections"]
    print(f"p99: {idle * 1000:.2f} ms idle, {flooded * 1000:.2f} ms during the flood; {rejections} rejections")
    assert 0 < rejections < 200 * (time.monotonic() - start)
    set_limit(cluster, "remove", "--user=hasty")
