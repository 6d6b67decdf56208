"""No event loop waits for a disk. Each kind of write and sync hangs in turn, for as long as the
checks take: heartbeats, lease renewals, serializable reads, /livez and /metrics continue on every
connection. So do forwarding and watches, until the member lags and sends their clients elsewhere."""

import concurrent.futures
import contextlib
import os
import queue
import threading
import urllib.error
import urllib.request

import grpc
import pytest
from cluster_load import Load, eventually, status
from harness import STEADY, Cluster, paused
from support.fixtures import api  # noqa: F401
from support.hung_disk import HungDisk, build_library
from support.lagging import is_lagging, is_not_executed
from support.leadership import lead

pytestmark = pytest.mark.slow

# A call that waits for the hung disk never ends, so this only has to outlast a busy machine.
SECONDS = 30
# Members flush often, and one that falls behind needs a snapshot.
FLAGS = ["--snapshot-count=20", "--snapshot-catchup-entries=5"]


@pytest.fixture(scope="module")
def library(tmp_path_factory):
    return build_library(tmp_path_factory.mktemp("hung-disk"))


def put(api, member, key, value=b"v", lease=0):  # noqa: F811
    def attempt():
        with api.channel(member) as channel:
            return api.grpc.KVStub(channel).Put(
                api.pb.PutRequest(key=key, value=value, lease=lease), timeout=5).header.revision
    return eventually("a put", attempt)


@contextlib.contextmanager
def unless_sent_elsewhere(is_possible):
    try:
        yield
    except grpc.RpcError as error:
        assert is_possible and is_not_executed(error), error


class Checks(contextlib.ExitStack):
    """What must work at a member whose disk hangs, on at least one connection per event loop."""

    def __init__(self, api, member, others):  # noqa: F811
        super().__init__()
        self.api, self.member, self.others = api, member, others
        self.channels = [self.enter_context(api.channel(member)) for _ in range(2 * os.cpu_count())]
        with api.patient(member) as channel:
            self.lease = api.grpc.LeaseStub(channel).LeaseGrant(
                api.pb.LeaseGrantRequest(TTL=200), timeout=SECONDS).ID
        put(api, member, b"leased", lease=self.lease)
        self.forwarded = 0

    def local(self, is_leaderless=lambda: False):
        pb, stubs = self.api.pb, self.api.grpc
        for channel in self.channels:
            read = stubs.KVStub(channel).Range(
                pb.RangeRequest(key=b"leased", serializable=True), timeout=SECONDS)
            assert read.count == 1
            create = pb.WatchCreateRequest(key=b"\0", range_end=b"\0",
                                           start_revision=read.header.revision)
            watch = stubs.WatchStub(channel).Watch(
                iter([pb.WatchRequest(create_request=create)]), timeout=SECONDS)
            with unless_sent_elsewhere(is_possible=bool(self.others)):
                assert next(watch).created
                response = next(watch)
                assert response.events or response.compact_revision
            watch.cancel()
            assert eventually(
                "a renewal", lambda channel=channel: is_leaderless() or self.renew(channel), SECONDS)
        for path in ("livez", "metrics"):
            for _ in self.channels:
                url = f"http://{self.member.endpoint}/{path}"
                with urllib.request.urlopen(url, timeout=SECONDS) as response:
                    assert response.read()

    def renew(self, channel):
        request = self.api.pb.LeaseKeepAliveRequest(ID=self.lease)
        # Successive hangs can keep the member behind for so long that it sends renewals elsewhere too.
        with unless_sent_elsewhere(is_possible=is_lagging(self.member)):
            return next(self.api.grpc.LeaseStub(channel).LeaseKeepAlive(iter([request]), timeout=5)).TTL
        return True

    def forwarding(self, unless):
        """A put that the member receives is committed by the others."""
        pb, stubs = self.api.pb, self.api.grpc
        self.forwarded += 1
        key = b"forwarded/%d" % self.forwarded
        calls = []

        def is_committed():
            calls.append(stubs.KVStub(self.channels[0]).Put.future(pb.PutRequest(key=key)))
            with self.api.channel(self.others[0]) as channel:
                return stubs.KVStub(channel).Range(pb.RangeRequest(key=key), timeout=5).count
        eventually("a forwarded put", lambda: unless() or is_lagging(self.member) or is_committed(), SECONDS)
        for call in calls:
            call.cancel()


def maintain(api, member, request):  # noqa: F811
    """Repeats a call, which may time out while the disk hangs."""
    def attempt():
        with api.channel(member) as channel:
            if isinstance(request, api.pb.DefragmentRequest):
                return api.grpc.MaintenanceStub(channel).Defragment(request, timeout=SECONDS)
            try:
                return api.grpc.KVStub(channel).Compact(request, timeout=SECONDS)
            except grpc.RpcError as error:
                return error.code() == grpc.StatusCode.OUT_OF_RANGE
    eventually("maintenance", attempt)


def work(api, member, is_idle, keep_role):  # noqa: F811
    """Makes the member write its log, change segments, flush, compact and defragment."""
    for number in range(30):
        revision = put(api, member, b"small", b"%d" % number)
        keep_role()
    for _ in range(10):
        put(api, member, b"large", os.urandom(1 << 20))
        keep_role()
    if is_idle:
        # The watchers of the load do not expect a compaction.
        maintain(api, member, api.pb.CompactionRequest(revision=revision, physical=True))
    maintain(api, member, api.pb.DefragmentRequest())


def hang_in_turn(disk, workload, check):
    """Runs `check` while each call of `workload` hangs."""
    disk.wanted = lambda site: True
    pool = concurrent.futures.ThreadPoolExecutor(1)
    done = pool.submit(workload)
    try:
        while not done.done() or not disk.hanging.empty():
            try:
                site, link = disk.hanging.get(timeout=0.05)
            except queue.Empty:
                continue
            with link:
                print(site)
                assert site.thread.startswith("martlet-"), f"{site} is not on a thread of its own"
                check(site)
            disk.released.add(site)
        done.result()
    finally:
        disk.wanted = lambda site: False
        pool.shutdown(wait=False)


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_idle", [True, False], ids=["idle", "load"])
@pytest.mark.parametrize("role", ["single", "leader", "follower"])
def test_each_write_hangs(api, library, role, is_idle):  # noqa: F811
    cluster = Cluster("martlet", size=1 if role == "single" else 3, flags=list(FLAGS))
    member, *others = cluster.members
    with (HungDisk(member, library) as disk, cluster, Checks(api, member, others) as checks,
          contextlib.ExitStack() as stack):
        if others:
            lead(api, cluster, member if role == "leader" else others[0])
        if not is_idle:
            stack.enter_context(Load(api, cluster.members, clients=3)).wait_for_progress()

        is_moving_leader = threading.Event()

        def is_stuck_in_election():
            """A member whose log hangs in an election cannot finish it, and knows no leader."""
            return any(site.thread == "martlet-log" and (
                is_moving_leader.is_set() or (site.call == "fdatasync" and "witness" in site.file))
                for site in disk.seen - disk.released)

        def may_be_installing_a_snapshot():
            """A member that has fallen behind forwards nothing while it moves the leader's snapshot
            into place. The move also waits for a write to the store's file that is in progress."""
            hanging = {site.thread for site in disk.seen - disk.released}
            has_snapshot = any(site.thread == "martlet-intake" for site in disk.seen.copy())
            return "martlet-replica" in hanging or (
                has_snapshot and bool(hanging & {"martlet-store", "martlet-convert"}))

        def check(site):
            checks.local(is_leaderless=is_stuck_in_election)
            if others:
                checks.forwarding(
                    unless=lambda: is_stuck_in_election() or may_be_installing_a_snapshot())

        def keep_role():
            # A leader whose log has hung has transferred the leadership.
            if others:
                is_moving_leader.set()
                lead(api, cluster, member if role == "leader" else others[0])
                is_moving_leader.clear()

        hang_in_turn(disk, lambda: work(api, member, is_idle, keep_role), check)
        calls = {(site.call, site.thread) for site in disk.seen}
        assert {("fdatasync", "martlet-log"), ("fdatasync", "martlet-store")} <= calls
        assert "rename" in {site.call for site in disk.seen}


@pytest.mark.exhaustive
def test_installing_a_snapshot(api, library):  # noqa: F811
    """The replica waits while the leader's snapshot is moved into place, but no event loop does."""
    # A waiting replica would not learn of a new leader, to which the renewals must go.
    cluster = Cluster("martlet", flags=[*FLAGS, STEADY])
    member, *others = cluster.members
    with HungDisk(member, library) as disk, cluster, Checks(api, member, others) as checks:
        lead(api, cluster, others[0])
        with paused(member.process), api.patient(others[0]) as channel:
            # More than the leader sends without an acknowledgement.
            for _ in range(600):
                api.grpc.KVStub(channel).Put(api.pb.PutRequest(key=b"missed"), timeout=SECONDS)
            disk.wanted = lambda site: True
        hang_in_turn(disk, lambda: put(api, member, b"last"), lambda site: checks.local())
        assert ("rename", "/data/member/db/store.mdb") in {(s.call, s.file) for s in disk.seen}


def test_a_leader_replicates_while_it_syncs(api, library):  # noqa: F811
    """Without a transfer of leadership, which the long election timeout prevents."""
    cluster = Cluster("martlet")
    _, member, other = cluster.members
    for patient in (member, other):
        patient.flags.append("--election-timeout=50000")
    with HungDisk(member, library) as disk, cluster:
        lead(api, cluster, member)
        term = status(api, member).raftTerm
        disk.wanted = lambda site: site.call == "fdatasync" and site.file.endswith(".log")
        for number in range(20):
            with api.channel(other) as channel:
                kv = api.grpc.KVStub(channel)
                kv.Put(api.pb.PutRequest(key=b"k", value=b"%d" % number), timeout=SECONDS)
                # A linearizable read needs a round of heartbeats.
                read = kv.Range(api.pb.RangeRequest(key=b"k"), timeout=SECONDS)
            assert (read.kvs[0].value, read.header.raft_term) == (b"%d" % number, term)
        disk.hanging.get(timeout=SECONDS)[1].close()


def test_the_health_check_of_a_follower_that_cannot_apply_fails(api, library):  # noqa: F811
    cluster = Cluster("martlet")
    leader, member, _ = cluster.members
    with HungDisk(member, library) as disk, cluster:
        lead(api, cluster, leader)
        disk.wanted = lambda site: site.call == "fdatasync" and site.file.endswith(".log")
        put(api, leader, b"k")
        with pytest.raises(urllib.error.HTTPError, match="503"):
            urllib.request.urlopen(f"http://{member.endpoint}/health", timeout=SECONDS)
        disk.hanging.get(timeout=SECONDS)[1].close()
