"""A member with etcd's flags that is killed during its first start completes the next one."""

import contextlib

import pytest
from harness import Cluster, Member
from member_tools import succeed
from support.hung_disk import HungDisk, build_library

pytestmark = pytest.mark.slow


def kill_before_its_store(member, folder):
    command = member.command
    with HungDisk(member, build_library(folder)) as disk:
        disk.wanted = lambda site: "witness" in site.file
        member.start(wait=False)
        with disk.hanging.get(timeout=60)[1]:
            member.kill()
    member.command = command


def test_a_join_that_is_killed_between_its_log_and_its_store(tmp_path):
    with Cluster("martlet", 1) as cluster:
        first, joiner = cluster.members[0], cluster.joiner()
        succeed(first, "put", "k", "1")
        succeed(first, "member", "add", joiner.name, "--learner", f"--peer-urls={joiner.peer_url}")
        kill_before_its_store(joiner, tmp_path)
        joiner.start()
        assert succeed(joiner, "get", "k", "--consistency=s").stdout == "k\n1\n"


def test_a_discovered_founder_that_is_killed_between_its_log_and_its_store(tmp_path):
    with Member("martlet") as service, contextlib.ExitStack() as stack:
        succeed(service, "put", "/_etcd/registry/token/_config/size", "2")
        flags = [f"--discovery-endpoints={service.endpoint}", "--discovery-token=token"]
        first, killed = (stack.enter_context(contextlib.closing(Member("martlet", flags, name=name))) for name in "ab")
        for member in (first, killed):
            member.command = lambda plain=member.command: [word for word in plain() if "--initial-cluster=" not in word]
        first.start(wait=False)
        kill_before_its_store(killed, tmp_path)
        succeed(killed.start(), "put", "k", "1")
