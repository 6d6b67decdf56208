"""The member that has founded a cluster alone loses its directory, and starts again with its first flags."""

import shutil

import pytest
import stores
from harness import Cluster, paused
from member_tools import succeed
from support.status import Operator

pytestmark = pytest.mark.slow

KNOWN_COPY = 78


def grow(cluster: Cluster) -> None:
    founder = cluster.members[0]
    for _ in range(2):
        joiner = cluster.joiner()
        succeed(founder, "member", "add", joiner.name, f"--peer-urls={joiner.peer_url}")
        cluster.wait_until_listed(joiner)
        joiner.start()


@pytest.mark.parametrize("is_restored", [False, pytest.param(True, marks=pytest.mark.exhaustive)])
def test_it_stops_for_good_and_the_others_continue(tmp_path, is_restored):
    with Cluster("martlet", 1) as cluster:
        grow(cluster)
        founder, *others = cluster.members
        data = f"{founder.directory}/data"
        succeed(founder, "put", "key", "old")
        succeed(founder, "snapshot", "save", str(tmp_path / "snapshot.db"))
        founder.stop()
        shutil.rmtree(data)
        succeed(others[0], "put", "key", "new")
        if is_restored:
            stores.martletutl("snapshot", "restore", str(tmp_path / "snapshot.db"), f"--data-dir={data}", "--name=m1",
                              f"--initial-cluster={founder.initial_cluster}", *founder.flags,
                              f"--initial-advertise-peer-urls={founder.peer_url}")
            # Otherwise the start itself fails.
            with paused(others[0].process), paused(others[1].process):
                founder.start()
        else:
            founder.start(wait=False)
        assert founder.process.wait(60) == 1
        assert "a running cluster with the same ID" in founder.log()
        succeed(others[0], "put", "other", "value")
        assert succeed(others[1], "get", "key").stdout == "key\nnew\n"
        assert not succeed(others[0], "alarm", "list").stdout

        for other in others:
            other.stop()
        assert founder.start(wait=False).process.wait(60) == KNOWN_COPY
        stores.martletutl("confirm-move", f"--data-dir={data}")
        founder.start()
        Operator(founder).wait_until_healthy()
        assert succeed(founder, "get", "key").stdout == ("key\nold\n" if is_restored else "")


@pytest.mark.exhaustive
def test_an_old_member_without_a_leader_does_not_stop_it_but_is_reported():
    with Cluster("martlet", 1) as cluster:
        grow(cluster)
        founder, old, _ = cluster.members
        for member in cluster.members:
            member.kill()
        shutil.rmtree(f"{founder.directory}/data")
        founder.start()
        old.start(wait=False)
        Operator(old).wait_for_code("no-leader")
        succeed(founder, "put", "key", "value")
        Operator([founder, old]).wait_for_problem("a cluster that m1 does not know")
        old.stop()
        Operator([founder, old]).wait_until_healthy()
        assert founder.stop() == 0
