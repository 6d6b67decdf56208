"""A restart does not bring back a membership whose quorum needs a removed member."""

import pytest
from cluster_load import change_members, eventually
from harness import Cluster
from member_tools import catch_up, martletctl, succeed

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("size", [2, 4])
def test_the_remaining_majority_serves(size):
    with Cluster("martlet", size=size, flags=["--strict-reconfig-check=false"]) as cluster:
        leader = cluster.leader()
        removed, *others = (member for member in cluster.members if member is not leader)
        succeed(leader, "put", "key", "before")
        change_members(leader, "remove", cluster.id_of(removed, leader))
        catch_up([leader, *others])
        removed.kill()
        for member in (leader, *others):
            member.kill()
        majority = others or [leader]
        for member in majority:
            member.start(wait=False)
        eventually("a leader", majority[0].is_healthy)
        assert succeed(majority[0], "get", "key", "--print-value-only").stdout == "before\n"


@pytest.mark.parametrize("asked", ["leader", "other"])
def test_the_leader_of_two_is_removed(asked):
    """The call succeeds, although the leadership moves before the removal is committed."""
    with Cluster("martlet", size=2, flags=["--strict-reconfig-check=false"]) as cluster:
        leader = cluster.leader()
        other, = (member for member in cluster.members if member is not leader)
        martletctl(leader if asked == "leader" else other, "member", "remove", cluster.id_of(leader),
                   "--command-timeout=30s")
        assert leader.process.wait(timeout=60) == 0
        succeed(other, "put", "key", "after")
