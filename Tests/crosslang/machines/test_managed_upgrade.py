"""A managed member can hold the feature level, which keeps a downgrade possible."""

import pytest
from cluster_load import eventually
from managed import ManagedCluster

pytestmark = pytest.mark.slow


def test_the_feature_level_is_held_until_a_restart_without_the_flag():
    with ManagedCluster(1, init_flags=["--max-feature-level=6"]) as cluster:
        [member] = cluster.members
        cluster.eventually("put", "k", "v")
        assert "feature level 6" in cluster.eventually("status")
        member.kill()
        member.flags.clear()
        assert "must be at least 6" in member.fails("--max-feature-level=5")
        member.start()
        eventually("a higher level", lambda: "the cluster is at feature level 8" in member.whole_log())
