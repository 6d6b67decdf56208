"""Reads and restores the continuous backups of test clusters."""

import json
import os
import pathlib
import subprocess
from typing import NamedTuple

from cluster_load import eventually
from harness import Member
from member_tools import succeed, tool


class BackupObject(NamedTuple):
    """An object in a directory, as its name describes it. `start` is None for a base snapshot."""
    path: pathlib.Path
    history: str
    index: int
    revision: int
    milliseconds: int
    start: int | None


def objects(directory: pathlib.Path) -> list[BackupObject]:
    """All objects of all histories, by history and index."""
    found = []
    for folder, _, names in os.walk(directory):
        for name in names:
            fields = name.split("-")
            if len(fields) in (3, 4) and all(field.isdigit() for field in fields):
                path = pathlib.Path(folder, name)
                numbers = [*map(int, fields), None][:4]
                found.append(BackupObject(path, path.relative_to(directory).parts[0], *numbers))
    return sorted(found, key=lambda item: (item.history, item.index, item.start or item.index))


def latest_revision(directory: pathlib.Path) -> int:
    """The highest revision that a base snapshot and the segments after it reach, in any history."""
    reached = {}
    for item in objects(directory):
        last = reached.get(item.history)
        if item.start is None or (last and item.start <= last.index):
            reached[item.history] = item
    return max((item.revision for item in reached.values()), default=0)


def revision(member: Member, *flags: str) -> int:
    return json.loads(succeed(member, *flags, "get", "any", "-w", "json").stdout)["header"]["revision"]


def wait_for_backup(member: Member, directory: pathlib.Path, *flags: str) -> int:
    """Waits until the member's current revision can be restored, and returns it. `flags` go to martletctl."""
    wanted = revision(member, *flags)
    eventually(f"revision {wanted} in the backup", lambda: latest_revision(directory) >= wanted)
    return wanted


def backup(*words: str, check: bool = True, env: dict[str, str] | None = None) -> subprocess.CompletedProcess:
    """Runs `martletutl backup`, with `env` added to the environment."""
    done = subprocess.run([tool("martletutl"), "backup", *words], capture_output=True, text=True, timeout=300,
                          stdin=subprocess.DEVNULL, env={**os.environ, **(env or {})}, check=False)
    assert not check or done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done


def restore(member: Member, url: str, *flags: str, check: bool = True,
            env: dict[str, str] | None = None) -> subprocess.CompletedProcess:
    """Restores the data directory of a member that is not running."""
    return backup("restore", f"--from={url}", f"--data-dir={member.directory}/data", f"--name={member.name}",
                  f"--initial-cluster={member.initial_cluster or f'{member.name}={member.peer_url}'}",
                  f"--initial-advertise-peer-urls={member.peer_url}", *flags, check=check, env=env)


def hash_at(member: Member, at: int, *flags: str) -> int:
    """`HashKV` at a revision."""
    done = succeed(member, *flags, "endpoint", "hashkv", f"--rev={at}", "-w", "json")
    return json.loads(done.stdout)[0]["HashKV"]["hash"]
