"""The History service: the times and authors of revisions, at members and through the proxy."""

import base64
import json
import subprocess
import time

import backups
import grpc
import pytest
from cluster_load import eventually
from harness import Cluster, Member, etcdctl
from member_tools import add_replica, tool
from sidecars import proxy
from support.releases import member_without_times
from support.sessions import Session, http, refusal

FUTURE = 1 << 45
AUTHOR = "alice-the-author"


@pytest.fixture(scope="module")
def secured(stubs):
    """A member with authentication, at which AUTHOR may use the keys under `a/`."""
    with Member("martlet", ["--enable-v2", "--bcrypt-cost=4"]) as member:
        for command in ("user add root:root", "user grant-role root root", "role add a",
                        f"user add {AUTHOR}:{AUTHOR}", f"user grant-role {AUTHOR} a",
                        "role grant-permission a --prefix readwrite a/", "auth enable"):
            etcdctl(member, *command.split())
        yield member


def test_the_author_is_the_real_user_or_empty(secured):
    import v3lock_pb2
    import v3lock_pb2_grpc
    alice, root = Session(secured, AUTHOR), Session(secured, "root")
    changes = [("a/put", alice.put("a/put"))]
    body = json.dumps({"key": base64.b64encode(b"a/json").decode()}).encode()
    written = http(secured, "POST", "/v3/kv/put", body, alice.metadata[0][1])
    changes.append(("a/json", int(written["header"]["revision"])))
    leases = alice.stubs.LeaseStub(alice.channel)
    lease = alice.call(leases.LeaseGrant, alice.pb.LeaseGrantRequest(TTL=600)).ID
    lock = alice.call(v3lock_pb2_grpc.LockStub(alice.channel).Lock,
                      v3lock_pb2.LockRequest(name=b"a/lock", lease=lease)).key.decode()
    changes.append((lock, alice.get(lock).kvs[0].mod_revision))
    revoked = alice.call(leases.LeaseRevoke, alice.pb.LeaseRevokeRequest(ID=lease))
    changes.append((lock, revoked.header.revision))
    assert {(o.author, o.is_expiry) for o in root.origins(*changes)} == {(AUTHOR.encode(), False)}

    def put_with_short_lease() -> int:
        return alice.put("a/short", alice.call(
            leases.LeaseGrant, alice.pb.LeaseGrantRequest(TTL=1)).ID)
    revision = eventually("a put", put_with_short_lease)
    eventually("the expiry", lambda: not alice.get("a/short").kvs)
    expiry, = alice.origins(("a/short", revision + 1))
    assert (expiry.author, expiry.is_expiry) == (b"", True)

    http(secured, "PUT", "/v2/keys/old", b"value=v", "Basic " + base64.b64encode(
        b"root:root").decode())
    pair = max(root.get("\0", "\0").kvs, key=lambda kv: kv.mod_revision)
    origin, = root.origins((pair.key.decode(), pair.mod_revision))
    assert b"old" in pair.key and origin.time > 0 and origin.author == b""


def test_a_user_learns_nothing_about_other_keys(secured):
    alice, root, anonymous = Session(secured, AUTHOR), Session(secured, "root"), Session(secured)
    own, secret = ("a/own", alice.put("a/own")), ("secret", root.put("secret"))
    assert refusal(lambda: alice.origins(own, secret)).code() == grpc.StatusCode.PERMISSION_DENIED
    others = [("a/own", revision) for revision in (secret[1], 0, -1, FUTURE)] + [("a/x", own[1])]
    assert {(o.time, o.author) for o in alice.origins(*others)} == {(0, b"")}
    for call in (lambda: anonymous.at(FUTURE), lambda: anonymous.origins(own)):
        assert "user name is empty" in refusal(call).details()
    assert "key is not provided" in refusal(lambda: root.origins(("", 2))).details()
    assert len(alice.origins(*[own] * 10_000)) == 10_000
    assert "at most 10000 changes" in refusal(lambda: alice.origins(*[own] * 10_001)).details()


def test_the_proxy_adds_its_namespace(secured):
    with proxy(secured.endpoint, flags=["--namespace=a/"]) as sidecar:
        alice = Session(sidecar, AUTHOR)
        revision = alice.put("proxied")
        origin, = alice.origins(("proxied", revision))
        assert origin.author == AUTHOR.encode()
        assert alice.at(origin.time).revision == revision


def test_times_outlive_compaction_defragmentation_and_a_restart(secured):
    root = Session(secured, "root")
    start = time.time_ns() // 1_000_000
    changes = []
    for key in ("live", "hot", "hot"):
        time.sleep(0.005)
        changes.append((key, root.put(key)))
    live, replaced, newest = root.origins(*changes)
    assert start <= live.time < replaced.time < newest.time <= time.time_ns() // 1_000_000
    assert root.at(newest.time - 1).revision == changes[1][1]
    root.call(root.kv.Compact, root.pb.CompactionRequest(revision=changes[2][1], physical=True))
    root.call(root.stubs.MaintenanceStub(root.channel).Defragment, root.pb.DefragmentRequest())
    secured.kill()
    root = Session(secured.start(), "root")
    found = root.origins(*changes)
    assert (found[0], found[1].time, found[2]) == (live, 0, newest)
    early = root.at(newest.time - 1)
    assert (early.revision, early.earliest_time) == (0, newest.time)
    assert root.at(FUTURE).revision == changes[2][1]


@pytest.mark.slow
def test_compaction_shrinks_the_records_in_the_file(secured):
    """Long names fill a record with a few revisions."""
    def record_count() -> int:
        secured.stop()
        listing = subprocess.run(
            [tool("martletutl"), "db", "metadata", f"--data-dir={secured.directory}/data"],
            capture_output=True, text=True, timeout=120, check=True).stdout
        secured.start()
        return listing.count("mvcc.origins.")

    root = Session(secured, "root")
    auth = root.stubs.AuthStub(root.channel)
    names = [f"{number:02}" * 500 for number in range(20)]
    for name in names:
        root.call(auth.UserAdd, root.pb.AuthUserAddRequest(name=name, password=name[:40]))
        root.call(auth.UserGrantRole, root.pb.AuthUserGrantRoleRequest(user=name, role="a"))
    users = [Session(secured, name) for name in names]
    kept = []
    for number in range(200):
        key = f"a/kept-{number}" if number % 50 == 7 else "a/hot"
        revision = users[number % 20].put(key)
        if key != "a/hot":
            kept.append((key, revision))
    assert record_count() > 10
    root = Session(secured, "root")
    root.call(root.kv.Compact, root.pb.CompactionRequest(revision=revision, physical=True))
    assert record_count() <= 3
    authors = [origin.author.decode() for origin in Session(secured, "root").origins(*kept)]
    assert authors == [names[number % 20][:253] + "…" for number in range(7, 200, 50)]


def test_followers_and_a_new_read_replica_agree(stubs):
    with Cluster("martlet", size=2) as cluster:
        writer = Session(cluster.members[0])
        changes = [(key, eventually("a put", lambda k=key: writer.put(k))) for key in "abc"]
        expected = writer.origins(*changes)
        assert all(origin.time for origin in expected)
        add_replica(cluster, cluster.members[0]).start()
        for member in cluster.members:
            reader = Session(member)
            revision = eventually("a put", lambda: writer.put("d"))
            assert eventually("a read", lambda r=reader: r.at(FUTURE)).revision >= revision
            assert reader.origins(*changes) == expected


def test_a_standby_has_the_times_of_the_primary(stubs, tmp_path):
    with Member("martlet", [f"--backup-url=file://{tmp_path}"]) as primary:
        writer = Session(primary)
        changes = [("a", writer.put("a"))]
        backups.wait_for_backup(primary, tmp_path)
        with Member("martlet", [f"--standby-of=file://{tmp_path}"]) as standby:
            changes += [("b", writer.put("b")), ("b", FUTURE)]
            reader = Session(standby)
            eventually("the put", lambda: reader.at(FUTURE, serializable=True).revision == changes[1][1])
            origins = reader.origins(*changes)
            assert origins == writer.origins(*changes)
            assert [origin.time > 0 for origin in origins] == [True, True, False]
            assert "standby" in refusal(lambda: reader.at(FUTURE)).details()


def test_earlier_revisions_have_no_time(stubs, tmp_path):
    with member_without_times(tmp_path) as member:
        session = Session(member)
        old = ("k9", session.get("k9").kvs[0].mod_revision)
        assert session.at(FUTURE).earliest_time == 0
        unknown, known = session.origins(old, ("k9", session.put("k9")))
        early = session.at(known.time - 1)
        assert (unknown.time, early.revision, early.earliest_time) == (0, 0, known.time)
