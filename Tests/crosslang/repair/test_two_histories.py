"""A member whose committed entries contradict its leader's stops serving, keeps its files, and the operator chooses."""

import pathlib
import shutil

import damage
import pytest
from cluster_load import eventually
from harness import Cluster, Member, etcdctl
from member_tools import martletctl
from support.releases import run_release
from support.repairs import FLAGS, key_flag, keys, martletutl, put, set_aside, start_all
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.slow

PROBLEM = "have committed different histories"
FIRST = [f"first/{number}" for number in range(5)]


def split(cluster: Cluster, copy: pathlib.Path, writes: int) -> list[str]:
    """Only the first member keeps FIRST, and is down. Returns the keys that the others write afterwards."""
    first, older, behind = cluster.members
    put(first, "common")
    eventually("replication", lambda: keys(older) == keys(behind) == ["common"])
    behind.kill()
    older.kill()
    shutil.copytree(damage.folder(older), copy)
    older.start()
    for key in FIRST:
        put(first, key)
    first.kill()
    older.kill()
    shutil.rmtree(damage.folder(older))
    shutil.copytree(copy, damage.folder(older))
    # Each election raises the term, so that the first member is not elected when it returns.
    first_term = max(int(line["term"]) for line in first.records() if "term" in line)
    start_all([older, behind])
    while max(int(line["term"]) for line in behind.records() if "term" in line) <= first_term:
        older.kill()
        behind.kill()
        start_all([older, behind])
    second = [f"second/{number:03}" for number in range(writes)]
    for key in second:
        put(behind, key)
    return second


def check_has_stopped(member: Member, other: Member) -> None:
    eventually("the alarm", lambda: "CORRUPT" in etcdctl(other, "alarm", "list").stdout, seconds=30)
    eventually("/livez", lambda: damage.get(member, "/livez")[0] == 200)
    assert damage.get(member, "/readyz")[0] == damage.get(member, "/health?serializable=true")[0] == 503
    read = etcdctl(member, "get", "common", "--consistency=s", "--command-timeout=300ms", check=False)
    assert read.returncode != 0 and not read.stdout
    assert set_aside(member) == {} and damage.repairs(member) == {}


def resync(member: Member):
    def carry_out(step: Step) -> None:
        assert "in use" in martletutl(member, "resync", check=False).stderr
        assert member.stop() == 0
        step.run()
        member.start()
    return carry_out


@pytest.mark.lengthy
def test_keep_the_history_of_the_leader(tmp_path):
    """The leader's log is shorter than the member's."""
    with Cluster("martlet", flags=list(FLAGS)) as cluster:
        first, *others = cluster.members
        second = split(cluster, tmp_path / "copy", writes=1)
        check_has_stopped(first.start(wait=False), others[0])
        Operator(others[0]).wait_for_problem(PROBLEM)
        eventually("the refusal", lambda: "different histories" in martletctl(
            others[0], "alarm", "resolve", "--keep=m2", check=False).stderr, seconds=30)
        first.kill()
        Operator(others[0]).wait_for_problem("the CORRUPT alarm is raised for m1", "Start m1 if you can")
        # The member remembers the divergence without a leader.
        for member in others:
            member.kill()
        Operator(first.start(wait=False)).wait_for_problem(PROBLEM)
        for member in others:
            member.start(wait=False)
        remedy(cluster, PROBLEM, {"Either keep": resync(first)})
        put(first, "third")
        assert keys(first) == ["common", *second, "third"]

        # The operator can still get the other history back.
        assert set_aside(first) == {"damaged": "diverged"}
        for member in cluster.members:
            member.kill()
        assert "has not diverged" in martletutl(others[0], "resync", check=False).stderr
        martletutl(first, "set-aside", "restore", "damaged")
        martletutl(first, "recover", "--yes")
        assert keys(first.start()) == ["common", *FIRST]
        assert set_aside(first) == {"damaged-2": "operator"}


@pytest.mark.exhaustive
def test_keep_the_history_of_the_member(tmp_path):
    """The leader has deleted the contradicting entries, and sends a snapshot."""
    flags = [*FLAGS, "--snapshot-count=5", "--snapshot-catchup-entries=1", key_flag(tmp_path / "key")]
    with Cluster("martlet", flags=flags) as cluster:
        first, *others = cluster.members
        split(cluster, tmp_path / "copy", writes=30)
        for member in others:
            assert member.stop() == 0
        start_all(others)
        check_has_stopped(first.start(wait=False), others[0])
        assert damage.logged(first, "receiving database snapshot")

        def recover(step: Step) -> None:
            for member in cluster.members:
                member.kill()
            step.run()
            first.start()
        remedy(cluster, PROBLEM, {"Or keep": recover})
        assert keys(first) == ["common", *FIRST]


@pytest.mark.release
@pytest.mark.exhaustive
def test_a_released_leader(tmp_path):
    """The leader's log is longer than the member's."""
    cluster = Cluster("martlet", flags=list(FLAGS))
    for member in cluster.members[1:]:
        run_release(member)
    with cluster:
        first, other, _ = cluster.members
        second = split(cluster, tmp_path / "copy", writes=20)
        check_has_stopped(first.start(wait=False), other)
        remedy(cluster, PROBLEM, {"Either keep": resync(first)})
        assert keys(first) == ["common", *second]
