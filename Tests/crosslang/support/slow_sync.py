"""Builds the program of slow_sync.c, which runs a command with delayed or failing syncs."""

import contextlib
import errno
import pathlib
import subprocess

from harness import ROOT, Member

# The delay of a sync in seconds, and the error of each write.
DISK_FAULTS = {"full": (0, errno.ENOSPC), "failing": (0, errno.EIO), "hung": (3600, 0), "slow": (3, 0)}


def build(folder: pathlib.Path) -> str:
    program = str(folder / "slow_sync")
    subprocess.run(["clang", "-O1", "-o", program, ROOT / "Tests/compare/conditions/slow_sync.c"], check=True)
    return program


class FaultyDisk:
    """The disk of a member that has not started yet, of Martlet or of etcd."""

    def __init__(self, member: Member, program: str):
        self.file = pathlib.Path(member.directory, "disk-fault")
        self.set()
        member.command = lambda command=member.command: [program, f"@{self.file}", *command()]

    def set(self, sync_seconds: float = 0, error: int = 0) -> None:
        new = self.file.with_suffix(".new")
        new.write_text(f"{int(sync_seconds * 1e6)} {error}")
        new.replace(self.file)

    @contextlib.contextmanager
    def being(self, fault: str):
        self.set(*DISK_FAULTS[fault])
        try:
            yield
        finally:
            self.set()
