"""A team that misbehaves is slowed or refused, or loses its own history. The other team notices nothing."""

import concurrent.futures
import json
import os
import pathlib
import re
import subprocess
import time
import urllib.request

import backups
import grpc
import pytest
from cluster_load import eventually
from harness import STEADY, Cluster, Member, etcd_program, etcdctl, free_port
from member_tools import fail, martletctl, succeed, tool
from support import go
from support.load_clients import top
from support.releases import run_release
from support.sessions import Session, refusal
from support.status import Operator
from support.teams import (
    ROOT,
    WAYS,
    add_teams,
    fill,
    misbehaving,
    put,
    undone_afterwards,
)

pytestmark = pytest.mark.slow

EXCEEDED = "etcdserver: limit exceeded: "
QUOTA = 8_000_000
FLAGS = ["--bcrypt-cost=4", f"--quota-backend-bytes={QUOTA}", STEADY]
SPACE = ["--auto-compaction-mode=space", "--auto-compaction-retention=24h"]


def limit(member: Member, words: str) -> str:
    return succeed(member, *ROOT, "limit", *words.split()).stdout


def listed(member: Member, user: str) -> dict[str, dict]:
    rows = json.loads(succeed(member, f"--user={user}:{user}", *ROOT[1:], "limit", "list", "-w", "json").stdout)
    return {next(f"{kind}:{row[kind]}" for kind in ("prefix", "user", "role") if kind in row): row for row in rows}


def rejection(call) -> str:
    error = refusal(call)
    assert error.code() == grpc.StatusCode.RESOURCE_EXHAUSTED, error
    return error.details().removeprefix(EXCEEDED)


def grant(session: Session) -> int:
    return session.call(session.stubs.LeaseStub(session.channel).LeaseGrant, session.pb.LeaseGrantRequest(TTL=600)).ID


def rewrite(member: Member) -> None:
    """Writes twice the quota, while the other team writes too."""
    noisy, quiet = Session(member, "noisy"), Session(member, "quiet")
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        for _ in pool.map(lambda _: put(noisy, "noisy/large", os.urandom(300_000)), range(2 * QUOTA // 300_000)):
            quiet.put("quiet/other")


def old_value(member: Member, key: str, revision: int, *flags: str) -> subprocess.CompletedProcess:
    return martletctl(member, *flags, "get", key, f"--rev={revision}", "--print-value-only", check=False)


@pytest.fixture
def member(stubs):
    with Member("martlet", [*FLAGS, *SPACE]) as member:
        add_teams(member)
        yield member


@pytest.mark.parametrize("flags", [
    pytest.param(SPACE, id="space"), pytest.param(["--auto-compaction-retention=24h"], id="periodic")])
def test_rewrites_cost_only_the_teams_own_history(stubs, flags):
    with Member("martlet", [*FLAGS, *flags]) as member:
        add_teams(member)
        limit(member, "set --prefix=noisy/ --bytes=1MB")
        first = Session(member, "noisy").put("noisy/first")
        with undone_afterwards(member):
            rewrite(member)
            member.kill()
            rewrite(member.start())
        assert "has been compacted" in old_value(member, "noisy/first", first, *ROOT).stderr
        assert 0 < listed(member, "noisy")["prefix:noisy/"]["history_bytes"] < QUOTA
        assert succeed(member, *ROOT, "alarm", "list").stdout == ""


def test_history_and_usage_of_keys_around_a_compacted_prefix(member):
    limit(member, "set --prefix=noisy/ --bytes=1MB")
    root = Session(member, "root")
    for key in ("early", "early", "early", "last", "last"):
        root.put(key)
    rewrite(member)

    def history(*words: str) -> subprocess.CompletedProcess:
        return martletctl(member, *ROOT, "history", *words)

    def oldest(done: subprocess.CompletedProcess) -> int:
        return int(re.findall(r"the history before revision (\d+) has been compacted", done.stderr)[0])

    def version(key: str, revision: int = 0) -> int:
        return root.call(root.kv.Range, root.pb.RangeRequest(key=key.encode(), revision=revision)).kvs[0].version

    assert "compacted" not in history("--prefix", "quiet/").stderr
    newest = root.put("newest")
    everything = history("--prefix", "", "--limit=1")
    assert "newest" in everything.stdout and 1 < oldest(everything) < newest

    def counts_the_versions_that_are_left() -> bool:
        left = version("noisy/large") - version("noisy/large", oldest(history("--prefix", "", "--limit=1")))
        entries = json.loads(martletctl(member, *ROOT, "usage", "-w", "json").stdout)["entries"]
        return {entry["name"]: entry["old_versions"] for entry in entries} == {
            "early": 2, "last": 1, "newest": 0, "noisy/": left, "quiet/": version("quiet/other") - 1}
    eventually("the usage after the last compaction", counts_the_versions_that_are_left)


def test_a_wider_watch_fails_only_for_the_removed_revisions(member):
    limit(member, "set --prefix=noisy/ --bytes=1MB")
    root = Session(member, "root")
    first = root.put("quiet/first")

    def watch(key: bytes, end: bytes, revision: int):
        request = root.pb.WatchRequest(create_request={"key": key, "range_end": end, "start_revision": revision})
        responses = root.call(root.stubs.WatchStub(root.channel).Watch, iter([request]))
        response = next(response for response in responses if response.events or response.canceled)
        responses.cancel()
        return response
    rewrite(member)
    assert watch(b"quiet/", b"quiet0", first).events[0].kv.mod_revision == first

    def resumes_at_the_reported_revision() -> bool:
        oldest = watch(b"\0", b"\0", first).compact_revision
        assert oldest > first
        return [event.kv.mod_revision for event in watch(b"\0", b"\0", oldest).events[:1]] == [oldest]
    eventually("the watch after the last compaction", resumes_at_the_reported_revision)


@pytest.mark.exhaustive
def test_the_backup_and_a_standby_follow_the_compaction_of_a_prefix(stubs, tmp_path):
    url, folder = f"file://{tmp_path}/backup", tmp_path / "backup"
    folder.mkdir()
    restored, standby = Member("martlet", FLAGS), Member("martlet", [*FLAGS, f"--standby-of={url}"])
    try:
        with Member("martlet", [*FLAGS, *SPACE, f"--backup-url={url}"]) as member:
            add_teams(member)
            limit(member, "set --prefix=noisy/ --bytes=1MB")
            put(Session(member, "noisy"), "noisy/large", b"old")
            put(Session(member, "quiet"), "quiet/key", b"old")
            early = backups.wait_for_backup(member, folder, *ROOT)
            standby.start(wait=False)
            put(Session(member, "quiet"), "quiet/key", b"new")
            rewrite(member)
            last = backups.wait_for_backup(member, folder, *ROOT)
            eventually("the standby", lambda: backups.revision(standby, *ROOT, "--consistency=s") == last)
            for server in (member, standby):
                assert "has been compacted" in old_value(server, "noisy/large", early, *ROOT, "--consistency=s").stderr
                assert old_value(server, "quiet/key", early, *ROOT, "--consistency=s").stdout == "old\n"
        backups.backup("verify", f"--from={url}")
        backups.restore(restored, url, f"--rev={early}")
        assert old_value(restored.start(), "noisy/large", 0, *ROOT).stdout == "old\n"
    finally:
        restored.close()
        standby.close()


@pytest.mark.exhaustive
def test_members_agree_about_compacted_prefixes_and_leases(stubs):
    with Cluster("martlet", flags=[*FLAGS, *SPACE, "--snapshot-count=5", "--snapshot-catchup-entries=1"]) as cluster:
        leader = cluster.leader()
        follower, absent = (member for member in cluster.members if member is not leader)
        add_teams(leader)
        limit(leader, "set --prefix=noisy/ --bytes=1MB")
        limit(leader, "set --role=noisy --leases=2")
        absent.stop()
        with undone_afterwards(leader):
            for member in (leader, follower):
                grant(eventually("a login", lambda m=member: Session(m, "noisy")))
            rewrite(follower)
            absent.start()
            assert rejection(lambda: grant(eventually("a login", lambda: Session(absent, "noisy")))) == "role:noisy allows 2 leases"
            rewrite(absent)
        assert succeed(leader, *ROOT, "alarm", "list").stdout == ""
        Operator(cluster, *ROOT).wait_until_healthy()


@pytest.mark.etcd
def test_a_snapshot_keeps_the_limits_and_serves_no_partial_revision(member, tmp_path):
    limit(member, "set --prefix=noisy/ --bytes=1MB")
    limit(member, "set --role=noisy --leases=7")
    put(Session(member, "noisy"), "noisy/large", b"old")
    revision = put(Session(member, "quiet"), "quiet/key", b"old")
    put(Session(member, "quiet"), "quiet/key", b"new")
    rewrite(member)
    snapshot = str(tmp_path / "snapshot.db")
    succeed(member, *ROOT, "snapshot", "save", snapshot)
    for kind, program, options in (("martlet", tool("martletutl"), ["--keep-revision"]), ("etcd", etcd_program("etcdctl"), [])):
        copy = Member(kind)
        try:
            subprocess.run([program, "snapshot", "restore", snapshot, f"--data-dir={copy.directory}/data", "--name=m1", *options,
                            f"--initial-cluster=m1={copy.peer_url}", f"--initial-advertise-peer-urls={copy.peer_url}"],
                           check=True, capture_output=True, timeout=120, env={"ETCDCTL_API": "3"})
            assert etcdctl(copy.start(), ROOT[0], "get", "quiet/key").stdout == "quiet/key\nnew\n"
            assert "has been compacted" in old_value(copy, "noisy/large", revision, *ROOT).stderr
            if kind == "martlet":
                assert old_value(copy, "quiet/key", revision, *ROOT).stdout == "old\n"
                assert listed(copy, "noisy")["role:noisy"]["max"] == {"leases": 7}
        finally:
            copy.close()


def test_the_users_of_a_role_share_its_leases_and_watches(member):
    noisy = Session(member, "noisy")
    grant(noisy)
    assert limit(member, "set --role=noisy --leases=2 --watches=1") == "Limit of role noisy: watches 1, leases 2\n"
    for words in ("user add newcomer:newcomer", "user grant-role newcomer noisy"):
        succeed(member, *ROOT, *words.split())
    newcomer = Session(member, "newcomer")
    grant(newcomer)
    assert rejection(lambda: grant(newcomer)) == "role:noisy allows 2 leases"
    grant(Session(member, "quiet"))

    def watch(session: Session):
        request = session.pb.WatchRequest(create_request={"key": b"noisy/a"})
        return session.call(session.stubs.WatchStub(session.channel).Watch, iter([request]))
    held = watch(Session(member, "noisy"))
    assert not next(held).canceled
    assert next(watch(newcomer)).cancel_reason.endswith("role:noisy allows 1 watch")
    use = listed(member, "newcomer")["role:noisy"]
    assert (use["used"]["leases"], use["used"]["watches"], use["rejections"]) == (2, 1, 2)
    held.cancel()

    member.kill()
    assert rejection(lambda: grant(Session(member.start(), "noisy"))) == "role:noisy allows 2 leases"
    succeed(member, *ROOT, "user", "revoke-role", "newcomer", "noisy")
    grant(Session(member, "noisy"))
    assert listed(member, "newcomer") == {}


def test_bytes_written_are_limited(member):
    limit(member, "set --role=noisy --write-rate=1kB")
    noisy = Session(member, "noisy")
    put(noisy, "noisy/large", bytes(300_000))
    assert rejection(lambda: noisy.put("noisy/small")) == "role:noisy allows 1000 bytes written per second"
    assert noisy.get("noisy/large").count == 1
    noisy.call(noisy.kv.DeleteRange, noisy.pb.DeleteRangeRequest(key=b"noisy/large"))
    Session(member, "quiet").put("quiet/a")
    limit(member, "set --role=noisy --write-rate=1MB")
    noisy.put("noisy/small")


def guarded_delete(session: Session, key: bytes):
    """Kubernetes' form of a delete. Its comparison fails, so it reads the key."""
    return session.call(session.kv.Txn, session.pb.TxnRequest(
        compare=[{"key": key, "target": "MOD", "mod_revision": 1}],
        success=[{"request_delete_range": {"key": key}}], failure=[{"request_range": {"key": key}}]))


def delete(session: Session, key: bytes) -> int:
    return session.call(session.kv.DeleteRange, session.pb.DeleteRangeRequest(key=key)).deleted


def test_deletes_cannot_write_beyond_their_allowance(member):
    limit(member, "set --role=noisy --write-rate=10")
    noisy = Session(member, "noisy")
    put(noisy, "noisy/large", bytes(20_000))
    assert not guarded_delete(noisy, b"noisy/" + b"k" * 20_000).succeeded
    assert rejection(lambda: delete(noisy, b"noisy/large")) == "role:noisy allows 10 bytes written per second"
    assert noisy.get("noisy/large").count == 1
    # The bytes have left the window in which the rate is measured, but are not repaid.
    eventually("a use of 100 %", lambda: listed(member, "noisy")["role:noisy"]["used"]["write_rate"] == 10)


@pytest.mark.tools
def test_a_flood_of_small_deletes_counts_towards_the_rate(member):
    limit(member, "set --role=noisy --rate=1 --write-rate=1GB")
    noisy = Session(member, "noisy")
    assert [delete(noisy, b"noisy/none") for _ in range(50)] == [0] * 50
    body = pathlib.Path(member.directory, "body")
    request = noisy.pb.DeleteRangeRequest(key=b"noisy/none").SerializeToString()
    body.write_bytes(bytes(1) + len(request).to_bytes(4, "big") + request)

    def flood() -> int:
        headers = ["content-type: application/grpc", "te: trailers", f"token: {noisy.metadata[0][1]}"]
        subprocess.run(["h2load", "-c8", "-m250", "-n2000", f"-d{body}", *(f"-H{header}" for header in headers),
                        f"http://{member.endpoint}/etcdserverpb.KV/DeleteRange"], check=True, capture_output=True, timeout=120)
        return listed(member, "noisy")["role:noisy"]["rejections"]
    eventually("rejected deletes", flood)


def test_deletes_cannot_read_beyond_the_bytes_read(member):
    noisy = Session(member, "noisy")
    put(noisy, "noisy/large", bytes(20_000))
    limit(member, "set --role=noisy --read-rate=10")
    assert guarded_delete(noisy, b"noisy/large").responses[0].response_range.count == 1
    assert rejection(lambda: guarded_delete(noisy, b"noisy/large")) == "role:noisy allows 10 bytes read per second"
    assert delete(noisy, b"noisy/large") == 1


def test_a_lease_is_protected_from_other_teams(member):
    for words in ("user add colleague:colleague", "user grant-role colleague quiet", "user add broker:broker",
                  "role grant-permission quiet --prefix readwrite both/", "role grant-permission noisy --prefix readwrite both/"):
        succeed(member, *ROOT, *words.split())
    quiet, colleague, noisy, broker, root = (Session(member, user) for user in ("quiet", "colleague", "noisy", "broker", "root"))

    def revoke(session: Session, lease: int) -> None:
        session.call(session.stubs.LeaseStub(session.channel).LeaseRevoke, session.pb.LeaseRevokeRequest(ID=lease))

    def share(lease: int, session: Session, key: str) -> None:
        session.put(key, lease)
        revoke(session, lease)

    lease = grant(quiet)
    nested = {"request_txn": {"success": [{"request_put": {"key": b"noisy/a", "lease": lease}}]}}
    attach = noisy.pb.TxnRequest(failure=[nested])
    for call in (lambda: noisy.put("noisy/a", lease), lambda: noisy.call(noisy.kv.Txn, attach), lambda: revoke(noisy, lease)):
        assert refusal(call).code() == grpc.StatusCode.PERMISSION_DENIED
    share(lease, quiet, "quiet/a")
    share(grant(quiet), noisy, "both/a")
    share(grant(quiet), colleague, "quiet/a")
    revoke(colleague, grant(quiet))
    share(grant(quiet), root, "other")
    share(grant(root), quiet, "quiet/a")
    share(grant(broker), quiet, "quiet/a")


@pytest.mark.tools
def test_etcds_client_returns_the_rejections_and_works_afterwards(member, tmp_path):
    program = go.build(pathlib.Path(__file__).with_name("rejections.go"), tmp_path)
    limit(member, "set --role=noisy --read-rate=1kB --write-rate=1kB --leases=2")
    with subprocess.Popen([program, member.endpoint], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        errors = [client.stdout.readline().rstrip() for _ in range(4)]
        assert errors == [f"{call} ResourceExhausted {EXCEEDED}role:noisy allows {allowance}" for call, allowance in (
            ("grant", "2 leases"), ("session", "2 leases"), ("put", "1000 bytes written per second"), ("get", "1000 bytes read per second"))]
        assert listed(member, "noisy")["role:noisy"]["rejections"] == 4, "the client has repeated a request"
        limit(member, "set --role=noisy --read-rate=10MB --write-rate=1MB")
        assert client.communicate("\n", timeout=120)[0] == "done\n" and client.returncode == 0


def test_only_one_of_concurrent_lists_exceeds_the_bytes_read(member):
    noisy = Session(member, "noisy")
    fill(noisy, "noisy/list/", 2000, bytes(300))
    limit(member, "set --user=noisy --read-rate=1kB")
    request = noisy.pb.RangeRequest(key=b"noisy/list/", range_end=b"noisy/list0")
    calls = [noisy.kv.Range.future(request, metadata=noisy.metadata, timeout=60) for _ in range(8)]
    assert sorted(call.code().name for call in calls) == ["OK"] + ["RESOURCE_EXHAUSTED"] * 7
    assert rejection(lambda: noisy.get("noisy/a")) == "user:noisy allows 1000 bytes read per second"
    noisy.put("noisy/a")
    assert Session(member, "quiet").get("quiet/a").count == 0
    assert listed(member, "noisy")["user:noisy"]["rejections"] == 8


def test_a_sorted_list_counts_the_keys_that_it_visits(member):
    noisy = Session(member, "noisy")
    fill(noisy, "noisy/list/", 2000)
    limit(member, "set --user=noisy --read-rate=200")
    request = noisy.pb.RangeRequest(key=b"noisy/list/", range_end=b"noisy/list0", limit=1, sort_target="MOD", sort_order="DESCEND")
    assert noisy.call(noisy.kv.Range, request).ByteSize() < 200
    assert rejection(lambda: noisy.get("noisy/a")) == "user:noisy allows 200 bytes read per second"


def test_events_wait_for_the_bytes_read_and_none_is_lost(member):
    noisy = Session(member, "noisy")
    limit(member, "set --role=noisy --read-rate=1kB")
    request = noisy.pb.WatchRequest(create_request={"key": b"noisy/watched"})
    responses = noisy.call(noisy.stubs.WatchStub(noisy.channel).Watch, iter([request]))
    assert next(responses).created
    revisions = [put(noisy, "noisy/watched", bytes(300_000))]
    assert [event.kv.mod_revision for event in next(responses).events] == revisions
    revisions = [noisy.put("noisy/watched") for _ in range(3)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        following = pool.submit(next, responses)
        time.sleep(0.5)
        was_delayed = not following.done()
        limit(member, "remove --role=noisy")
        events = list(following.result().events)
    while len(events) < len(revisions):
        events += next(responses).events
    assert was_delayed and [event.kv.mod_revision for event in events] == revisions
    responses.cancel()


def test_a_team_sees_its_own_limits_and_its_trouble_is_only_a_note(member):
    assert limit(member, "set --prefix=noisy/ --bytes=10MB --keys=1") == "Limit of prefix noisy/: bytes 10 MB, keys 1\n"
    for words in ("--prefix=noisy/logs/ --keys=5", "--prefix=quiet/ --bytes=1GiB", "--role=noisy --read-rate=10MB",
                  "--user=noisy --leases=5", "--role=quiet --rate=100"):
        limit(member, f"set {words}")
    assert set(listed(member, "noisy")) == {"prefix:noisy/", "prefix:noisy/logs/", "user:noisy", "role:noisy"}
    assert set(listed(member, "quiet")) == {"prefix:quiet/", "role:quiet"}
    assert "1.0 GiB" in limit(member, "list") and "10 MB/s" in limit(member, "list")
    fail(member, "role name not found", *ROOT, "limit", "set", "--role=nobody", "--rate=1")

    Session(member, "noisy").put("noisy/only")
    operator = Operator(member, "--user=noisy:noisy", *ROOT[1:])
    assert operator.wait_for_code("limit-nearly-reached")["severity"] == "note"
    operator.wait_until_healthy()
    assert "noisy" not in martletctl(member, "--user=quiet:quiet", *ROOT[1:], "status").stdout


def test_only_the_metrics_port_names_the_teams(stubs):
    def samples(url: str) -> set[str]:
        with urllib.request.urlopen(f"{url}/metrics", timeout=60) as page:
            return set(re.findall(r"^(?:martlet_limit_(?:used|rej)|.*noisy|.*quiet).*", page.read().decode(), re.MULTILINE))

    metrics_url = f"http://127.0.0.1:{free_port()}"
    with Member("martlet", [*FLAGS, f"--listen-metrics-urls={metrics_url}"]) as member:
        add_teams(member)
        limit(member, "set --role=noisy --leases=5")
        for team, keys, puts in (("noisy", 1, 1), ("quiet", 4, 2)):
            limit(member, f"set --prefix={team}/ --keys={keys}")
            fill(Session(member, team), f"{team}/", puts)
            rejection(lambda t=team: fill(Session(member, t), f"{t}/", 9))
        assert samples(f"http://{member.endpoint}") == {
            'martlet_limit_used{limit="prefix:(hidden)",resource="keys"} 1',
            'martlet_limit_rejections_total{limit="prefix:(hidden)",resource="keys"} 2',
            'martlet_limit_used{limit="role:(hidden)",resource="leases"} 0',
            'martlet_limit_rejections_total{limit="role:(hidden)",resource="leases"} 0'}
        named = 'martlet_limit_used{limit="prefix:quiet/",resource="keys"} 2'
        assert named in samples(metrics_url)
        succeed(member, *ROOT, "auth", "disable")
        assert named in samples(f"http://{member.endpoint}")


def test_new_limits_wait_for_the_level(stubs):
    with Member("martlet", [*FLAGS, "--max-feature-level=8"]) as member:
        add_teams(member)
        for words in ("--role=noisy --rate=1", "--user=noisy --leases=1", "--user=noisy --read-rate=1MB"):
            fail(member, "finish the upgrade", *ROOT, "limit", "set", *words.split())
        assert limit(member, "set --user=noisy --rate=9") == "Limit of user noisy: rate 9/s\n"


@pytest.mark.release
def test_a_released_member_needs_the_upgrade_for_new_limits():
    with run_release(Member("martlet")) as member:
        succeed(member, "role", "add", "noisy")
        succeed(member, "user", "add", "noisy", "--no-password")
        for words in ("set --role=noisy --rate=1", "remove --role=noisy", "set --user=noisy --rate=1 --leases=1",
                      "set --user=noisy --read-rate=1MB", "set --user=noisy --write-rate=1MB"):
            fail(member, "finish the upgrade", "limit", *words.split())
        assert succeed(member, "limit", "list").stdout == "No limits are set.\n"
        succeed(member, "limit", "set", "--user=noisy", "--rate=1", "--leases=0")


def test_top_names_few_large_lists_and_many_leases_first(member):
    noisy, quiet = Session(member, "noisy"), Session(member, "quiet")
    fill(noisy, "noisy/list/", 2000, bytes(1000))

    def heaviest() -> dict:
        for _ in range(10):
            quiet.get("quiet/a")
        return top(member, "user", *ROOT, "--sort=load")["rows"][0]
    eventually("the lists", lambda: noisy.get("noisy/list/", "noisy/list0") and heaviest()["name"] == "noisy")
    for _ in range(200):
        grant(noisy)
    eventually("the leases", lambda: (row := heaviest())["leases"] == 200 and row["requests"] == 0)
    heading, first, *_ = succeed(member, *ROOT, "top", "--by=user", "--count=1").stdout.splitlines()
    assert heading.split()[-2:] == ["LEASES", "USER"] and first.split()[-2:] == ["200", "noisy"]


@pytest.mark.exhaustive
def test_the_other_team_gets_no_error(member):
    """`Tests/compare/isolation.py` also measures its latency."""
    fill(Session(member, "noisy"), "noisy/list/", 5000)
    limit(member, "set --prefix=noisy/ --bytes=2MB")
    limit(member, "set --role=noisy --rate=100 --read-rate=1MB --write-rate=1MB --watches=50 --leases=20")
    quiet = Session(member, "quiet")
    request = quiet.pb.WatchRequest(create_request={"key": b"quiet/a"})
    events = quiet.stubs.WatchStub(quiet.channel).Watch(iter([request]), metadata=quiet.metadata, timeout=300)
    assert next(events).created
    with undone_afterwards(member), misbehaving(member, WAYS, threads=2, scale=100) as outcomes:
        def works_until_rejections() -> bool:
            try:
                assert quiet.put("quiet/a", grant(quiet)) == next(events).events[0].kv.mod_revision
                assert quiet.get("quiet/", "quiet0").count == 2
            except (AssertionError, grpc.RpcError) as error:
                raise RuntimeError("the other team is affected") from error
            return outcomes.count(grpc.StatusCode.RESOURCE_EXHAUSTED) > 200
        eventually("many rejections", works_until_rejections, seconds=120)
    events.cancel()
    assert set(outcomes) == {grpc.StatusCode.OK, grpc.StatusCode.RESOURCE_EXHAUSTED}
