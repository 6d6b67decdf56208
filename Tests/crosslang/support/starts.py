"""Observes a start and `martlet --check`."""

import hashlib
import json
import pathlib
import subprocess

from cluster_load import eventually
from harness import START_SECONDS, Member
from managed import environment

WAITING = ("there is no leader", "waiting for other members", "waiting for a base snapshot", "may be a copy")


def content(*folders: pathlib.Path) -> dict[pathlib.Path, str | None]:
    """Every name, with the hash of each file."""
    return {path: hashlib.sha1(path.read_bytes()).hexdigest() if path.is_file() else None
            for folder in folders if folder.exists() for path in (folder, *folder.rglob("*"))}


def check(member: Member, *flags: str, **options) -> dict:
    done = subprocess.run([*member.command(), *flags, "--check=json"], capture_output=True, text=True, check=False,
                          env=environment(pathlib.Path(member.directory)), timeout=START_SECONDS, **options)
    assert done.stdout, done.stderr
    report = json.loads(done.stdout)
    assert done.returncode == bool(report["errors"]) != report["ok"], done
    return report


def attempt(member: Member) -> str:
    """Starts the member with an empty log file. Returns `serves`, `waits` or `refused`."""
    pathlib.Path(member.log_path).unlink(missing_ok=True)
    member.start(wait=False)

    def outcome() -> str | None:
        if member.process.poll() is not None:
            return "refused"
        log = member.whole_log()
        if "ready to serve client requests" in log:
            return "serves"
        return "waits" if any(text in log for text in WAITING) else None
    return eventually("the outcome of the start", outcome)


def refusal(member: Member) -> str:
    """Returns the log of a start that must fail without a change."""
    folders = [pathlib.Path(member.directory, name) for name in ("data", "wal")]
    before = content(*folders)
    assert attempt(member) == "refused" and member.process.returncode == 1, member.log()
    assert content(*folders) == before
    return member.whole_log()


def change_place(member: Member, **changes: str) -> None:
    """Rewrites the record of a stopped member. `{}` in a value stands for the old one."""
    path = pathlib.Path(member.directory, "data/member/PLACE")
    fields = dict(line.split(" ", 1) for line in path.read_text().splitlines()[:-1])
    body = "".join(f"{name} {changes.get(name, '{}').format(value)}\n" for name, value in fields.items())
    path.write_text(f"{body}check {hashlib.sha256(body.encode()).hexdigest()[:16]}\n")


def change_machine(member: Member) -> None:
    """As if the volume had been attached to another machine so far."""
    if pathlib.Path(member.directory, "data/member/PLACE").exists():
        change_place(member, boot="earlier", hardware="00")
