"""A learner serves its status to a user."""

import json

import pytest
from harness import Cluster
from member_tools import fail, succeed

pytestmark = pytest.mark.slow


def test_a_user_logs_in_at_a_learner():
    with Cluster("martlet", 1, ["--bcrypt-cost=4"]) as cluster:
        leader, learner = cluster.members[0], cluster.joiner()
        succeed(leader, "member", "add", learner.name, "--learner", f"--peer-urls={learner.peer_url}")
        for command in ("user add root:secret", "user grant-role root root", "auth enable"):
            succeed(leader, *command.split())
        learner.start(wait=False)
        status = succeed(learner, "--user=root:secret", "endpoint", "status", "-w", "json")
        assert json.loads(status.stdout)[0]["Status"]["isLearner"]
        fail(learner, "authentication failed", "--user=root:wrong", "endpoint", "status")
