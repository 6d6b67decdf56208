"""A member sizes its thread pools by the CPU limit of its cgroup. Needs root and cgroup v1."""

import contextlib
import os
import pathlib
import sys

import pytest
from cluster_load import eventually
from harness import ROOT, Member

sys.path.append(str(ROOT / "Tests/compare"))
from conditions import cgroups
from conditions.errors import Unsupported

pytestmark = [pytest.mark.root, pytest.mark.may_skip("cgroup")]

PERIOD_MICROSECONDS = 100_000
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
        quota = str(int(limit * PERIOD_MICROSECONDS))
        try:
            group = stack.enter_context(cgroups.child_group("cpu", "cpu.cfs_quota_us", quota)) / "member"
        except Unsupported as error:
            pytest.skip(str(error))
        group.mkdir()
        stack.callback(cgroups.remove, group)
        member = Member("martlet")
        member.command = lambda command=member.command: [*cgroups.joining(group), *command()]
        stack.enter_context(member)
        # A thread sets its name when it first runs.
        eventually("the threads", lambda: hashing_threads(member) >= threads)
        assert hashing_threads(member) == threads
