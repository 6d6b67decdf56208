"""A member serves only at the current feature level, and refuses a cluster that is held below it."""

import contextlib
import re
import urllib.request

import grpc
import pytest
from cluster_load import eventually
from harness import START_SECONDS, Cluster, Member, etcdctl, paused
from support.releases import run_release
from support.status import Operator
from support.unlinted import APP, Liar, block, entry, message, number

pytestmark = pytest.mark.slow

WAYS = "Complete the upgrade to 0.7.0 first, or stop all members and upgrade them together"


def level(member):
    with urllib.request.urlopen(f"http://{member.endpoint}/metrics", timeout=30) as response:
        return int(re.search(r"\nmartlet_feature_level (\d+)", response.read().decode())[1])


def serves(member):
    return etcdctl(member, "--dial-timeout=1s", "--command-timeout=1s", "get", "a", "--consistency=s", check=False).returncode == 0


def test_the_flag_cannot_hold_the_level_below_8():
    with Member("martlet", ["--max-feature-level=8"]) as member:
        assert level(member) == 8
        member.stop()
        member.flags[-1] = "--max-feature-level=7"
        assert member.start(wait=False).process.wait(START_SECONDS) != 0
        assert "--max-feature-level must be at least 8" in member.log()


def test_a_caller_without_level_8_is_refused():
    with Cluster("martlet") as cluster:
        with Liar(cluster, cluster.members[0], level="7") as old:
            assert old.send() == grpc.StatusCode.FAILED_PRECONDITION
        eventually("the reason", lambda: WAYS in cluster.members[0].whole_log())


def test_a_member_stops_at_an_unknown_operation():
    """The entry comes from a stand-in for a leader of a later release."""
    with Cluster("martlet") as cluster:
        member, *others = cluster.members
        with Liar(cluster, member) as leader:
            # Both stop before either is killed, or the remaining two could elect a leader.
            with paused(others[0].process), paused(others[1].process):
                for other in others:
                    other.kill()

            def status():
                text = etcdctl(member, "endpoint", "status", "-w", "fields", check=False).stdout
                return {name: int(value) for name, value in re.findall(r'"(Raft\w+)" : (\d+)', text)}
            # Another term for the last committed entry would be a second history.
            old = eventually("the status", status)["RaftTerm"]

            def append():
                if found := status():
                    index, term = found["RaftIndex"], old + 100
                    unknown = entry(term, index + 1, number(1, 5) + block(2999, b"new"))
                    leader.send(message(APP, leader.sender, leader.target, term, log_term=old, index=index,
                                        commit=index + 1, entries=(unknown,)))
                return member.process.poll() is not None
            eventually("the member stops", append, seconds=60, pause=0.5)
        assert member.process.returncode == 1
        assert "unknown operation (2999)" in member.whole_log()


@pytest.mark.release
def test_a_running_cluster_that_is_held_back_is_refused():
    hold = "--max-feature-level=7"
    cluster = Cluster("martlet")
    for member in cluster.members:
        member.flags.append(hold)
        run_release(member)
    with cluster:
        upgraded, *others = cluster.members
        etcdctl(upgraded, "put", "a", "1")
        upgraded.stop()
        upgraded.flags.remove(hold)
        del upgraded.command
        upgraded.start(wait=False)
        for member in cluster.members:
            eventually("the reason", lambda m=member: WAYS in m.whole_log())
        eventually("the others continue", lambda: etcdctl(others[0], "put", "a", "2"))
        assert not serves(upgraded) and level(others[0]) < 8
        assert "Remove --max-feature-level" in Operator(others).wait_for_code("upgrade-blocked")["steps"][0]["text"]

        for member in others:
            member.stop()
            member.flags.remove(hold)
            member.start(wait=False)
        eventually("the member serves", lambda: etcdctl(upgraded, "get", "a").stdout == "a\n2\n")
        assert level(upgraded) == 8


@pytest.mark.release
def test_a_leader_that_waits_for_an_absent_founder_is_refused():
    with contextlib.closing(Cluster("martlet")) as cluster:
        leader, follower, absent = cluster.members
        run_release(leader)
        follower.flags.append("--election-timeout=50000")
        follower.start(wait=False)
        leader.start()
        etcdctl(leader, "put", "a", "1")
        eventually("the reason", lambda: WAYS in follower.whole_log(), seconds=60)
        assert not serves(follower)
        assert Operator(leader).status()["problems"][0]["code"] == "upgrade-blocked"
        absent.start()
        eventually("the member serves", lambda: etcdctl(follower, "get", "a").stdout == "a\n1\n")
