"""The replacement of a killed leader before the election timeout, and leader priorities."""

import time

import pytest
from cluster_load import API, eventually, leader_among, status
from harness import Cluster, Member, paused
from support import fixtures
from support.status import remedy

pytestmark = pytest.mark.slow

PATIENT = ["--election-timeout=50000", "--initial-election-tick-advance=false"]

api = fixtures.api


def wait_until_leads(api: API, member: Member, members: list[Member]) -> None:
    eventually(f"{member.name} leads", lambda: leader_among(api, members) is member)


def test_a_killed_leader_is_replaced_at_once_and_a_paused_one_is_not(api):
    """No election timeout can expire during this test."""
    cluster = Cluster("martlet")
    starter, leader, follower = cluster.members
    for member in (leader, follower):
        member.flags += PATIENT
    with cluster:
        request = api.pb.MoveLeaderRequest(targetID=status(api, leader).header.member_id)

        def has_moved() -> bool:
            current = leader_among(api, cluster.members)
            with api.channel(current) as channel:
                api.grpc.MaintenanceStub(channel).MoveLeader(request, timeout=30)
            return current is leader
        eventually("the transfer", has_moved)
        starter.kill()
        starter.flags += PATIENT
        starter.start()
        before = status(api, leader)

        with paused(leader.process):
            time.sleep(2.5)
            for member in (starter, follower):
                now = status(api, member)
                assert (now.leader, now.raftTerm) == (before.leader, before.raftTerm)

        with api.patient(follower) as channel:
            kv = api.grpc.KVStub(channel)
            kv.Put(api.pb.PutRequest(key=b"key"), timeout=60)
            with paused(leader.process):
                # This write is forwarded to the leader and lost with it.
                put = kv.Put.future(api.pb.PutRequest(key=b"key"), timeout=40)
                time.sleep(0.3)
                leader.kill()
            assert put.result().header.raft_term == before.raftTerm + 1
            assert kv.Range(api.pb.RangeRequest(key=b"key"), timeout=60).kvs[0].version == 2
        remedy(cluster, leader.name, {"Start it": lambda _: leader.start()})


@pytest.mark.exhaustive
def test_the_running_member_with_the_highest_priority_leads(api):
    cluster = Cluster("martlet")
    lowest, second, first = cluster.members
    second.flags.append("--leader-priority=5")
    first.flags.append("--leader-priority=10")
    with cluster:
        wait_until_leads(api, first, cluster.members)
        first.kill()
        wait_until_leads(api, second, [lowest, second])
        remedy(cluster, first.name, {"Start it": lambda _: first.start()})
        wait_until_leads(api, first, cluster.members)
