"""A member that resumes after a pause must not delete the key with which a contender has won at another member."""

import contextlib
import importlib
import subprocess
import time

import pytest
from cluster_load import PATIENCE_SECONDS, eventually
from harness import STEADY, Cluster, Member, paused
from member_tools import tool
from support import fixtures

api = fixtures.api
pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def cluster():
    with Cluster("martlet", flags=[STEADY]) as running:
        yield running


class Queue:
    """The contenders of one lock or election."""

    def __init__(self, api, cluster: Cluster, name: bytes):
        self.api, self.name = api, name
        self.leader = cluster.leader()
        self.victim, self.spare = (member for member in cluster.members if member is not self.leader)
        self.channels = {member: api.patient(member) for member in cluster.members}
        self.leases = api.grpc.LeaseStub(self.channels[self.leader])

    def grant(self) -> int:
        return self.leases.LeaseGrant(self.api.pb.LeaseGrantRequest(TTL=600)).ID

    def revoke(self, lease: int) -> None:
        self.leases.LeaseRevoke(self.api.pb.LeaseRevokeRequest(ID=lease))

    def enter(self, method: str, member: Member, lease: int):
        service = {"Lock": "Lock", "Campaign": "Election"}[method]
        pb, stubs = (importlib.import_module(f"v3{service.lower()}_{end}") for end in ("pb2", "pb2_grpc"))
        stub = getattr(stubs, f"{service}Stub")(self.channels[member])
        request = getattr(pb, f"{method}Request")(name=self.name, lease=lease)
        return getattr(stub, method).future(request, PATIENCE_SECONDS)

    def keys(self) -> list:
        return self.api.grpc.KVStub(self.channels[self.victim]).Range(self.api.pb.RangeRequest(
            key=self.name + b"/", range_end=self.name + b"0", sort_order="ASCEND", sort_target="CREATE")).kvs

    def wait_for_versions(self, *versions: int) -> None:
        eventually("the contenders' keys", lambda: tuple(kv.version for kv in self.keys()) == versions)

    def leases_after_cleanup(self) -> list[int]:
        """A correct cleanup has no effect to wait for, so the resumed member makes several writes of its own."""
        for _ in range(5):
            self.api.grpc.KVStub(self.channels[self.victim]).Put(self.api.pb.PutRequest(key=b"filler"))
            time.sleep(0.05)
        return [kv.lease for kv in self.keys()]


@pytest.fixture
def queue(api, cluster, key):
    contenders = Queue(api, cluster, key + b"queue")
    yield contenders
    for channel in contenders.channels.values():
        channel.close()


@pytest.mark.parametrize("method", ["Lock", "Campaign"])
@pytest.mark.parametrize("is_delayed", [False, True], ids=["before_retry", "after_retry"])
def test_abandoned_call_keeps_the_winners_key(queue, method, is_delayed):
    first, second, third = (queue.grant() for _ in range(3))
    queue.enter(method, queue.leader, first).result()
    retry = None
    if is_delayed:
        retry = queue.enter(method, queue.leader, second)
        queue.wait_for_versions(1, 1)
    abandoned = queue.enter(method, queue.victim, second)
    queue.wait_for_versions(1, 1 + is_delayed)
    successor = queue.enter(method, queue.leader, third)
    queue.wait_for_versions(1, 1 + is_delayed, 1)
    with paused(queue.victim.process):
        abandoned.cancel()
        queue.revoke(first)
        (retry or queue.enter(method, queue.leader, second)).result()
    assert queue.leases_after_cleanup() == [second, third]
    assert not successor.done()
    queue.revoke(second)
    successor.result()


def test_martletctl_lock_runs_one_command_at_a_time(queue, tmp_path):
    with contextlib.ExitStack() as stack:
        def lock(name: str, *members: Member) -> subprocess.Popen:
            """Its command creates the file `name`, and runs until that is deleted."""
            process = stack.enter_context(subprocess.Popen(
                [tool("martletctl"), "--endpoints=" + ",".join(member.endpoint for member in members),
                 "lock", "--ttl=600", queue.name, "--",
                 "/bin/sh", "-c", f": > {name}; while [ -e {name} ]; do sleep 0.1; done"], cwd=tmp_path, env={}))
            stack.callback(process.terminate)
            return process

        first = queue.grant()
        queue.enter("Lock", queue.leader, first).result()
        # With its other endpoint down, the second contender must wait at the victim.
        queue.spare.kill()
        second = lock("second", queue.victim, queue.spare)
        queue.wait_for_versions(1, 1)
        lock("third", queue.leader)
        queue.wait_for_versions(1, 1, 1)
        queue.spare.start()
        waiting = [kv.lease for kv in queue.keys()[1:]]
        with paused(queue.victim.process):
            queue.revoke(first)
            eventually("the second command", (tmp_path / "second").exists)
        assert queue.leases_after_cleanup() == waiting
        assert not (tmp_path / "third").exists()
        (tmp_path / "second").unlink()
        assert second.wait(PATIENCE_SECONDS) == 0
        eventually("the third command", (tmp_path / "third").exists)
