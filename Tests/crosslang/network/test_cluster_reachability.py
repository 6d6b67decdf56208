"""Members that have missed a membership change, a peer port that refuses connections, a slow
network between members, and bootstrap flags that are left set."""

import concurrent.futures
import contextlib
import json
import urllib.request

import pytest
from cluster_load import eventually
from harness import Cluster, Member, etcdctl, free_port
from support.relays import RelayedCluster
from support.status import remedy

pytestmark = pytest.mark.slow

LENIENT = ["--strict-reconfig-check=false"]


def post(member: Member, path: str, body: dict) -> dict:
    request = urllib.request.Request(f"http://{member.endpoint}/v3/{path}",
                                     json.dumps(body).encode())
    with urllib.request.urlopen(request, timeout=60) as response:
        return json.load(response)


def put(member: Member) -> None:
    eventually(f"a put at {member.name}", lambda: etcdctl(member, "put", "key", "value"))


def add(cluster: Cluster, via: Member) -> Member:
    joiner = cluster.joiner()
    etcdctl(via, "member", "add", joiner.name, f"--peer-urls={joiner.peer_url}")
    cluster.wait_until_listed(joiner)
    return joiner.start()


def make_leader(member: Member, cluster: Cluster) -> None:
    def leads() -> bool:
        leader = cluster.leader()
        if leader is not member:
            etcdctl(leader, "move-leader", cluster.id_of(member, member))
        return leader is member
    eventually(f"{member.name} leads", leads)


def stop_follower(cluster: Cluster) -> Member:
    leader = cluster.leader()
    follower = next(member for member in cluster.members if member is not leader)
    follower.kill()
    return follower


@pytest.mark.exhaustive
def test_a_returning_member_forms_a_quorum_with_one_that_it_does_not_know():
    with Cluster("martlet", flags=LENIENT) as cluster:
        c = stop_follower(cluster)
        a = cluster.leader()
        b = next(member for member in cluster.members if member not in (a, c))
        # A learner can join while a voter is down.
        d = cluster.joiner()
        etcdctl(a, "member", "add", d.name, f"--peer-urls={d.peer_url}", "--learner")
        d.start(wait=False)
        eventually("the promotion", lambda: etcdctl(a, "member", "promote", cluster.id_of(d, a)))
        make_leader(b, cluster)
        etcdctl(b, "member", "remove", cluster.id_of(a, b))
        put(d)
        a.kill()
        b.kill()
        c.start()
        put(c)
        remedy([c, d], b.name, {"Start it": lambda _: b.start()})


@pytest.mark.exhaustive
def test_a_returning_member_follows_a_leader_that_it_does_not_know():
    with Cluster("martlet", size=4, flags=LENIENT) as cluster:
        away = stop_follower(cluster)
        make_leader(add(cluster, cluster.leader()), cluster)
        remedy(cluster, away.name, {"Start it": lambda _: away.start()})
        put(away)


def test_a_returning_member_finds_a_peer_that_has_moved():
    with Cluster("martlet", flags=LENIENT) as cluster:
        away = stop_follower(cluster)
        other = cluster.leader()
        moved = next(member for member in cluster.members if member not in (other, away))
        member_id = cluster.id_of(moved, other)
        moved.peer_port = free_port()
        etcdctl(other, "member", "update", member_id, f"--peer-urls={moved.peer_url}")
        other.kill()
        moved.kill()
        moved.start(wait=False)
        away.start()
        put(away)
        remedy(cluster, other.name, {"Start it": lambda _: other.start()})


def renew(member: Member, lease: int) -> dict:
    return post(member, "lease/keepalive", {"ID": lease})


def test_a_follower_renews_leases_when_two_round_trips_exceed_the_election_timeout():
    with RelayedCluster("martlet", flags=["--election-timeout=2000"]) as cluster:
        leader = cluster.leader()
        follower = next(member for member in cluster.members if member is not leader)
        post(leader, "lease/grant", {"ID": 7, "TTL": 600})
        for member in cluster.members:
            member.delay = 0.55
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            responses = list(pool.map(lambda _: renew(follower, 7), range(3)))
        assert [response.get("result", {}).get("TTL") for response in responses] == ["600"] * 3


@pytest.mark.exhaustive
def test_writes_continue_when_the_leaders_peer_port_refuses_connections():
    with RelayedCluster("martlet", flags=["--election-timeout=2000"]) as cluster:
        old = cluster.leader()
        post(old, "lease/grant", {"ID": 7, "TTL": 600})
        eventually("all streams", lambda: all(
            metric(member, "etcd_network_active_peers") == 2 for member in cluster.members))
        old.close_port()
        for member in cluster.members:
            post(member, "kv/put", {"key": "YQ=="})
        # Followers forward renewals to the leader's port, so the leadership moves.
        eventually("the transfer", lambda: cluster.leader() is not old)
        for member in cluster.members:
            post(member, "kv/put", {"key": "YQ=="})
            assert renew(member, 7)["result"]["TTL"] == "600"
        assert post(old, "kv/range", {"key": "YQ=="})["kvs"][0]["version"] == "6"
        with open(old.log_path) as log:
            assert "leadership transfer starting" in log.read(), "the quorum was lost instead"
        remedy(cluster, old.name, {"Check the network": lambda _: old.open_port()})


def metric(member: Member, name: str) -> float:
    """The sum of a metric's samples."""
    with urllib.request.urlopen(f"http://{member.endpoint}/metrics", timeout=60) as response:
        lines = response.read().decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(name))


def test_force_new_cluster_acts_once():
    with Cluster("martlet", size=2, flags=LENIENT) as cluster:
        survivor = cluster.members[0]
        lost = cluster.members.pop()
        lost.close()
        survivor.kill()
        survivor.flags.append("--force-new-cluster")
        survivor.start()
        joiner = add(cluster, survivor)
        survivor.kill()
        survivor.start()
        assert len(cluster.member_list()) == 2
        put(joiner)
        # As after a second fencing.
        joiner.kill()
        survivor.kill()
        survivor.start()
        assert len(cluster.member_list()) == 1


def test_force_new_cluster_does_not_evict_a_quorum():
    """The flag is left set from an earlier recovery, and the directory has no record of that."""
    with Cluster("martlet") as cluster:
        member, other, _ = cluster.members
        member.kill()
        eventually("a write without the member", lambda: etcdctl(other, "put", "acknowledged", "1"))
        member.flags.append("--force-new-cluster")
        member.start()
        assert etcdctl(member, "get", "acknowledged").stdout == "acknowledged\n1\n"
        assert len(cluster.member_list()) == 3


@pytest.mark.parametrize("has_data", [True, False])
def test_only_a_directory_without_data_is_called_empty(has_data):
    with contextlib.closing(Member("martlet")) as member:
        founders = f"m1={member.peer_url}"
        if has_data:
            put(member.start())
        else:
            member.initial_cluster = founders = f"{founders},m2=http://127.0.0.1:{free_port()}"
            member.start(wait=False)
            eventually("the start", lambda: "opened the data directory" in member.log())
        member.kill()
        member.log_name = "second.log"
        member.initial_cluster = f"{founders},m3=http://127.0.0.1:{free_port()}"
        member.start(wait=False)
        eventually("the start", lambda: "opened the data directory" in member.log())
        assert ("--initial-cluster are ignored" in member.log()) != has_data
