"""A member with etcd's flags that is killed during its first start completes the next one."""

import pytest
from harness import Cluster
from hung_disk import HungDisk, build_library
from member_tools import succeed

pytestmark = pytest.mark.slow


def test_a_join_that_is_killed_between_its_log_and_its_store(tmp_path):
    with Cluster("martlet", 1) as cluster:
        first, joiner = cluster.members[0], cluster.joiner()
        succeed(first, "put", "k", "1")
        succeed(first, "member", "add", joiner.name, "--learner", f"--peer-urls={joiner.peer_url}")
        command = joiner.command
        with HungDisk(joiner, build_library(tmp_path)) as disk:
            disk.wanted = lambda site: "witness" in site.file
            joiner.start(wait=False)
            with disk.hanging.get(timeout=60)[1]:
                joiner.kill()
        joiner.command = command
        joiner.start()
        assert succeed(joiner, "get", "k", "--consistency=s").stdout == "k\n1\n"
