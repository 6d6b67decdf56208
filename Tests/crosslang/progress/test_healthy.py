"""Healthy means that any one member can be stopped now."""

import contextlib
import subprocess
import time

import pytest
from cluster_load import Load, check_linearizable, eventually
from harness import STEADY, Cluster, Member, etcdctl
from progress.failures import Site
from support import fixtures
from support.leadership import lead
from support.releases import run_release
from support.slow_sync import FaultyDisk
from support.status import Operator
from support.unlinted import Disk

api, sync_program = fixtures.api, fixtures.sync_program
pytestmark = pytest.mark.slow


def test_wait_fails_with_what_is_missing():
    with Cluster("martlet") as cluster:
        operator, member = Operator(cluster), cluster.members[2]
        member.stop()
        start = time.monotonic()
        done = operator.run("martletctl status --wait 3s")
        assert time.monotonic() - start >= 2.5
        assert done.returncode == 1 and done.stdout.count("Degraded: m3 has been down") == 1, done
        member.start(wait=False)
        done = operator.run("martletctl status --wait 100s")
        assert done.returncode == 0 and done.stdout.startswith("Healthy: 3 of 3"), done
        assert member.is_healthy()


@pytest.mark.release
@pytest.mark.exhaustive
def test_a_stalled_member_that_the_last_release_describes(api, sync_program):
    """Its log counts as hung only after an election timeout, and it is only one entry behind."""
    cluster = Cluster("martlet", flags=[STEADY])
    released, stalled = run_release(cluster.members[0]), cluster.members[2]
    disk = FaultyDisk(stalled, sync_program)
    with cluster:
        lead(api, cluster, released)
        operator = Operator(released)
        operator.wait_until_healthy()
        with disk.being("hung"):
            etcdctl(released, "put", "key", "value")
            assert operator.status()["health"] == "degraded"
        operator.wait_until_healthy()


@pytest.mark.parametrize("fault", ["failing", "hung"])
def test_the_disk_of_an_idle_member(sync_program, fault):
    """No write has met the fault, but the first would lose the quorum if another member stopped."""
    cluster = Cluster("martlet")
    disk = FaultyDisk(cluster.members[2], sync_program)
    with cluster:
        operator = Operator(cluster)
        operator.wait_until_healthy()
        with disk.being(fault):
            assert operator.status()["health"] != "healthy"
            operator.wait_for_problem("m3 cannot write")
        operator.wait_until_healthy()


@pytest.mark.root
@pytest.mark.may_skip("no disk of its own")
@pytest.mark.parametrize("is_idle", [True, False])
def test_the_frozen_file_system_of_a_member(is_idle):
    """A sync without a change succeeds there. After a write, the read of the previous status must not count."""
    cluster = Cluster("martlet")
    with contextlib.closing(Disk("ext4")) as disk:
        cluster.members[2].flags.append(f"--data-dir={disk.path}/data")
        with cluster:
            operator = Operator(cluster)
            operator.wait_until_healthy()
            disk.freeze()
            try:
                if not is_idle:
                    operator.run("martletctl put key value --command-timeout 300ms")
                assert operator.status()["health"] != "healthy"
                operator.wait_for_problem("m3 cannot write")
            finally:
                disk.thaw()
            operator.wait_until_healthy()


@pytest.mark.root
@pytest.mark.may_skip("no disk of its own")
def test_the_frozen_file_system_of_the_store_alone(tmp_path):
    """Writes still succeed, because they wait only for the log."""
    cluster = Cluster("martlet")
    with contextlib.closing(Disk("ext4")) as disk:
        cluster.members[2].flags += [f"--data-dir={disk.path}/data", f"--wal-dir={tmp_path}/log"]
        with cluster:
            operator = Operator(cluster)
            operator.wait_until_healthy()
            disk.freeze()
            try:
                assert operator.status()["health"] != "healthy"
                operator.wait_for_problem("m3 cannot write")
            finally:
                disk.thaw()
            operator.wait_until_healthy()


@pytest.mark.parametrize(("size", "role"), [(1, "leader"), (2, "follower"), pytest.param(2, "leader", marks=pytest.mark.exhaustive)])
def test_a_hung_write_that_the_quorum_needs(sync_program, size, role):
    """Reads still succeed, because the write is not committed. The log counts as hung only after an election timeout."""
    cluster = Cluster("martlet", size, flags=["--election-timeout=3000"])
    disks = {member.name: FaultyDisk(member, sync_program) for member in cluster.members}
    with cluster:
        operator = Operator(cluster)
        operator.wait_until_healthy()
        leader = cluster.leader()
        member = next(member for member in cluster.members if (member is leader) == (role == "leader"))
        with disks[member.name].being("hung"):
            operator.run("martletctl put key value --command-timeout 300ms")
            assert operator.status()["health"] != "healthy"
            operator.wait_for_problem(f"{member.name} cannot write")
        operator.wait_until_healthy()


def test_an_idle_disk_whose_syncs_outlast_a_report(sync_program):
    member = Member("martlet", [STEADY])
    disk = FaultyDisk(member, sync_program)
    with member:
        operator = Operator(member)
        operator.wait_until_healthy()
        disk.set(sync_seconds=0.7)
        operator.wait_until_healthy()


@pytest.mark.root
@pytest.mark.exhaustive
@pytest.mark.parametrize("restarts", [2, pytest.param(20, marks=pytest.mark.long)])
def test_rolling_restarts_over_a_slow_link(api, sync_program, restarts, tmp_path):
    """Each member has to catch up for several seconds. The next one is stopped as soon as `status` says Healthy."""
    with Site("martlet", api, sync_program) as site, Load(api, site.members, clients=3) as load:
        operator = Operator(site)
        for number in range(restarts):
            member = site.members[number % 3]
            site.restart_behind(member, megabytes=4)
            done = operator.run("martletctl status --wait 110s")
            assert done.returncode == 0, done.stdout
            # The others are a quorum only if this one serves. A read does not wait for that, or repeat itself.
            with api.channel(member) as channel:
                assert api.grpc.KVStub(channel).Range(api.pb.RangeRequest(key=b"ballast"), timeout=20).count == 1
            site.switch.heal()
        load.wait_for_progress()
        check_linearizable(api, load.stop(), site.members[0], tmp_path / "history")


@pytest.mark.root
def test_a_member_that_cannot_connect_to_its_peers(api, sync_program):
    """Their connections to it work, which is enough for etcd."""
    with Site("martlet", api, sync_program) as site:
        member, operator = site.with_role("follower"), Operator(site)
        member.stop()
        with rejecting_own_connections(member):
            member.start(wait=False)
            operator.wait_for_problem(f"{member.name} cannot connect to", "in both directions")
        operator.wait_until_healthy()
        etcdctl(member, "put", "k", "v", endpoint=f"unix://{member.socket_path}", release="3.5")


@contextlib.contextmanager
def rejecting_own_connections(member):
    def change(verb: str) -> None:
        member.namespace.run(lambda: subprocess.run(["ip", "rule", verb, "dport", "2380", "iif", "lo", "prohibit"], check=True))
    change("add")
    yield
    change("del")


def test_a_crash_loop_gets_its_own_advice():
    with Cluster("martlet") as cluster:
        member = next(member for member in cluster.members if member is not cluster.leader())
        operator = Operator(cluster)
        for _ in range(4):
            member.kill()
            member.start()
            eventually("all members are connected", lambda: all(row["state"] == "up" for row in operator.status()["members"]))
        member.kill()
        operator.wait_for_problem(f"{member.name} has been down", "times within ten minutes")
