"""A member sizes its thread pools by the CPU limit of its cgroup."""

import contextlib
import os
import pathlib

import pytest
from cluster_load import eventually
from harness import Member
from support.memory_limit import cgroups, confine

pytestmark = pytest.mark.root

PROCESSORS = len(os.sched_getaffinity(0))


def hashing_threads(member: Member) -> int:
    """This pool has one thread for each processor."""
    names = pathlib.Path(f"/proc/{member.process.pid}/task").glob("*/comm")
    return sum(name.read_text().startswith("martlet-hash") for name in names)


@pytest.mark.may_skip("two processors")
@pytest.mark.skipif(PROCESSORS < 2, reason="needs two processors")
@pytest.mark.parametrize(("limit", "threads"), [(0.9, 1), (1.5, 2), (PROCESSORS + 6, PROCESSORS)])
def test_threads_follow_the_limit_of_the_parent_cgroup(limit, threads):
    with contextlib.ExitStack() as stack:
        group = stack.enter_context(cgroups.processor_limit(limit)) / "member"
        group.mkdir()
        stack.callback(cgroups.remove, group)
        member = stack.enter_context(confine(Member("martlet"), group))
        # A thread sets its name when it first runs.
        eventually("the threads", lambda: hashing_threads(member) >= threads)
        assert hashing_threads(member) == threads
