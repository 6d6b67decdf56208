"""Operations on all keys of a member in a cgroup of 128 MiB."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator

import grpc
import pytest
from cluster_load import check_equal_stores, eventually
from harness import STEADY, Cluster, Member
from member_tools import tool
from semantics import CHANNEL_OPTIONS
from support import bulk, fixtures, unlinted
from support.memory_limit import confine, nested_group

pytestmark = pytest.mark.root

api = fixtures.api
small_disk = unlinted.small_disk

COUNT = 200_000
KEY_BYTES = 204
ALL = {"key": bulk.FIRST_KEY, "range_end": bulk.END_KEY}
CALL = {"timeout": 120, "wait_for_ready": True}


def connect(member: Member) -> grpc.Channel:
    return grpc.insecure_channel(member.endpoint, options=CHANNEL_OPTIONS)


def count_keys(api, member: Member) -> int:
    with connect(member) as channel:
        return api.grpc.KVStub(channel).Range(api.pb.RangeRequest(**ALL, count_only=True), **CALL).count


@contextlib.contextmanager
def limited_cluster(size: int, *flags: str) -> Iterator[Cluster]:
    with contextlib.ExitStack() as stack:
        cluster = Cluster("martlet", size=size, flags=[bulk.FLAG, STEADY, *flags])
        for member in cluster.members:
            confine(member, stack.enter_context(nested_group()))
        yield stack.enter_context(cluster)
        assert [member.process.poll() for member in cluster.members] == [None] * size


def delete(api, channel: grpc.Channel) -> None:
    assert api.grpc.KVStub(channel).DeleteRange(api.pb.DeleteRangeRequest(**ALL), **CALL).deleted == COUNT


def delete_with_previous_pairs(api, channel: grpc.Channel) -> None:
    response = api.grpc.KVStub(channel).DeleteRange(api.pb.DeleteRangeRequest(**ALL, prev_kv=True), **CALL)
    assert len(response.prev_kvs) == COUNT and response.prev_kvs[-1].value == bulk.value(COUNT - 1, 10)


def list_and_delete(api, channel: grpc.Channel) -> None:
    listing = api.pb.RequestOp(request_range=api.pb.RangeRequest(**ALL, keys_only=True))
    deletion = api.pb.RequestOp(request_delete_range=api.pb.DeleteRangeRequest(**ALL))
    response = api.grpc.KVStub(channel).Txn(api.pb.TxnRequest(success=[listing, deletion, listing]), **CALL)
    assert [len(response.responses[place].response_range.kvs) for place in (0, 2)] == [COUNT, 0]


@pytest.mark.parametrize(("size", "operation"), [
    (1, delete_with_previous_pairs),
    pytest.param(3, delete, marks=pytest.mark.exhaustive),
    pytest.param(3, list_and_delete, marks=pytest.mark.exhaustive),
])
def test_all_keys_are_deleted_and_compacted(api, size, operation):
    with limited_cluster(size) as cluster, connect(cluster.members[0]) as channel:
        bulk.fill(channel, COUNT, KEY_BYTES, 10)
        operation(api, channel)
        kv = api.grpc.KVStub(channel)
        revision = kv.Put(api.pb.PutRequest(key=b"later"), **CALL).header.revision
        kv.Compact(api.pb.CompactionRequest(revision=revision, physical=True), **CALL)
        check_equal_stores(api, cluster.members)


@pytest.mark.exhaustive
def test_a_lease_with_all_keys_is_revoked(api):
    with limited_cluster(1) as cluster, connect(cluster.members[0]) as channel:
        leases = api.grpc.LeaseStub(channel)
        lease = leases.LeaseGrant(api.pb.LeaseGrantRequest(TTL=3600), **CALL).ID
        bulk.fill(channel, COUNT // 2, KEY_BYTES, 10, lease)
        leases.LeaseRevoke(api.pb.LeaseRevokeRequest(ID=lease), **CALL)
        assert cluster.members[0].stop() in (0, -15)
        assert count_keys(api, cluster.members[0].start()) == 0


@pytest.mark.exhaustive
def test_a_sorted_range_needs_memory_only_for_its_limit(api):
    with limited_cluster(1) as cluster, connect(cluster.members[0]) as channel:
        count = 300_000
        bulk.fill(channel, count, 16, 300)
        request = api.pb.RangeRequest(**ALL, limit=1, sort_target="VALUE", sort_order="ASCEND")
        response = api.grpc.KVStub(channel).Range(request, **CALL)
        assert response.kvs[0].value == min(bulk.value(number, 300) for number in range(count))
        assert (response.count, response.more) == (count, True)


@pytest.mark.exhaustive
def test_a_kill_between_two_pieces_loses_and_repeats_nothing(api, tmp_path):
    with limited_cluster(1) as cluster, connect(cluster.members[0]) as channel:
        member, = cluster.members
        bulk.fill(channel, COUNT, KEY_BYTES, 10)
        member.stop()
        member.start()
        store = f"{member.directory}/data/member/db/store.mdb"
        size = os.stat(store).st_size
        delete(api, channel)
        revision = COUNT // bulk.TXN_KEYS + 2
        eventually("some pieces", lambda: os.stat(store).st_size > size + (8 << 20), pause=0.001)
        member.kill()
        # A tool sees the store before or after the deletion, and never a part of it.
        copy = shutil.copytree(f"{member.directory}/data", tmp_path / "copy")
        subprocess.run([tool("martletutl"), "snapshot", "save", f"--data-dir={copy}", tmp_path / "saved.db"],
                       check=True, capture_output=True)
        member.start()
        kv = api.grpc.KVStub(channel)
        response = kv.Range(api.pb.RangeRequest(**ALL, count_only=True), **CALL)
        assert (response.count, response.header.revision) == (0, revision)
        before = api.pb.RangeRequest(**ALL, count_only=True, revision=revision - 1)
        assert kv.Range(before, **CALL).count == COUNT
        member.stop()
        assert count_keys(api, member.start()) == 0 and "damaged" not in member.whole_log()


@pytest.mark.exhaustive
def test_a_start_on_a_disk_that_became_full_between_two_pieces(api, small_disk, tmp_path):
    with contextlib.closing(Member("martlet", [bulk.FLAG], data_dir=small_disk)) as member:
        member.log_name = str(tmp_path / "server.log")
        with connect(member.start()) as channel:
            bulk.fill(channel, COUNT, KEY_BYTES, 10)
            member.stop()
            member.start()
            filler = unlinted.fill(small_disk)
            delete(api, channel)
        eventually("a failed flush", lambda: "flush failed" in member.whole_log())
        member.kill()
        assert count_keys(api, member.start()) == 0
        os.remove(filler)
        member.stop()
        assert count_keys(api, member.start()) == 0 and "damaged" not in member.whole_log()


@pytest.mark.exhaustive
def test_a_snapshot_replaces_an_index_that_fills_half_of_the_memory(api):
    with limited_cluster(3, "--snapshot-count=10", "--experimental-snapshot-catchup-entries=5") as cluster:
        leader = cluster.leader()
        follower = next(member for member in cluster.members if member is not leader)
        with connect(leader) as channel:
            bulk.fill(channel, COUNT, KEY_BYTES, 10)
            assert count_keys(api, follower) == COUNT
            follower.stop()
            for _ in range(100):
                api.grpc.KVStub(channel).Put(api.pb.PutRequest(key=b"other", value=os.urandom(200_000)), **CALL)
        follower.start()
        check_equal_stores(api, cluster.members)
        assert "received and saved database snapshot" in follower.whole_log()
