"""Leases while the leader stays in office, but confirms renewals late or not at all. Only in the long form."""

import contextlib
import itertools
import pathlib
import subprocess
import threading
import time

import grpc
import pytest
from cluster_load import eventually, status
from harness import Cluster
from support import slow_sync
from support.fixtures import api  # noqa: F401

pytestmark = [pytest.mark.long, pytest.mark.may_skip("has stalled")]

TTL_SECONDS = 3
PAIRS = 30_000


def test_a_renewed_lease_survives_a_long_entry_at_both_followers(api, tmp_path):  # noqa: F811
    pb, cluster = api.pb, Cluster("martlet")
    for member in cluster.members:
        library = tmp_path / f"{member.name}.so"
        subprocess.run(["clang", "-shared", "-fPIC", f'-DMARKER="{tmp_path / member.name}"', "-o", library,
                        pathlib.Path(__file__).with_name("cold_store.c")], check=True)
        member.command = lambda command=member.command, library=library: ["env", f"LD_PRELOAD={library}", *command()]
    with cluster:
        with api.patient(cluster.members[0]) as channel:
            for start in range(0, PAIRS, 120):
                puts = [pb.RequestOp(request_put=pb.PutRequest(key=b"cold/%d" % number, value=b"v"))
                        for number in range(start, start + 120)]
                eventually("a write", lambda puts=puts: api.grpc.KVStub(channel).Txn(pb.TxnRequest(success=puts)))
        # The restart empties the memtables.
        for member in cluster.members:
            member.stop()
        leader = cluster.start().leader()
        markers = [tmp_path / member.name for member in cluster.members if member is not leader]
        with api.patient(leader) as channel:
            kv, leases = api.grpc.KVStub(channel), api.grpc.LeaseStub(channel)
            term = status(api, leader).raftTerm
            compare = pb.Compare(key=b"cold/", range_end=b"cold0", target=pb.Compare.VALUE, value=b"v")
            for marker in markers:
                marker.touch()
            renewals, times = [], [time.monotonic()]
            lease = leases.LeaseGrant(pb.LeaseGrantRequest(TTL=TTL_SECONDS), timeout=60).ID
            entry = kv.Txn.future(pb.TxnRequest(compare=[compare], success=puts[:1]), timeout=60)
            # Renewals overlap, so that some are in flight when the followers return.
            for number in range(10 * (TTL_SECONDS + 5)):
                if number == 10 * (TTL_SECONDS + 3):
                    for marker in markers:
                        marker.unlink()
                renewals.append(leases.LeaseKeepAlive(iter([pb.LeaseKeepAliveRequest(ID=lease)]), timeout=60))
                times.append(time.monotonic())
                time.sleep(0.1)
            entry.exception()
            granted = []
            for call in renewals:
                with contextlib.suppress(grpc.RpcError):
                    granted.append(next(call).TTL)
            if max(later - earlier for earlier, later in itertools.pairwise(times)) > 1:
                pytest.skip("this process has stalled, so the lease may expire")
            assert granted and 0 not in granted, f"the term was {term}, and is {status(api, leader).raftTerm}"


def test_a_leader_whose_disk_is_slower_than_the_others_renews_and_expires_leases(api, tmp_path):  # noqa: F811
    shim = slow_sync.build(tmp_path)
    pb, cluster = api.pb, Cluster("martlet")
    slow = cluster.members[0]
    slow.command = lambda command=slow.command: [shim, "1100000", *command(), "--leader-priority=1"]
    with contextlib.closing(cluster), api.patient(cluster.members[1]) as channel:
        for member in cluster.members:
            member.start(wait=False)
        kv, leases = api.grpc.KVStub(channel), api.grpc.LeaseStub(channel)
        eventually("the slow leader", lambda: (state := status(api, slow)).leader == state.header.member_id, 180)
        kept = eventually("a lease", lambda: leases.LeaseGrant(pb.LeaseGrantRequest(TTL=3600), timeout=60)).ID
        stopping = threading.Event()

        def write() -> None:
            while not stopping.wait(0.02):
                with contextlib.suppress(grpc.RpcError):
                    kv.Put(pb.PutRequest(key=b"load"), timeout=10)

        writer = threading.Thread(target=write)
        writer.start()
        try:
            left = eventually("a lease", lambda: leases.LeaseGrant(pb.LeaseGrantRequest(TTL=5), timeout=60)).ID
            renewal = pb.LeaseKeepAliveRequest(ID=kept)
            eventually("a renewal", lambda: next(leases.LeaseKeepAlive(iter([renewal]), timeout=10)).TTL)
            eventually("the expiry", lambda: left not in [
                lease.ID for lease in leases.LeaseLeases(pb.LeaseLeasesRequest(), timeout=10).leases], pause=0.5)
        finally:
            stopping.set()
            writer.join()
