"""The data directories of `decisions.txt`: those of releases, and those that a killed procedure leaves."""

import contextlib
import functools
import pathlib
import shutil
import tarfile
import tempfile
from collections.abc import Callable

import stores
from cluster_load import eventually
from harness import ROOT, etcd_program, martlet_binary
from member_tools import succeed, tool
from support.adoption import OldMember
from support.hung_disk import HungDisk, build_library

library = functools.cache(lambda: build_library(pathlib.Path(tempfile.mkdtemp(prefix="martlet-test-"))))


class Subject(OldMember):
    """The member whose start is examined. Its data has the key k9."""

    def __init__(self, cleanup: contextlib.ExitStack, home: pathlib.Path, name: str = "a"):
        super().__init__(name, home, "http")
        self.cleanup = cleanup
        self.initial_cluster = f"{name}={self.peer_url}"
        self.login: list[str] = []
        cleanup.callback(self.close)

    endpoint = OldMember.old_url
    peer_url = OldMember.old_peer_url

    def ctl(self, *words: str) -> str:
        return succeed(self, "--config=", *self.login, *words).stdout

    def fill(self) -> None:
        self.start().ctl("put", "k9", "v")

    def add_to_cluster(self, *flags: str) -> "Subject":
        """Returns the running founder."""
        founder = Subject(self.cleanup, self.home, "founder")
        founder.fill()
        founder.ctl("member", "add", self.name, f"--peer-urls={self.peer_url}", *flags)
        self.initial_cluster += f",{founder.initial_cluster}"
        self.flags.append("--initial-cluster-state=existing")
        return founder

    def run(self, words: list[str], until: str) -> None:
        """Kills the command before its first write to a file, or else at its end."""
        self.command = words.copy
        with HungDisk(self, library()) as disk:
            disk.wanted = lambda site: site.file.endswith(f"/{until}")
            self.start(wait=False)
            eventually(until, lambda: not disk.hanging.empty() or self.process.poll() is not None
                       or (until == "end" and self.is_healthy()), pause=0.01)
            self.kill()
            assert until == "end" or not disk.hanging.empty(), self.log()
        del self.command


# Each of these prepares a directory, and returns the command that may be killed.

def founding(member: Subject) -> list[str]:
    return member.command()


def join(member: Subject) -> list[str]:
    member.add_to_cluster("--learner")
    return member.command()


def take_over(member: Subject, release: str = "3.5") -> list[str]:
    member.program = etcd_program("etcd", release)
    member.start(command=[*member.command(), "--heartbeat-interval=10", "--election-timeout=100"]).ctl("put", "k9", "v")
    member.stop()
    member.program = martlet_binary()
    return member.command()


def restore(member: Subject) -> list[str]:
    member.fill()
    member.ctl("snapshot", "save", f"{member.home}/snapshot")
    member.kill()
    shutil.rmtree(member.data)
    return [tool("martletutl"), "snapshot", "restore", f"{member.home}/snapshot", *stores.founding(member)]


def recovery(member: Subject) -> list[str]:
    founder = member.add_to_cluster()
    member.start().stop()
    founder.kill()
    return [tool("martletutl"), "recover", f"--data-dir={member.data}", "--yes"]


def repair(member: Subject) -> list[str]:
    member.add_to_cluster("--learner")
    member.start().stop()
    (member.data / "member/db/store.mdb").write_bytes(b"damage" * 4096)
    return member.command()


def adoption(member: Subject) -> list[str]:
    member.fill()
    member.stop()
    return member.adopt_command()


def unpack(member: Subject, archive: str) -> None:
    with tarfile.open(ROOT / "Tests" / f"{archive}.tar.gz") as file:
        file.extractall(member.home / "archive")
    shutil.move(next((member.home / "archive").rglob("member")).parent, member.data)
    member.login = ["--user=root:rootpw"]


PROCEDURES: dict[str, Callable[[Subject], list[str]]] = {
    each.__name__.replace("_", "-"): each for each in (founding, join, take_over, restore, recovery, repair, adoption)}


def make(member: Subject, origin: str, detail: str) -> None:
    if origin == "archive":
        unpack(member, detail)
    elif origin == "etcd":
        take_over(member, detail)
    else:
        command = PROCEDURES[origin](member)
        if detail != "beginning":
            member.run(command, until=detail)
