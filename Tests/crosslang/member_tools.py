"""Runs martletctl's member commands against the members of a test cluster, and waits for their state."""

import os
import pathlib
import shlex
import subprocess

from cluster_load import eventually
from harness import Cluster, Member, etcdctl, martlet_binary

TIMEOUTS = ("timed out", "deadline exceeded")
EFFECTS = ("already exists", "member not found", "no member is named")


def tool(name: str) -> str:
    return str(pathlib.Path(martlet_binary()).with_name(name))


def martletctl(member: Member, *words: str, check: bool = True) -> subprocess.CompletedProcess:
    environment = {k: v for k, v in os.environ.items() if not k.startswith("ETCD")}
    done = subprocess.run([tool("martletctl"), f"--endpoints={member.endpoint}", *words],
                          capture_output=True, text=True, env=environment, timeout=120,
                          stdin=subprocess.DEVNULL, check=False)
    assert not check or done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done


def succeed(member: Member, *words: str) -> subprocess.CompletedProcess:
    """Repeats the command, because an election or the strict reconfiguration check may fail it.
    After a timeout, an error that shows the command's effect counts as success."""
    errors = []

    def attempt() -> subprocess.CompletedProcess:
        done = martletctl(member, *words, check=False)
        is_done = shows(errors, TIMEOUTS) and shows([done.stderr], EFFECTS)
        errors.append(done.stderr)
        assert done.returncode == 0 or is_done, done.stderr
        return done
    return eventually(" ".join(words), attempt)


def shows(errors: list[str], texts: tuple[str, ...]) -> bool:
    return any(text in error for error in errors for text in texts)


def fail(member: Member, text: str, *words: str) -> subprocess.CompletedProcess:
    """Repeats the command until it fails with the text. It must never succeed."""
    def attempt() -> subprocess.CompletedProcess:
        done = martletctl(member, *words, check=False)
        if done.returncode == 0:
            raise RuntimeError(f"{words} succeeded: {done.stdout}")
        assert text in done.stderr, done.stderr
        return done
    return eventually(text, attempt)


def wait_for_log(member: Member, text: str) -> None:
    """A line can be written after the response that it belongs to."""
    eventually(f"{text!r} in the log of {member.name}", lambda: text in member.whole_log())


def catch_up(members: list[Member]) -> None:
    """Waits until each has applied all committed entries. `member list` and snapshots do not wait for that."""
    for member in members:
        eventually(f"a linearizable read at {member.name}", lambda m=member: etcdctl(m, "get", "any"))


def rows(member: Member) -> list[list[str]]:
    """The fields of each line of `member list`."""
    return [line.split(", ") for line in succeed(member, "member", "list").stdout.splitlines()]


def settings(output: str) -> dict[str, str]:
    """The variables that `member add` and `member replace` print."""
    return dict(shlex.split(line)[0].split("=", 1) for line in output.splitlines()
                if line.startswith("ETCD_"))


def add_replica(cluster: Cluster, via: Member, flags: list[str] | None = None) -> Member:
    """Adds a read replica, and prepares it with the printed settings. It is not started."""
    member = cluster.joiner(flags)
    added = succeed(via, "member", "add", member.name, "--read-replica",
                    f"--peer-urls={member.peer_url}")
    member.initial_cluster = settings(added.stdout).get("ETCD_INITIAL_CLUSTER",
                                                        member.initial_cluster)
    return member
