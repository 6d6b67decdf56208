"""Runs git in the repositories that tests create."""

import pathlib
import subprocess


def git(repository: pathlib.Path, *words: str) -> str:
    command = ["git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@example.org", *words]
    return subprocess.check_output(command, text=True, timeout=300).strip()
