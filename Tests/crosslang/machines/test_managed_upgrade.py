"""A managed cluster of the last release is upgraded and downgraded member by member, while a client writes."""

import concurrent.futures
import json
import threading

import damage
import pytest
from cluster_load import eventually
from harness import STEADY
from managed import ManagedCluster, ManagedMember
from support.releases import run_release
from support.status import Operator

pytestmark = pytest.mark.release

# A member that misses a few writes needs a snapshot. The level is held, so that the way back stays open.
FLAGS = [STEADY, "--max-feature-level=8", "--snapshot-count=5", "--snapshot-catchup-entries=5"]
MISSED_WRITES = 20


def leads(cluster: ManagedCluster, member: ManagedMember) -> bool:
    status = json.loads(cluster.eventually("endpoint", "status", "-w=json", at=member))[0]["Status"]
    return status["header"]["member_id"] == status.get("leader")


def test_there_and_back():
    acknowledged: list[str] = []
    stopping = threading.Event()

    def write() -> None:
        """A put that fails is repeated with the same key."""
        while not stopping.is_set():
            key = f"load/{len(acknowledged):06}"
            cluster.eventually(f"--endpoints={','.join(member.endpoint for member in cluster.members)}", "put", key, "v")
            acknowledged.append(key)

    def replace(member: ManagedMember, is_released: bool) -> None:
        snapshots = len(damage.logged(member, "applied snapshot"))
        assert member.stop() == 0, member.log()
        count = len(acknowledged)
        eventually("more writes than the log keeps", lambda: len(acknowledged) > count + MISSED_WRITES)
        if is_released:
            run_release(member)
        else:
            del member.command
        member.start()
        eventually("a snapshot", lambda: len(damage.logged(member, "applied snapshot")) > snapshots)
        Operator(cluster).wait_until_healthy()

    with ManagedCluster(0, flags=FLAGS) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        run_release(cluster.member("a")).start()
        for name in "bc":
            run_release(cluster.member(name, cluster.invite())).start()
        Operator(cluster).wait_until_healthy()
        writer = pool.submit(write)
        try:
            for is_released in (False, True):
                # The leader last, so that each release sends snapshots to the other.
                for member in sorted(cluster.members, key=lambda member: leads(cluster, member)):
                    replace(member, is_released)
        finally:
            stopping.set()
        writer.result()
        for member in cluster.members:
            assert cluster.eventually("get", "--prefix", "load/", "--keys-only", at=member).split() == acknowledged
