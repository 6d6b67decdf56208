"""A member that joins, or is restored, never costs the cluster its history, its space or its quorum."""

import json
import os
import subprocess
import time

import pytest
from cluster_load import eventually
from harness import STEADY, Cluster, Member, free_port
from managed import ManagedCluster, program
from member_tools import fail, succeed
from support.adoption import OldCluster
from support.hung_disk import HungDisk, build_library
from support.settings import parse
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.slow

QUOTA = str(8 << 30)
FLAGS = [f"--quota-backend-bytes={QUOTA}", "--auto-compaction-retention=24h"]


def wait_for_values(cluster, member, mode):
    def check():
        listing = cluster.ctl("setting", "list", "-w", "json", at=member).stdout
        names = ("quota-backend-bytes", "auto-compaction-retention", "auto-compaction-mode")
        assert [parse(listing, name)[member.name][0] for name in names] == [QUOTA, "24h", mode]
        return True
    eventually("the cluster's values", check)


def test_the_founders_flags_reach_a_newcomer_and_a_restored_cluster(tmp_path):
    with ManagedCluster(2, init_flags=FLAGS) as cluster, ManagedCluster(0) as copy:
        wait_for_values(cluster, cluster.members[1], "space")
        Operator(cluster).wait_until_healthy()
        cluster.ctl("snapshot", "save", f"{tmp_path}/s.db", at=cluster.members[1])
        restored = copy.member("r", flags=["--keep-data"])
        subprocess.run([program("martletutl"), "snapshot", "restore", tmp_path / "s.db", f"--data-dir={restored.data}"],
                       check=True, capture_output=True)
        wait_for_values(copy, restored.start(), "space")


def test_an_adopted_members_flags_reach_a_newcomer():
    cluster = OldCluster(size=1)
    member = cluster.old[0]
    member.flags += FLAGS
    with cluster:
        member.adopt()
        member.restart()
        eventually("the saved stage", lambda: member.stage == "started")
        member.adopt("--finish")
        member.restart()
        wait_for_values(cluster, cluster.join("new"), "periodic")
        Operator(cluster).wait_until_healthy()


def test_the_only_voter_shares_a_new_flag_before_it_serves(tmp_path):
    with ManagedCluster(1) as cluster:
        member = cluster.members[0]
        member.stop()
        member.flags += FLAGS
        with HungDisk(member, build_library(tmp_path)) as disk:
            # With slow syncs, the background jobs start before the election has ended.
            disk.wanted = lambda site: "sync" in site.call and time.sleep(0.05)
            member.start()
            listing = json.loads(cluster.ctl("setting", "list", "-w=json").stdout)
        assert {setting["value"] for setting in listing} == {QUOTA, "24h", None}


@pytest.mark.exhaustive
def test_a_newcomer_with_a_small_quota_stays_a_learner():
    with ManagedCluster(1) as cluster:
        first = cluster.members[0]
        for _ in range(4):
            cluster.ctl("put", "key", stdin=os.urandom(200_000).hex())
        small = cluster.member("b", cluster.invite(), ["--quota-backend-bytes=500000"]).start(wait=False)
        eventually("the objection", lambda: "quota is too small" in small.whole_log() or small.is_healthy())
        cluster.ctl("get", "key", "--rev=2", at=first)
        cluster.ctl("put", "key", "fits", at=first)
        assert cluster.roles(at=first) == [("a", "voter"), ("b", "learner")]

        def restart(_):
            small.stop()
            small.start(command=small.plain_command())
        remedy(cluster, "different quotas", {"Give all": Step.run, "saved flags": Step.run, "Restart b": restart})


def test_unequal_compaction_is_reported_and_a_new_member_is_told_the_flags():
    cluster = Cluster("martlet", size=2, flags=[STEADY, "--max-request-bytes=3000000"])
    first = cluster.members[0]
    first.flags += ["--auto-compaction-mode=revision", "--auto-compaction-retention=1000"]
    with cluster:
        advice = eventually("the addition", lambda: succeed(
            first, "member", "add", "r", "--read-replica", f"--peer-urls=http://127.0.0.1:{free_port()}")).stderr
        assert "--auto-compaction-retention=1000" in advice and "--max-request-bytes=3000000" in advice
        succeed(first, "member", "remove", "r")
        remedy(cluster, "compact differently", {"auto-compaction-retention": Step.run, "auto-compaction-mode": Step.run})


def test_a_stopped_learner_does_not_become_the_second_voter():
    with Cluster("martlet", size=1) as cluster:
        voter, learner = cluster.members[0], Member("martlet", name="m2")
        cluster.members.append(learner)
        succeed(voter, "member", "add", "m2", "--learner", f"--peer-urls={learner.peer_url}")
        learner.flags += [f"--initial-cluster=m1={voter.peer_url},m2={learner.peer_url}", "--initial-cluster-state=existing"]
        learner.start().stop()
        Operator(voter).wait_for_problem("m2")
        fail(voter, "in sync with leader", "member", "promote", "m2")
        succeed(voter, "put", "key", "value")


def test_a_restored_member_with_the_id_of_the_flags_owner_keeps_the_values(tmp_path):
    snapshot = tmp_path / "s.db"
    with Member("martlet") as plain:
        succeed(plain, "snapshot", "save", str(snapshot))
    # Both restores give their member the default ID.
    for flags in (FLAGS, []):
        with ManagedCluster(0) as cluster:
            member = cluster.member("r", flags=["--keep-data", *flags])
            subprocess.run([program("martletutl"), "snapshot", "restore", snapshot, f"--data-dir={member.data}"],
                           check=True, capture_output=True)
            member.start()
            wait_for_values(cluster, cluster.member("n", cluster.invite()).start(), "space")
            snapshot.unlink()
            cluster.ctl("snapshot", "save", str(snapshot), at=member)
