"""A primary with a backup in a directory, and the members around it."""

import contextlib
import pathlib
from collections.abc import Iterator

import backups
import pytest
from cluster_load import eventually
from harness import Member
from member_tools import succeed

from support.status import Operator


class Site:
    """`primary` is started by `begin`. Its backup is in `target`, whose parent stands for a mount point."""

    def __init__(self, folder: pathlib.Path, stack: contextlib.ExitStack):
        self.folder, self.stack = folder, stack
        self.target = folder / "mount" / "backup"
        self.target.parent.mkdir()
        self.url = self.target.as_uri()
        self.primary = self.member()

    def member(self, *flags: str) -> Member:
        member = Member("martlet", [f"--setting-dirs={self.folder}", *flags])
        self.stack.callback(member.close)
        return member

    def begin(self, by: str = "setting") -> Member:
        """Returns the primary once its backup is verified."""
        self.primary.start()
        self.set_url(self.url, by)
        self.put("first")
        Operator(self.primary).wait_until_healthy()
        self.put("verified")
        return self.primary

    def set_url(self, url: str, by: str) -> None:
        """`by` is `setting` or `flag`. An empty URL ends the backup."""
        if by == "setting":
            succeed(self.primary, "setting", *(["set", "backup-url", url] if url else ["unset", "backup-url"]))
            return
        self.primary.stop()
        self.primary.flags = [flag for flag in self.primary.flags if not flag.startswith("--backup-url")]
        self.primary.flags += [f"--backup-url={url}"] if url else []
        self.primary.start()

    def put(self, value: str) -> int:
        """Returns the revision, once it is in `target`."""
        succeed(self.primary, "put", "key", value)
        return backups.wait_for_backup(self.primary, self.target)

    def standby(self) -> Member:
        return self.member(f"--standby-of={self.url}").start()

    def files(self) -> set[pathlib.Path]:
        return set(self.target.rglob("*"))


def wait_for_value(member: Member, value: str) -> None:
    eventually(f"{value!r} at {member.name}",
               lambda: succeed(member, "get", "key", "--consistency=s").stdout == f"key\n{value}\n")


@pytest.fixture
def site(tmp_path: pathlib.Path) -> Iterator[Site]:
    with contextlib.ExitStack() as stack:
        yield Site(tmp_path, stack)
