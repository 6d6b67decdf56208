"""Keys, names and paths stay text in a shell: in completion, and in the commands that the programs print."""

import contextlib
import os
import pathlib
import pty
import re
import select
import shlex
import signal
import subprocess
import time
from collections.abc import Iterator

import pytest
from harness import Member, free_port
from member_tools import martletctl, succeed, tool

pytestmark = [pytest.mark.slow, pytest.mark.tools]

SHELLS = ("bash", "zsh", "fish")
AWKWARD = [
    "$(touch ran)", "`touch ran`", "(touch ran)", "a;touch ran", "a';touch ran;'", 'a";touch ran;"',
    "a\\';touch ran;#", "a\\\\b\\", "'\u0301;touch ran;'", "''", "a!!", "*", "~root", "=ls", "#a", "{a,b}>ran",
    "$HOME é:b",
]

# Answers the shell's requests, and records any other call. Completion gives up on a server after a second, which a
# busy machine can exceed.
PROGRAM = """#!/bin/sh
case $1 in
__complete*) until {program} "$@" > answer && [ "$(wc -l < answer)" -gt 1 ]; do :; done; cat answer ;;
*) printf '%s\\n' "$@" > given; echo recorded ;;
esac
"""

START = {
    "bash": ["bash", "--noprofile", "--rcfile", ".rc", "-i"],
    "zsh": ["zsh", "-d", "-i"],
    "fish": ["fish", "--no-config", "--private", "-C", "source .rc", "-i"],
}
SETUP = {
    "bash": (".rc", "PS1='ready> '; source ./.script"),
    "zsh": (".zshrc", "PS1='ready> '; autoload -Uz compinit; compinit -u -D; source ./.script"),
    "fish": (".rc", ("function fish_prompt; echo 'ready> '; end; set fish_autosuggestion_enabled 0; "
                     "source ./.script")),
}


class Terminal:
    def __init__(self, descriptor: int):
        self.descriptor = descriptor

    def wait_for(self, pattern: bytes) -> None:
        seen = b""
        deadline = time.monotonic() + 60
        while not re.search(pattern, seen, re.DOTALL):
            ready, _, _ = select.select([self.descriptor], [], [], max(0, deadline - time.monotonic()))
            assert ready, f"{pattern!r} does not come: {seen!r}"
            seen += os.read(self.descriptor, 65536)

    def enter(self, keys: str) -> None:
        os.write(self.descriptor, keys.encode() + b"\n")
        self.wait_for(b"recorded.*ready> ")


@contextlib.contextmanager
def interactive(shell: str, folder: pathlib.Path, member: Member) -> Iterator[Terminal]:
    (folder / ".script").write_text(martletctl(member, "completion", shell).stdout)
    (folder / SETUP[shell][0]).write_text(SETUP[shell][1])
    (folder / "martletctl").write_text(PROGRAM.format(program=shlex.quote(tool("martletctl"))))
    (folder / "martletctl").chmod(0o755)
    pid, descriptor = pty.fork()
    if pid == 0:
        os.chdir(folder)
        os.execvpe(shell, START[shell], {"TERM": "dumb", "HOME": str(folder), "LANG": "C.UTF-8",
                                         "PATH": f"{folder}:{os.environ['PATH']}",
                                         "ETCDCTL_ENDPOINTS": member.endpoint})
    try:
        terminal = Terminal(descriptor)
        terminal.wait_for(b"ready> ")
        yield terminal
    finally:
        os.killpg(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        os.close(descriptor)


@pytest.fixture
def member() -> Iterator[Member]:
    with Member("martlet") as member:
        yield member


@pytest.mark.parametrize("shell", SHELLS)
def test_completed_keys_stay_text(member, tmp_path, shell):
    # zsh completes nothing behind a quote that opens within a word.
    directories = ('"app/', "'app/", "app/", *(() if shell == "zsh" else ('app/"',)))
    with interactive(shell, tmp_path, member) as terminal:
        for text in AWKWARD:
            for key, beginnings in ((f"app/{text}", directories), (text, ("", "'", '"'))):
                succeed(member, "put", key, "v")
                for typed in beginnings:
                    terminal.enter(f"martletctl get {typed}\t")
                    assert not (tmp_path / "ran").exists(), (typed, key)
                    is_omitted = shell == "fish" and not typed and key.startswith("~")
                    assert (tmp_path / "given").read_text() == ("get\n" if is_omitted else f"get\n{key}\n"), typed
                succeed(member, "del", key)


def test_a_key_is_not_completed_to_a_flag(member, tmp_path):
    for key in ("--prefix", "k"):
        succeed(member, "put", "--", key, "v")
    with interactive("bash", tmp_path, member) as terminal:
        terminal.enter("martletctl del \t")
    assert (tmp_path / "given").read_text() == "del\nk\n"


def run(shell: str, script: str, folder: pathlib.Path) -> list[str]:
    done = subprocess.run([shell, "-c", script], cwd=folder, capture_output=True, text=True, timeout=60, check=True,
                          env={"PATH": os.environ["PATH"], "HOME": str(folder), "LANG": "C.UTF-8"})
    assert not (folder / "ran").exists(), script
    return done.stdout.splitlines()


def test_the_settings_of_member_add_can_be_evaluated(member, tmp_path):
    for name in [*AWKWARD, "a\ntouch ran\n", "a=http://127.0.0.1:1,b"]:
        url = f"http://127.0.0.1:{free_port()}"
        first, _, *assignments = martletctl(member, "member", "add", name, "--learner",
                                            f"--peer-urls={url}").stdout.splitlines()
        added = first.split()[1]
        # The ID stands in for a name that --initial-cluster cannot have.
        expected = added if set(name) & set("\n,=") else name
        script = "\n".join([*assignments, 'printf "%s\\n" "$ETCD_NAME" "$ETCD_INITIAL_CLUSTER"'])
        for shell in ("sh", "bash", "zsh"):
            own, cluster = run(shell, script, tmp_path)
            assert own == expected
            assert set(cluster.split(",")) == {f"{expected}={url}", f"{member.name}={member.peer_url}"}
        succeed(member, "member", "remove", added)


def test_the_command_in_an_error_can_be_pasted(member, tmp_path):
    for prefix in AWKWARD:
        succeed(member, "put", prefix, "v")
        error = martletctl(member, "check", "perf", f"--prefix={prefix}", check=False).stderr
        argument = re.search(r"martletctl del --prefix (.*). first", error)[1]
        for shell in ("sh", *SHELLS):
            assert run(shell, f"printf '%s\\n' {argument}", tmp_path) == [prefix]
