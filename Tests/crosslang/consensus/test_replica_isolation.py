"""A read replica that has lost the voters says so, and one with a small quota does not compact the cluster."""

import os
import subprocess

import pytest
from cluster_load import eventually
from harness import Cluster
from member_tools import add_replica, martletctl, succeed, tool
from support.status import remedy
from support.unlinted import scrape

pytestmark = pytest.mark.slow


def test_it_notices_that_it_has_no_leader():
    with Cluster("martlet", size=1) as cluster:
        voter, = cluster.members
        replica = add_replica(cluster, voter).start()
        voter.kill()
        eventually("the metric", lambda: scrape(replica)["etcd_server_has_leader"]["samples"][0][2] == 0)
        remedy(cluster, "m2 cannot reach m1", {"Start m1": lambda _: voter.start()})
        eventually("a write", lambda: succeed(replica, "put", "k", "v"))


def test_its_quota_does_not_compact_the_cluster():
    with Cluster("martlet", size=1, flags=["--auto-compaction-mode=space"]) as cluster:
        voter, = cluster.members
        replica = add_replica(cluster, voter, ["--quota-backend-bytes=1000000"]).start()
        for _ in range(3):
            subprocess.run([tool("martletctl"), f"--endpoints={voter.endpoint}", "--command-timeout=60s", "put", "k"],
                           input=os.urandom(500_000), check=True, capture_output=True, timeout=120)
        # A compaction that the replica had proposed would be applied before this request of its own.
        succeed(replica, "get", "other")
        succeed(replica, "del", "other")
        assert martletctl(voter, "get", "k", "--rev=2", "--keys-only").stdout.strip() == "k"
