"""Appends and snapshots are compressed for a distant member, also if it runs the last release."""

import re
from typing import Any

import pytest
from cluster_load import API, check_equal_stores, eventually, leader_among, status
from cluster_network import NetworkCluster, NetworkMember, UnixConnection, why_impossible
from harness import STEADY
from member_tools import wait_for_log
from support import fixtures
from support.releases import run_release

pytestmark = pytest.mark.root

FLAGS = [STEADY, "--snapshot-count=10", "--snapshot-catchup-entries=5"]
VALUE = b'{"kind":"Pod","apiVersion":"v1"}' * 4000
PUT_COUNT = 40
PLAIN_BYTES = PUT_COUNT * len(VALUE)

api = fixtures.api


def sent_bytes(member: NetworkMember, peer: int) -> float:
    connection = UnixConnection(member.socket_path)
    connection.timeout = 30
    try:
        connection.request("GET", "/metrics")
        text = connection.getresponse().read().decode()
    finally:
        connection.close()
    found = re.search(rf'etcd_network_peer_sent_bytes_total{{To="{peer:x}"}} (\S+)', text)
    assert found, text
    return float(found[1])


def put_all(api: API, member: NetworkMember, prefix: bytes) -> None:
    with api.patient(member) as channel:
        kv = api.grpc.KVStub(channel)
        for number in range(PUT_COUNT):
            kv.Put(api.pb.PutRequest(key=prefix + b"%d" % number, value=VALUE), timeout=60)


def lead(api: API, members: list[Any]) -> None:
    """Makes the first member the leader."""

    def is_leader() -> bool:
        leader = leader_among(api, members)
        if leader is members[0]:
            return True
        request = api.pb.MoveLeaderRequest(targetID=status(api, members[0]).header.member_id)
        with api.patient(leader) as channel:
            api.grpc.MaintenanceStub(channel).MoveLeader(request, timeout=10)
        return False

    eventually("the first member leads", is_leader)


@pytest.mark.skipif(why_impossible() is not None, reason=why_impossible() or "")
@pytest.mark.parametrize("is_released", [False, pytest.param(True, marks=[pytest.mark.release, pytest.mark.exhaustive])])
def test_distant_follower(api: API, is_released: bool) -> None:
    cluster = NetworkCluster(flags=FLAGS)
    if is_released:
        run_release(cluster.members[2])
    cluster.switch.all_links(delay=0.002)
    with cluster:
        members: list[Any] = cluster.members
        leader, follower = members[0], members[2]
        lead(api, members)
        peer = status(api, follower).header.member_id

        put_all(api, leader, b"append")
        check_equal_stores(api, members)
        appended = sent_bytes(leader, peer)
        assert appended < PLAIN_BYTES / 2

        def is_snapshot_compressed(rounds_of_puts: int) -> bool:
            follower.stop()
            put_all(api, leader, b"snapshot%d/" % rounds_of_puts)
            before = sent_bytes(leader, peer)
            follower.start()
            check_equal_stores(api, members)
            wait_for_log(follower, "received and saved database snapshot")
            return sent_bytes(leader, peer) - before < 0.75 * rounds_of_puts * PLAIN_BYTES

        # Chunks are plain until the restarted peer has greeted the leader's link, which a small snapshot can outrun.
        assert any(map(is_snapshot_compressed, range(2, 7)))


@pytest.mark.skipif(why_impossible() is not None, reason=why_impossible() or "")
def test_compression_ends_if_only_the_handshakes_were_slow(api: API) -> None:
    cluster = NetworkCluster(flags=[STEADY])
    cluster.switch.all_links(delay=0.002)
    with cluster:
        members: list[Any] = cluster.members
        lead(api, members)
        peer = status(api, members[2]).header.member_id

        def appends_are_plain() -> bool:
            before = sent_bytes(members[0], peer)
            put_all(api, members[0], b"key")
            check_equal_stores(api, members)
            return sent_bytes(members[0], peer) - before > PLAIN_BYTES

        assert not appends_are_plain()
        cluster.switch.heal()
        eventually("plain appends", appends_are_plain)
