"""Reads the cluster's settings and their effects."""

import json
import pathlib
import subprocess

from harness import Member
from member_tools import succeed, tool


def parse(listing: str, name: str) -> dict[str, tuple[str, str]]:
    """Each member's value and its source, from `setting list -w json`."""
    setting = next(setting for setting in json.loads(listing) if setting["name"] == name)
    return {member["name"]: (member["value"], member["source"]) for member in setting["members"]}


def values(member: Member, name: str) -> dict[str, tuple[str, str]]:
    return parse(succeed(member, "setting", "list", "-w", "json").stdout, name)


def audit_path(member: Member) -> pathlib.Path:
    """The file that the setting `audit-log audit.log` names."""
    return pathlib.Path(member.directory) / "data/audit/audit.log"


def audit_lines(member: Member) -> list[dict]:
    path = audit_path(member)
    lines = path.read_text().splitlines(keepends=True) if path.exists() else []
    return [json.loads(line) for line in lines if line.endswith("}\n")]


def make_key(path: pathlib.Path) -> str:
    """Returns the flag for a new key."""
    subprocess.run([tool("martletutl"), "key", "generate", path], check=True, capture_output=True)
    return f"--encryption-key-file={path}"
