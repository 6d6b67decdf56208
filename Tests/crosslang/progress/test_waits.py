"""No wait of a member is endless, and a lack of threads does not end it."""

import contextlib
import os
import pathlib

import grpc
import pytest
from cluster_load import eventually
from damage import get
from harness import Cluster, Member, etcdctl
from member_tools import martletctl
from support import fixtures, preload
from support.slow_sync import FaultyDisk
from support.status import Operator

api, sync_program = fixtures.api, fixtures.sync_program
pytestmark = pytest.mark.slow


def test_internal_reads_time_out(api):
    """Without a quorum, the member cannot send these calls elsewhere."""
    import limits_pb2
    import limits_pb2_grpc
    import settings_pb2
    import settings_pb2_grpc

    with Cluster("martlet") as cluster, api.channel(member := cluster.members[0]) as channel:
        lease = api.grpc.LeaseStub(channel).LeaseGrant(api.pb.LeaseGrantRequest(TTL=600), timeout=60).ID
        for other in cluster.members[1:]:
            other.kill()
        calls = [api.grpc.LeaseStub(channel).LeaseTimeToLive.future(api.pb.LeaseTimeToLiveRequest(ID=lease)),
                 limits_pb2_grpc.LimitsStub(channel).ListLimits.future(limits_pb2.ListLimitsRequest()),
                 settings_pb2_grpc.SettingsStub(channel).ListSettings.future(settings_pb2.ListSettingsRequest())]
        for call in calls:
            assert call.exception(60).code() == grpc.StatusCode.UNAVAILABLE
        assert get(member, "/livez")[0] == 200


@pytest.mark.exhaustive
def test_a_stop_on_a_hung_disk_ends(sync_program):
    member = Member("martlet")
    disk = FaultyDisk(member, sync_program)
    with member:
        etcdctl(member, "put", "k", "v")
        with disk.being("hung"):
            member.process.terminate()
            assert member.process.wait(90) == 1
        assert "has not stopped in time" in member.whole_log()
        assert etcdctl(member.start(), "get", "k").stdout == "k\nv\n"


@pytest.mark.exhaustive
def test_a_stop_on_a_slow_disk_finishes(api, sync_program):
    """The next segment of the log and the last flush take longer than a stop waits for a hung disk."""
    member = Member("martlet")
    disk = FaultyDisk(member, sync_program)
    with member, api.channel(member) as channel:
        disk.set(sync_seconds=1)
        requests = [api.pb.PutRequest(key=b"%d" % number, value=os.urandom(1 << 20)) for number in range(24)]
        puts = [api.grpc.KVStub(channel).Put.future(request, timeout=60) for request in requests]
        for put in puts:
            put.exception()
        member.process.terminate()
        assert member.process.wait(300) == 0, member.log()


def with_thread_limit(file: pathlib.Path) -> Member:
    member = Member("martlet")
    prefix = preload.words(pathlib.Path(__file__).with_name("thread_limit.c"), THREADS_MAX_FILE=file)
    member.command = lambda command=member.command: [*prefix, *command()]
    return member


def test_a_member_survives_a_lack_of_threads(tmp_path):
    file = tmp_path / "limit"
    with with_thread_limit(file) as member:
        Operator(member).wait_until_healthy()
        file.write_text("0 ")

        def use() -> bool:
            assert get(member, "/metrics")[0] == 200
            martletctl(member, "status", check=False)
            etcdctl(member, "put", "k", "v")
            return member.process.poll() is not None or file.stat().st_size >= 8
        eventually("several threads fail to start", use)
        assert member.process.poll() is None, member.log()
        file.unlink()
        assert Operator(member).wait_until_healthy()["members"][0]["report"]["disk_free_bytes"] > 0


@pytest.mark.exhaustive
def test_a_start_with_too_few_threads_fails_with_a_message(tmp_path):
    """With fewer than these, Swift's runtime waits for its own."""
    file = tmp_path / "limit"
    for limit in range(8, 200):
        file.write_text(f"{limit} ")
        with contextlib.closing(with_thread_limit(file)) as member:
            member.start(wait=False)
            eventually("the start ends", lambda member=member: member.process.poll() is not None or member.is_healthy())
            if member.process.poll() is None:
                break
            assert member.process.returncode == 1 and "cannot start the thread" in member.log(), (limit, member.log())
    assert 8 < limit < 199
