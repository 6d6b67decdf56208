"""A read replica serves the whole API, never votes, and never holds back the voters."""

import base64
import json
import os
import subprocess
import urllib.request

import damage
import pytest
from cluster_load import API, eventually
from harness import Cluster, Member, etcdctl, paused
from member_tools import add_replica, fail, martletctl, rows, succeed, tool
from support.status import remedy

pytestmark = pytest.mark.slow

FLAGS = ["--enable-v2", "--snapshot-count=20", "--snapshot-catchup-entries=10"]


@pytest.fixture(scope="module")
def cluster():
    """Two voters and a started read replica, which was added at a follower."""
    with Cluster("martlet", size=2, flags=FLAGS) as running:
        leader = running.leader()
        add_replica(running, next(m for m in running.members if m is not leader)).start()
        yield running


def http(member: Member, method: str, path: str, body: bytes | None = None) -> dict:
    def call() -> dict:
        request = urllib.request.Request(f"http://{member.endpoint}{path}", body, method=method)
        with urllib.request.urlopen(request, timeout=30) as response:
            return json.load(response)
    return eventually(path, call)


def test_it_serves_the_whole_api(cluster, stubs):
    voter, _, replica = cluster.members
    written = json.loads(succeed(replica, "put", "k", "1", "-w", "json").stdout)
    for value in "2345":
        succeed(voter, "put", "k", value)
        assert succeed(replica, "get", "k").stdout == f"k\n{value}\n"
    api = API()
    with api.patient(replica) as channel:
        create = api.pb.WatchCreateRequest(key=b"k", start_revision=written["header"]["revision"])
        stream = api.grpc.WatchStub(channel).Watch(
            iter([api.pb.WatchRequest(create_request=create)]), timeout=60)
        assert next(r for r in stream if r.events).events[0].kv.value == b"1"
    lease = succeed(replica, "lease", "grant", "600").stdout.split()[1]
    assert "TTL(600)" in succeed(replica, "lease", "keep-alive", "--once", lease).stdout
    assert "remaining" in succeed(replica, "lease", "timetolive", lease).stdout
    assert succeed(replica, "lock", "l", "echo", "held").stdout == "held\n"
    key = json.dumps({"key": base64.b64encode(b"k").decode()}).encode()
    assert http(replica, "POST", "/v3/kv/range", key)["count"] == "1"
    http(replica, "PUT", "/v2/keys/old", b"value=v")
    assert http(replica, "GET", "/v2/keys/old?quorum=true")["node"]["value"] == "v"
    for path in ("/health", "/livez", "/readyz"):
        eventually(path, lambda p=path: damage.get(replica, p)[0] == 200)
    eventually("etcdctl's check", lambda: etcdctl(replica, "endpoint", "health"))


def test_member_list_shows_it(cluster):
    replica = cluster.members[2]
    assert {row[2]: row[5:] for row in rows(replica)} == {
        "m1": ["false"], "m2": ["false"], "m3": ["true", "read replica"]}
    assert "IS READ REPLICA" in succeed(replica, "member", "list", "-w", "table").stdout
    for flags in ([], ["--hex"]):
        listed = json.loads(succeed(replica, "member", "list", "-w", "json", *flags).stdout)
        assert [m["name"] for m in listed["members"] if m.get("isReadReplica")] == ["m3"]


def test_bad_requests(cluster):
    voter, other, replica = cluster.members
    for member in (voter, other, replica):
        fail(member, "a read replica cannot be promoted", "member", "promote", "m3")
    free = "--peer-urls=http://127.0.0.1:1"
    for text, name, urls in [
            ("member name already exists", "m1", free), ("a member name must have", "a=b", free),
            ("Peer URLs already exists", "x", f"--peer-urls={replica.peer_url}"),
            ("URLs are invalid", "x", "--peer-urls=http://no-port")]:
        fail(replica, text, "member", "add", name, "--read-replica", urls)
    eventually("the refusal", lambda: "bad leader transferee" in martletctl(
        cluster.leader(), "move-leader", "m3", check=False).stderr)


def test_a_hung_replica_delays_nothing_and_catches_up(cluster):
    voter, _, replica = cluster.members
    with paused(replica.process):
        for number in range(40):
            succeed(voter, "put", "hung", str(number))
    assert succeed(replica, "get", "hung").stdout == "hung\n39\n"


def test_a_learner_is_promoted_beside_read_replicas():
    with Cluster("martlet", size=1, flags=["--auto-promote-learners"]) as cluster:
        voter, = cluster.members
        replica = add_replica(cluster, voter).start()
        for name, port in (("r1", 1), ("r2", 2)):
            succeed(replica, "member", "add", name, "--read-replica",
                    f"--peer-urls=http://127.0.0.1:{port}")
        learner = cluster.joiner()
        # Its flags name no read replica.
        learner.initial_cluster = ",".join(f"{m.name}={m.peer_url}" for m in (voter, learner))
        succeed(voter, "member", "add", "m3", "--learner", f"--peer-urls={learner.peer_url}")
        learner.start()
        eventually("the promotion", lambda: {row[2]: row[5] for row in rows(voter)} == {
            "m1": "false", "m2": "true", "m3": "false", "r1": "true", "r2": "true"})


@pytest.mark.exhaustive
def test_authentication_quota_repair_and_restart():
    with Cluster("martlet", size=1, flags=["--bcrypt-cost=4"]) as cluster:
        voter, = cluster.members
        replica = add_replica(cluster, voter, ["--quota-backend-bytes=1000000"]).start()
        for words in ("user add root:pw", "user grant-role root root", "auth enable"):
            succeed(replica, *words.split())
        fail(replica, "user name is empty", "get", "k")
        fail(replica, "user name is empty", "member", "add", "x", "--read-replica",
             "--peer-urls=http://127.0.0.1:1")
        succeed(replica, "--user=root:pw", "put", "k", "1")
        succeed(replica, "--user=root:pw", "auth", "disable")

        # Its own quota stops only its own clients.
        subprocess.run([tool("martletctl"), f"--endpoints={voter.endpoint}", "--command-timeout=60s",
                        "put", "large"], input=os.urandom(1_200_000),
                       check=True, capture_output=True, timeout=120)
        eventually("the refusal", lambda: "database space exceeded" in martletctl(
            replica, "put", "k", "x", check=False).stderr)

        def raise_quota(_) -> None:
            replica.stop()
            replica.flags.append("--quota-backend-bytes=100000000")
            replica.start()
        remedy(cluster, "the store of m2 uses", {"a larger --quota-backend-bytes": raise_quota})

        replica.stop()
        damage.ruin(damage.store(replica))
        succeed(voter, "put", "k", "2")
        remedy(cluster, "read replica m2", {"Start it": lambda _: replica.start()})
        assert succeed(replica, "get", "k").stdout == "k\n2\n"
        assert damage.repairs(replica)
        assert succeed(voter, "alarm", "list").stdout == ""


@pytest.mark.etcd
def test_etcd_has_none():
    words = ["member", "add", "r", "--read-replica", "--peer-urls=http://127.0.0.1:1"]
    with Member("etcd") as member:
        fail(member, "this server has no read replicas", *words)
