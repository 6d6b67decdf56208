"""Limits the memory of members, by default to 128 MiB.

A test of what a member decides states the limit with the flag. A test that a member survives needs the kernel to kill it, and so
needs root for a cgroup. It fails where it cannot make one.
"""

import contextlib
import pathlib
import sys
from collections.abc import Iterator

from harness import ROOT, Member

sys.path.append(str(ROOT / "Tests/compare"))
from conditions import cgroups

LIMIT_BYTES = 128 << 20
# What a member logs when it learns the limit of a smaller peer.
SMALLER_PEER = "a peer has less memory than this member"


def state_limit(member: Member, limit_bytes: int = LIMIT_BYTES) -> Member:
    member.flags = [*member.flags, f"--memory-limit-bytes={limit_bytes}"]
    return member


@contextlib.contextmanager
def nested_group(limit_bytes: int = LIMIT_BYTES) -> Iterator[pathlib.Path]:
    """A cgroup whose parent has the limit."""
    with cgroups.memory_limit(limit_bytes) as parent, contextlib.ExitStack() as stack:
        child = parent / "member"
        child.mkdir()
        stack.callback(cgroups.remove, child)
        yield child


def resize(group: pathlib.Path, limit_bytes: int) -> None:
    """Changes the limit of a `nested_group`."""
    (group.parent / cgroups.MEMORY_FILE).write_text(str(limit_bytes))


def confine(member: Member, group: pathlib.Path) -> Member:
    member.command = lambda command=member.command: [*cgroups.joining(group), *command()]
    return member
