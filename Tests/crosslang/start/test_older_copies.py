"""Starts on copies that are older than their original, or whose original was forced."""

import subprocess

import pytest
from harness import Cluster, Member, etcdctl, paused
from member_tools import succeed, wait_for_log
from support import starts
from support.repairs import put

pytestmark = pytest.mark.slow


def shell(member, script):
    subprocess.run(["sh", "-ec", script], cwd=member.directory, check=True)


def test_the_copy_of_a_forced_member_can_be_forced():
    with Cluster("martlet", 1) as cluster:
        [first] = cluster.members
        first.stop()
        first.flags.append("--force-new-cluster")
        put(first.start(), "k")
        succeed(first, "member", "add", "lost", "--peer-urls=http://127.0.0.1:1", "--learner")
        first.kill()
        assert starts.check(first)["action"] == "restart"
        shell(first, "mv data original; cp -a original data")
        assert "lost" not in succeed(first.start(), "member", "list").stdout


@pytest.mark.parametrize("is_running", [True, False])
def test_a_restored_log_of_a_single_member_is_reported(is_running):
    member = Member("martlet")
    member.flags.append(f"--wal-dir={member.directory}/wal")
    with member:
        put(member, "k")
        if is_running:
            with paused(member.process):
                shell(member, "cp -a wal saved")
        else:
            member.stop()
            shell(member, "cp -a wal saved")
            member.start()
        put(member, "lost")
        member.kill()
        shell(member, "rm -r wal; mv saved wal")
        # After a flush, the store shows the loss too.
        if starts.attempt(member) == "serves":
            assert any(text in member.whole_log() for text in ("may be lost", "during the copy"))


@pytest.mark.etcd
def test_a_database_that_is_older_than_etcds_snapshot_is_completed_from_the_log():
    with Member("etcd", ["--snapshot-count=5"], release="3.5") as member:
        member.stop()
        shell(member, "cp data/member/snap/db old")
        member.start()
        for number in range(12):
            etcdctl(member, "put", f"k{number}", "v")
        wait_for_log(member, "saved snapshot")
        member.stop()
        shell(member, "rm data/member/snap/*.snap; cp old data/member/snap/db")
        member.kind = "martlet"
        assert len(etcdctl(member.start(), "get", "k", "--prefix", "--keys-only").stdout.split()) == 12
