"""Clusters that are created with `martlet init` and `martlet join`."""

import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import time

from cluster_load import eventually
from harness import START_SECONDS, Member, martlet_binary
from typing_extensions import Self

CTL_SECONDS = 60


def program(name: str) -> str:
    return str(pathlib.Path(martlet_binary()).with_name(name))


def environment(home: pathlib.Path) -> dict[str, str]:
    """Without the settings and the credentials of the user who runs the tests."""
    kept = {k: v for k, v in os.environ.items() if not k.startswith(("ETCD", "MARTLETCTL", "XDG_"))}
    return {**kept, "HOME": str(home), "ETCDCTL_API": "3"}


class ManagedMember(Member):
    """A member that is started by `init`, or by `join` if it has a token."""

    def __init__(self, name: str, home: pathlib.Path, token: str | None = None,
                 flags: list[str] | None = None, host: str = "127.0.0.1"):
        super().__init__("martlet", flags, name=name)
        self.home, self.token, self.host = home, token, host
        self.data = pathlib.Path(self.directory) / "data"
        # Put before the command: another network or clock.
        self.prefix: list[str] = []
        self._starts_logged = 0

    @property
    def endpoint(self) -> str:
        return f"https://{self.host}:{self.port}"

    @property
    def peer_url(self) -> str:
        return f"https://{self.host}:{self.peer_port}"

    def command(self) -> list[str]:
        return [martlet_binary(), *(["join", self.token] if self.token else ["init"]),
                f"--name={self.name}", f"--address={self.host}", f"--data-dir={self.data}",
                f"--client-port={self.port}", f"--peer-port={self.peer_port}", *self.flags]

    def plain_command(self) -> list[str]:
        return [martlet_binary(), f"--data-dir={self.data}"]

    def start(self, wait: bool = True, command: list[str] | None = None) -> "ManagedMember":
        with open(self.log_path, "ab") as log:
            self._starts_logged = self._count_starts()
            words = [*self.prefix, *(command or self.command())]
            self.process = subprocess.Popen(words, stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                            env=environment(self.home))
        if wait:
            self.wait_until_healthy()
        return self

    def fails(self, *flags: str, command: list[str] | None = None) -> str:
        """Runs the member's command, which must fail; returns its error message."""
        done = subprocess.run([*self.prefix, *(command or self.command()), *flags], text=True,
                              capture_output=True, env=environment(self.home), timeout=START_SECONDS,
                              check=False)
        assert done.returncode in (1, 2), (done.returncode, done.stderr)
        return done.stderr

    def is_healthy(self) -> bool:
        """Whether the running process has begun to serve."""
        return self._count_starts() > self._starts_logged

    def _count_starts(self) -> int:
        return pathlib.Path(self.log_path).read_bytes().count(b"ready to serve client requests")


class ManagedCluster:
    """Members named a, b, c, ...; the administrator's credentials are at their default place in `home`."""

    def __init__(self, size: int = 3, init_flags: list[str] | None = None, flags: list[str] | None = None):
        self.size, self.init_flags, self.flags = size, init_flags or [], flags or []
        self.home = pathlib.Path(tempfile.mkdtemp(prefix="martlet-test-home-"))
        self.admin_config = self.home / ".config/martlet/config.yaml"
        self.members: list[ManagedMember] = []
        self.prefix: list[str] = []

    def __enter__(self) -> Self:
        try:
            if self.size > 0:
                self.member("a", flags=self.init_flags).start()
            for name in "bcdefg"[:max(0, self.size - 1)]:
                self.join(name)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_) -> None:
        for member in self.members:
            member.close()
        shutil.rmtree(self.home, ignore_errors=True)

    def member(self, name: str, token: str | None = None, flags=(), host: str = "127.0.0.1") -> ManagedMember:
        """A member that has not been started yet."""
        self.members.append(ManagedMember(name, self.home, token, [*self.flags, *flags], host))
        return self.members[-1]

    def invite(self, *flags: str) -> str:
        return self.ctl("member", "invite", *flags).stdout.strip()

    def join(self, name: str, *invite_flags: str) -> ManagedMember:
        return self.member(name, self.invite(*invite_flags)).start()

    def remove(self, name: str) -> None:
        """Retries while the cluster counts as unhealthy after a join."""
        deadline = time.monotonic() + START_SECONDS
        while name in dict(self.roles(at=self.members[0])):
            done = self.ctl("member", "remove", name, at=self.members[0], check=False)
            assert time.monotonic() < deadline, done.stderr
            time.sleep(0.1)

    def ctl(self, *arguments: str, at: ManagedMember | None = None, check: bool = True,
            stdin: str = "") -> subprocess.CompletedProcess:
        """Runs martletctl as the administrator, in `home`."""
        done = subprocess.run(
            [*self.prefix, program("martletctl"), f"--dial-timeout={CTL_SECONDS}s",
             f"--command-timeout={CTL_SECONDS}s", *([f"--endpoints={at.endpoint}"] if at else []), *arguments],
            input=stdin, capture_output=True, text=True, env=environment(self.home), cwd=self.home,
            timeout=3 * CTL_SECONDS, check=False)
        assert done.returncode == 0 or not check, (arguments, done.stdout, done.stderr)
        return done

    def roles(self, at: ManagedMember | None = None) -> list[tuple[str, str]]:
        """The members' names, which are empty before their first start, with `voter` or `learner`."""
        self.eventually("get", "linearizable", at=at)
        rows = json.loads(self.ctl("member", "list", "-w", "json", at=at).stdout)["members"]
        return sorted((row.get("name", ""), "learner" if row.get("isLearner") else "voter") for row in rows)

    def eventually(self, *arguments: str, at: ManagedMember | None = None) -> str:
        """Repeats a command until it succeeds, as after an election; returns its output."""
        return eventually(" ".join(arguments), lambda: self.ctl(*arguments, at=at), pause=0.1).stdout
