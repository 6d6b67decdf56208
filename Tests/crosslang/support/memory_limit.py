"""Runs members in a cgroup, by default of 128 MiB. Needs root and cgroup v1."""

import contextlib
import pathlib
import sys
from collections.abc import Iterator

import pytest
from harness import ROOT, Member

sys.path.append(str(ROOT / "Tests/compare"))
from conditions import cgroups
from conditions.errors import Unsupported

LIMIT_BYTES = 128 << 20


@contextlib.contextmanager
def nested_group(limit_bytes: int = LIMIT_BYTES) -> Iterator[pathlib.Path]:
    """A cgroup whose parent has the limit."""
    with contextlib.ExitStack() as stack:
        try:
            child = stack.enter_context(cgroups.memory_limit(limit_bytes)) / "member"
        except Unsupported as error:
            pytest.skip(str(error))
        child.mkdir()
        stack.callback(cgroups.remove, child)
        yield child


def confine(member: Member, group: pathlib.Path) -> Member:
    member.command = lambda command=member.command: [*cgroups.joining(group), *command()]
    return member
