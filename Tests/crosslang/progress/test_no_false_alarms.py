"""Members keep their clients unless others would serve them better."""

import concurrent.futures
import contextlib
import itertools
import json
import os
import subprocess
import time

import pytest
from cluster_load import Load, eventually
from harness import STEADY, Cluster, Member, etcdctl, paused
from member_tools import succeed, tool
from support import bulk, fixtures
from support.lagging import WARNING
from support.leadership import lead
from support.load_clients import repeating
from support.releases import run_release
from support.slow_sync import FaultyDisk
from support.status import Operator

api, sync_program = fixtures.api, fixtures.sync_program
pytestmark = pytest.mark.slow


def assert_nobody_lagged(members: list[Member]) -> None:
    assert not [member.name for member in members if WARNING in member.whole_log()]


def applied_index(member: Member) -> int:
    return json.loads(etcdctl(member, "endpoint", "status", "-w", "json").stdout)[0]["Status"]["raftAppliedIndex"]


def put(member) -> None:
    etcdctl(member, "put", "k", "v")


@pytest.mark.lengthy
def test_a_short_hang_and_a_pause(api, sync_program):
    """With this election timeout, a member may be behind for eight seconds. The time in which it is paused does not count."""
    cluster = Cluster("martlet", flags=[STEADY])
    leader, member, _ = cluster.members
    disk = FaultyDisk(member, sync_program)
    with cluster:
        lead(api, cluster, leader)
        with repeating(lambda: put(leader), pause=0.1):
            with disk.being("hung"):
                time.sleep(2)
            put(member)
            with paused(member.process):
                time.sleep(9)
            put(member)
        assert_nobody_lagged(cluster.members)


@pytest.mark.parametrize("size, misses_a_write", [(1, False), (3, False), pytest.param(3, True, marks=pytest.mark.exhaustive)])
def test_all_disks_hang(sync_program, size, misses_a_write):
    """Only a member that is behind when its disk hangs may lag. The entries of the start can still be in flight then."""
    cluster = Cluster("martlet", size=size)
    first = cluster.members[0]
    *other_disks, last_disk = [FaultyDisk(member, sync_program) for member in cluster.members]
    with cluster:
        with contextlib.ExitStack() as stack:
            stack.enter_context(last_disk.being("hung"))
            if misses_a_write:
                eventually("a write without the last member", lambda: put(first) is None)
            for disk in other_disks:
                stack.enter_context(disk.being("hung"))
            assert etcdctl(first, "--command-timeout=7s", "put", "k", "v", check=False).returncode != 0
            applied = {member: applied_index(member) for member in cluster.members}
        eventually("a write", lambda: put(first) is None)
        assert_nobody_lagged([member for member in cluster.members if applied[member] == max(applied.values())])


@pytest.mark.exhaustive
def test_all_disks_are_slow(sync_program):
    """While no request fails, that is only a note."""
    cluster = Cluster("martlet", flags=[STEADY])
    disks = [FaultyDisk(member, sync_program) for member in cluster.members]
    with cluster:
        for disk in disks:
            disk.set(sync_seconds=0.4)
        with repeating(lambda: put(cluster.members[0])):
            operator = Operator(cluster)
            assert operator.wait_for_code("disk-slow")["severity"] == "note"
            report = operator.wait_until_healthy()["members"][0]["report"]
        syncs = report["progress"]["syncs"]
        assert syncs["slow_microseconds"] >= 400_000 * syncs["slow_count"] > 0
        assert_nobody_lagged(cluster.members)


@pytest.mark.exhaustive
def test_a_long_deletion(api):
    with Cluster("martlet", flags=[bulk.FLAG]) as cluster, api.patient(cluster.members[0]) as channel:
        bulk.fill(channel, 2_000_000, 48, 8)
        Operator(cluster).wait_until_healthy()
        before = [member.whole_log().count(WARNING) for member in cluster.members]
        deletion = api.pb.DeleteRangeRequest(key=bulk.FIRST_KEY, range_end=bulk.END_KEY)
        assert api.grpc.KVStub(channel).DeleteRange(deletion, timeout=120).deleted == 2_000_000
        Operator(cluster).wait_until_healthy()
        assert [member.whole_log().count(WARNING) for member in cluster.members] == before


@pytest.mark.exhaustive
def test_leadership_transfers(api):
    with Cluster("martlet") as cluster:
        operator, turns = Operator(cluster), itertools.cycle(cluster.members)
        with repeating(lambda: lead(api, cluster, next(turns)), pause=0.02):
            verdicts = [operator.status() for _ in range(600)]
        assert not [verdict["problems"] for verdict in verdicts if verdict["health"] != "healthy"]


@pytest.mark.release
@pytest.mark.exhaustive
def test_members_that_the_last_release_describes_under_load(api):
    cluster = Cluster("martlet", flags=[STEADY])
    released = run_release(cluster.members[0])
    with cluster, Load(api, cluster.members, clients=3) as load:
        operator = Operator(released)
        operator.wait_until_healthy()
        load.wait_for_progress()
        verdicts = [operator.status() for _ in range(30)]
        load.stop()
    assert not [verdict["problems"] for verdict in verdicts if verdict["health"] != "healthy"]


@pytest.mark.long("endurance")
def test_full_load_with_maintenance(api, tmp_path):
    with Cluster("martlet") as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        operator, turns, verdicts = Operator(cluster), itertools.cycle(cluster.members), []
        end = time.monotonic() + 60 * float(os.environ.get("MARTLET_MINUTES", "30"))

        def write() -> int:
            words = [tool("martlet-bench"), "put", f"--endpoints={cluster.endpoints}", "--conns=12", "--clients=500",
                     "--total=200000", "--key-space-size=100000", "--val-size=256", "--json"]
            rounds = 0
            while time.monotonic() < end:
                subprocess.run(words, check=True, capture_output=True)
                rounds += 1
            return 200_000 * rounds

        def maintain() -> None:
            member = next(turns)
            revision = json.loads(etcdctl(member, "get", "k", "-w", "json").stdout)["header"]["revision"]
            succeed(member, "compaction", str(revision))
            succeed(member, "snapshot", "save", str(tmp_path / "snapshot.db"))
            succeed(member, "--command-timeout=60s", "defrag")
            lead(api, cluster, member)

        with repeating(maintain, pause=10), repeating(lambda: verdicts.append(operator.status()), pause=2):
            print(pool.submit(write).result(), "writes")
        print(len(verdicts), "verdicts, with the notes", {problem["code"] for verdict in verdicts for problem in verdict["problems"]})
        assert not [verdict["problems"] for verdict in verdicts if verdict["health"] != "healthy"]
        assert_nobody_lagged(cluster.members)
