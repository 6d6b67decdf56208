"""Martlet and etcd 3.5 on disks whose syncs take 700 ms, give or take a third. Only in the long form."""

import time

import pytest
from cluster_load import eventually, leader_among, status
from harness import Cluster
from support import slow_sync
from support.fixtures import api  # noqa: F401

WRITES, WRITES_PER_SECOND = 600, 30


def measure(api, kind: str, shim: str) -> tuple[int, int]:  # noqa: F811
    """Returns the number of acknowledged writes, and by how much the term has risen meanwhile."""
    cluster = Cluster(kind, release="3.5")
    for member in cluster.members:
        member.command = lambda command=member.command: [shim, "467000-933000", *command()]
    try:
        for member in cluster.members:
            member.start(wait=False)
        channels = [api.channel(member) for member in cluster.members]
        stubs = [api.grpc.KVStub(channel) for channel in channels]
        request = api.pb.PutRequest(key=b"key", value=b"value")
        for stub in stubs:
            eventually("a first write", lambda stub=stub: stub.Put(request, timeout=10), seconds=180)
        term = status(api, leader_among(api, cluster.members)).raftTerm
        calls = []
        for number in range(WRITES):
            calls.append(stubs[number % 3].Put.future(request, timeout=5))
            time.sleep(1 / WRITES_PER_SECOND)
        acknowledged = sum(call.exception() is None for call in calls)
        for channel in channels:
            channel.close()
        return acknowledged, max(status(api, member).raftTerm for member in cluster.members) - term
    finally:
        cluster.close()


@pytest.mark.long
def test_slow_disks_acknowledge_as_much_as_with_etcd(api, tmp_path):  # noqa: F811
    shim = slow_sync.build(tmp_path)
    results = {kind: measure(api, kind, shim) for kind in ("etcd", "martlet")}
    print(f"acknowledged of {WRITES}, and new terms: {results}")
    assert results["martlet"][0] >= results["etcd"][0] and results["martlet"][1] <= results["etcd"][1]
