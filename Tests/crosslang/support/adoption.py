"""Clusters with etcd's flags that `martlet adopt` converts, and clients that write meanwhile."""

import contextlib
import json
import pathlib
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator

import grpc
from certificates import Authority
from cluster_load import eventually
from harness import START_SECONDS, free_port, martlet_binary
from managed import CTL_SECONDS, ManagedCluster, ManagedMember, environment
from typing_extensions import Self

from support.credentials import Files


class OldMember(ManagedMember):
    """Its command has etcd's flags, and never changes. `port` and `endpoint` are for managed certificates."""

    def __init__(self, name: str, home: pathlib.Path, scheme: str):
        super().__init__(name, home)
        self.scheme, self.program = scheme, martlet_binary()
        self.old_port = self.port if scheme == "http" else free_port()

    @property
    def old_url(self) -> str:
        return f"{self.scheme}://{self.host}:{self.old_port}"

    @property
    def old_peer_url(self) -> str:
        return f"{self.scheme}://{self.host}:{self.peer_port}"

    def command(self) -> list[str]:
        return [self.program, f"--name={self.name}", f"--data-dir={self.data}",
                f"--listen-client-urls={self.old_url}", f"--advertise-client-urls={self.old_url}",
                f"--listen-peer-urls={self.old_peer_url}", f"--initial-advertise-peer-urls={self.old_peer_url}",
                f"--initial-cluster={self.initial_cluster}", *self.flags]

    def adopt_command(self, *arguments: str) -> list[str]:
        needs_port = self.scheme == "https" and "--finish" not in arguments
        return [martlet_binary(), "adopt", f"--data-dir={self.data}",
                *([f"--client-port={self.port}"] if needs_port else []), *arguments]

    def adopt(self, *arguments: str) -> str:
        done = subprocess.run(self.adopt_command(*arguments), env=environment(self.home), text=True,
                              capture_output=True, timeout=START_SECONDS, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def adopt_fails(self, *arguments: str) -> str:
        return self.fails(command=self.adopt_command(*arguments))

    def restart(self, command: list[str] | None = None) -> None:
        """Also waits until the start has saved its stage."""
        self.stop()
        self.start(command=command)
        eventually("the saved stage", lambda: self.stage not in ("prepared", "finishing"))

    @property
    def stage(self) -> str | None:
        path = self.data / "settings"
        lines = path.read_text().splitlines() if path.exists() else []
        return next((line.partition("=")[2] for line in lines if line.startswith("--adoption=")), None)

    def answers_plainly(self, port: int) -> bool:
        try:
            with socket.create_connection((self.host, port), CTL_SECONDS) as connection:
                connection.sendall(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
                return connection.recv(5) == b"HTTP/"
        except ConnectionError:
            return False


class OldCluster(ManagedCluster):
    """`security` is plain, auto or own. `ctl` works once a member has been adopted."""

    def __init__(self, security: str = "plain", size: int = 3, flags: tuple[str, ...] = ()):
        super().__init__(0)
        self.old_flags: list[str] = []
        self.old = [OldMember(name, self.home, "http" if security == "plain" else "https") for name in "abcde"[:size]]
        self.members += self.old
        if security == "own":
            self.authority, self.peer_authority = (Authority(self.home, name, days=90) for name in ("old", "old-peer"))
            self.old_flags = self.old_files("root").flags
        elif security == "auto":
            self.old_flags = ["--insecure-skip-tls-verify"]
        for member in self.old:
            member.initial_cluster = ",".join(f"{other.name}={other.old_peer_url}" for other in self.old)
            member.flags += [*flags, *self._tls_flags(security, member.name)]

    def _tls_flags(self, security: str, name: str) -> Iterator[str]:
        if security == "auto":
            yield from ("--auto-tls", "--peer-auto-tls")
        if security == "own":
            for prefix, authority in (("", self.authority), ("peer-", self.peer_authority)):
                certificate, key = authority.issue(prefix + name, days=90)
                yield from (f"--{prefix}cert-file={certificate}", f"--{prefix}key-file={key}",
                            f"--{prefix}trusted-ca-file={authority.certificate}", f"--{prefix}client-cert-auth")

    def old_files(self, user: str, authority: Authority | None = None) -> Files:
        authority = authority or self.authority
        return Files(*map(pathlib.Path, (authority.certificate, *authority.issue(user, days=90))))

    def __enter__(self) -> Self:
        try:
            for member in self.old:
                member.start(wait=False)
            for member in self.old:
                member.wait_until_healthy()
        except BaseException:
            self.__exit__()
            raise
        return self

    def old_ctl(self, *arguments: str, at: OldMember | None = None, check: bool = True) -> subprocess.CompletedProcess:
        return self.ctl("--config=", f"--endpoints={(at or self.old[0]).old_url}", *self.old_flags, *arguments, check=check)

    def wait_for_note(self, summary: str, ctl: Callable | None = None) -> list[str]:
        """Waits until the cluster is Healthy with this note and no other problem; returns the note's commands."""
        def note() -> dict:
            report = json.loads((ctl or self.ctl)("status", "-w=json").stdout)
            assert [problem["summary"] for problem in report["problems"]] == [summary], report["problems"]
            return report["problems"][0]
        return [step["command"] for step in eventually(summary, note, pause=0.2)["steps"] if step.get("command")]

    def wait_until_managed(self, tolerated: str = "") -> None:
        """`tolerated` is the code of a problem that may remain."""
        def is_managed() -> bool:
            report = json.loads(self.ctl("status", "-w=json").stdout)
            assert all(problem["code"] == tolerated for problem in report["problems"]), report["problems"]
            return True
        eventually("a status without problems", is_managed, pause=0.2)

    def convert(self) -> None:
        for member in self.old:
            member.adopt(*([self.invite()] if member is not self.old[0] else []))
            member.restart()
        for member in self.old:
            member.adopt("--finish")
            member.restart()
        self.wait_until_managed()


class Writers:
    """One client for each member, which puts new keys without retries. Every request must succeed."""

    def __init__(self, members: list[OldMember], prefix: str, connect: Callable[[OldMember], grpc.Channel]):
        self.prefix, self.connect = prefix, connect
        self.written: list[str] = []
        self.failures: list[str] = []
        self._counts = dict.fromkeys(members, 0)
        self._threads: dict[OldMember, tuple[threading.Thread, threading.Event]] = {}

    @staticmethod
    def channel(port: int, files: Files | None = None) -> grpc.Channel:
        target, options = f"127.0.0.1:{port}", [("grpc.use_local_subchannel_pool", 1)]
        if files is None:
            return grpc.insecure_channel(target, options)
        contents = (path.read_bytes() for path in (files.authority, files.key, files.certificate))
        return grpc.secure_channel(target, grpc.ssl_channel_credentials(*contents), options)

    def _write(self, member: OldMember, is_stopping: threading.Event) -> None:
        with self.connect(member) as channel:
            while not is_stopping.wait(0.002):
                key = f"{self.prefix}/{member.name}/{self._counts[member]}"
                try:
                    channel.unary_unary("/etcdserverpb.KV/Put")(bytes([10, len(key)]) + key.encode(), timeout=CTL_SECONDS)
                    self.written.append(key)
                except grpc.RpcError as error:
                    self.failures.append(f"{key}: {error}")
                self._counts[member] += 1

    def _start(self, member: OldMember) -> None:
        is_stopping, goal = threading.Event(), self._counts[member] + 3
        thread = threading.Thread(target=self._write, args=(member, is_stopping), daemon=True)
        self._threads[member] = (thread, is_stopping)
        thread.start()
        eventually("the client's progress", lambda: self._counts[member] >= goal, 2 * CTL_SECONDS)

    def _stop(self, member: OldMember) -> None:
        thread, is_stopping = self._threads.pop(member)
        is_stopping.set()
        thread.join()

    @contextlib.contextmanager
    def avoiding(self, member: OldMember) -> Iterator[None]:
        self._stop(member)
        yield
        self._start(member)

    def __enter__(self) -> Self:
        for member in self._counts:
            self._start(member)
        return self

    def __exit__(self, kind, *_) -> None:
        for member in list(self._threads):
            self._stop(member)
        assert kind is not None or not self.failures, self.failures[:3]
