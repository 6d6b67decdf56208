"""martletctl takes a member's name in the place of its ID, and replaces a dead member."""

import shlex
import shutil
import subprocess

import pytest
from cluster_load import eventually
from harness import Cluster, Member, free_port
from managed import ManagedCluster
from member_tools import add_replica, catch_up, fail, martletctl, rows, settings, succeed, tool
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.slow

LENIENT = ["--strict-reconfig-check=false"]


def ids(member: Member) -> dict[str, str]:
    return {row[2]: row[0] for row in rows(member)}


def named_cluster(kind: str, names: list[str]) -> Cluster:
    cluster = Cluster(kind, size=len(names), flags=LENIENT)
    founders = ",".join(f"{n}={m.peer_url}" for n, m in zip(names, cluster.members, strict=True))
    for name, member in zip(names, cluster.members, strict=True):
        member.name, member.initial_cluster = name, founders
    return cluster


def completions(member: Member, *words: str) -> list[str]:
    done = subprocess.run([tool("martletctl"), "__complete", f"--endpoints={member.endpoint}", *words],
                          capture_output=True, text=True, check=True, timeout=60, env={})
    return done.stdout.splitlines()[:-1]


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", ["martlet", "etcd"])
def test_names_and_replacement(kind):
    """Two of the names are valid hexadecimal numbers."""
    with named_cluster(kind, ["a", "cafe", "west"]) as cluster:
        first, second, third = cluster.members
        catch_up([first])
        before = ids(first)
        for member in (second, third):
            moved = eventually("the transfer", lambda m=member: martletctl(
                cluster.leader(), "move-leader", m.name))
            assert moved.stdout.endswith(f" to {before[member.name]}\n")
        updated = succeed(first, "member", "update", "cafe", f"--peer-urls={second.peer_url}")
        assert before["cafe"] in updated.stdout
        unknown = fail(first, 'no member is named "east"', "member", "remove", "east")
        assert unknown.returncode == 128 and "expecting ID in Hex" in unknown.stderr
        assert '"cafe"' in fail(first, "etcdserver: member not found", "member", "remove", "db").stderr
        eventually("the names", lambda: completions(first, "member", "remove", "") == [
            "a", "cafe", "west"])
        eventually("one name", lambda: completions(first, "move-leader", "w") == ["west"])

        fail(first, '"a" is running', "member", "replace", "a")
        fail(first, '"west" is running', "member", "replace", "west", "--command-timeout=60s")
        third.kill()
        if kind == "martlet":
            Operator(cluster).wait_for_problem("west", "replace it")
        fail(first, "belongs to member", "member", "replace", "west", f"--peer-urls={first.peer_url}")
        # An endpoint that is down does not matter.
        succeed(third, "move-leader", "a", f"--endpoints={first.endpoint},{second.endpoint}")
        third.peer_port = free_port()
        words = ["member", "replace", "west", f"--peer-urls={third.peer_url}"]
        printed = settings(succeed(first, *words).stdout)
        # A repetition changes nothing.
        assert settings(succeed(first, *words).stdout) == printed
        fail(first, f"--peer-urls={third.peer_url}", "member", "replace", "west")
        shutil.rmtree(f"{third.directory}/data")
        third.initial_cluster = printed["ETCD_INITIAL_CLUSTER"]
        third.flags.append("--initial-cluster-state=existing")
        third.start()
        after = eventually("the successor", lambda: (found := ids(first)).get("west") and found)
        assert after["west"] != before["west"] and len(after) == 3
        assert [row[5] for row in rows(first)] == ["false"] * 3
        if kind == "martlet":
            Operator(cluster).wait_until_healthy()

        # The member to remove is the first endpoint.
        succeed(third, "member", "remove", "west", f"--endpoints={first.endpoint}")
        eventually("the removal", lambda: sorted(ids(first)) == ["a", "cafe"])

        second.kill()
        fail(first, "martletutl recover", "member", "replace", "cafe", "--command-timeout=1s")


def test_ids_win_and_names_may_be_ambiguous():
    with Cluster("martlet", size=1, flags=LENIENT) as cluster:
        first, = cluster.members
        own = ids(first)["m1"]
        succeed(first, "member", "add", own, "--read-replica", "--peer-urls=http://127.0.0.1:1")
        assert own in succeed(first, "member", "update", own, f"--peer-urls={first.peer_url}").stdout
        succeed(first, "member", "remove", ids(first)[own])

        # The settings have a name for a member that has none yet.
        succeed(first, "member", "add", "l", "--learner", "--peer-urls=http://127.0.0.1:2")
        nameless = ids(first)[""]
        twin = add_replica(cluster, first)
        assert not any(entry.startswith("=") for entry in twin.initial_cluster.split(","))
        succeed(first, "member", "remove", nameless)
        replaced = ids(first)["m2"]
        succeed(first, "member", "replace", "m2")
        assert [row[1:3] + row[6:] for row in rows(first) if row[0] not in (own, replaced)] == [
            ["unstarted", "m2", "read replica"]]
        twin.name, twin.initial_cluster = "m1", f"x={first.peer_url},m1={twin.peer_url}"
        twin.start()
        assert own in fail(first, 'several members are named "m1"', "member", "remove", "m1").stderr
        fail(first, "is also named", "member", "replace", own, "--force")
        fail(first, "is running", "member", "replace", "m2", "--command-timeout=60s")
        succeed(first, "member", "replace", "m2", "--force")
        twin.process.wait(60)
        assert sorted(ids(first)) == ["m1", "m2"]


@pytest.mark.exhaustive
def test_replacement_and_recovery_in_a_managed_cluster():
    with ManagedCluster(size=1) as cluster:
        first, = cluster.members
        cluster.join("r", "--read-replica").kill()
        added = cluster.ctl("member", "add", "x", "--peer-urls=https://127.0.0.1:1", at=first,
                            check=False)
        assert added.returncode == 1 and "member invite" in added.stderr
        moved = cluster.ctl("member", "replace", "r", "--peer-urls=https://127.0.0.1:1", "--force",
                            at=first, check=False)
        assert moved.returncode == 128 and "does not apply" in moved.stderr

        def replace(step: Step) -> None:
            token = step.run().strip()
            assert shlex.split(step.stderr.splitlines()[-1]) == ["martlet", "join", "--name", "r", token]
            cluster.member("r", token).start()
        remedy(first, "read replica r", {"replace it": replace})
        successor = cluster.members[-1]
        cluster.eventually("put", "k", "1", at=successor)
        assert "read replica" in cluster.eventually("member", "list", at=successor)

        first.kill()

        def recover(step: Step) -> None:
            successor.kill()
            step.run(typed="yes\n")
            successor.start()
            # A read replica does not have the authorities' keys.
            for text in ("create new authorities", "complete the rotation"):
                [found] = step.operator.wait_for_problem("r lacks credentials", text)["steps"]
                Step(step.operator, **found).run(typed="y\n")
        remedy(successor, "r cannot reach a", {"As a last resort": recover})
        assert cluster.roles(at=successor) == [("r", "voter")]
        assert cluster.eventually("get", "k", at=successor) == "k\n1\n"
        cluster.member("a", cluster.eventually("member", "invite", at=successor).strip()).start()
