"""Three members with mutual TLS and authentication, on which the commands of migrating.md run."""

import concurrent.futures
import contextlib
import pathlib
import shlex
import subprocess
from collections.abc import Callable, Iterator

from cluster_load import eventually
from guide_blocks import Block, missing_line, section_blocks
from harness import COMPARED_ETCD, ROOT, etcd_program
from managed import environment, program

from support import go
from support.adoption import OldCluster, OldMember

GUIDE = ROOT / "Sources/Guides/migrating.md"
FORWARD = ("Prepare", "Switch")
BACK = "With the current data"
PROGRAMS = {"etcd": etcd_program("etcd", COMPARED_ETCD), "martlet": program("martlet")}


class SwitchedCluster(OldCluster):
    """It begins as etcd."""

    def __init__(self, security: str = "own", flags: tuple[str, ...] = (), size: int = 3,
                 release: str = COMPARED_ETCD):
        super().__init__(security, size, ("--bcrypt-cost=4", *flags))
        self.programs = PROGRAMS | {"etcd": etcd_program("etcd", release)}
        for member in self.old:
            member.program = self.programs["etcd"]
        self.urls = [member.old_url for member in self.old]
        self.variables = environment(self.home) | {
            "SHARED": str(self.home), "ETCDCTL_COMMAND_TIMEOUT": "20s", "ETCDCTL_DIAL_TIMEOUT": "20s"}
        folders = [str(pathlib.Path(PROGRAMS[name]).parent) for name in ("martlet", "etcd")]
        self.variables["PATH"] = ":".join([*folders, self.variables["PATH"]])
        for name, _, value in (flag.partition("=") for flag in self.old_flags):
            self.variables[f"ETCDCTL_{name[2:].upper()}"] = value

    def enable_authentication(self) -> None:
        self.shell(self.old[0], "etcdctl user add root:secret; etcdctl role add root;"
                                "etcdctl user grant-role root root; etcdctl user add app:secret; etcdctl role add app;"
                                "etcdctl role grant-permission app readwrite lo --prefix; etcdctl user grant-role app app;"
                                "etcdctl auth enable")

    def add_learner(self) -> OldMember:
        """It is not among `old`, and has not been started."""
        learner = OldMember("learner", self.home, self.old[0].scheme)
        learner.initial_cluster = f"{self.old[0].initial_cluster},learner={learner.old_peer_url}"
        learner.flags += [*self.old[0].flags, "--initial-cluster-state=existing"]
        self.members.append(learner)
        eventually("the learner", lambda: self.shell(
            self.old[0], f"etcdctl member add learner --learner --peer-urls={learner.old_peer_url}"), pause=0.5)
        return learner

    def to_etcd(self, member: OldMember, step: str, *options: str) -> str:
        """Runs a step of the way back. The output begins with `Error` if it fails."""
        flags = "" if step == "verify" else "-- $FLAGS"
        place = '"$SHARED/trial.db"' if step == "check" else '"$SHARED"'
        return self.shell(member, f"martletutl migrate to-etcd {step} {place} {shlex.join(options)} {flags} 2>&1 || true")

    def shell(self, member: OldMember, script: str) -> str:
        own = {"NAME": member.name, "PEER_URL": member.old_peer_url, "MEMBERS": member.initial_cluster,
               "FLAGS": shlex.join(member.command()[1:]), "ETCDCTL_ENDPOINTS": member.old_url}
        script = f'touch state; . ./state\n{script}\necho "REVISION=${{REVISION:-}}" > state'
        done = subprocess.run(["bash", "-euo", "pipefail", "-c", script], cwd=member.directory, env=self.variables | own,
                              capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}\n{member.log()}"
        return done.stdout

    def run(self, name: str, members: list[OldMember], wait: bool = True) -> None:
        for member in members:
            if member.process:
                member.kill()
        for member in members:
            member.program = self.programs[name]
            member.start(wait=False)
        for member in members if wait else []:
            member.wait_until_healthy()

    def follow(self, *headings: str, first: int = 0) -> str:
        """Each block, from the `first` on, runs on its members at once. Returns what the commands have printed."""
        printed = []
        for block in [block for heading in headings for block in section_blocks(GUIDE, heading)][first:]:
            members = self.old[:len(block.hosts)]
            if block.language == "kill":
                for member in members:
                    member.kill()
            elif "background" in block.words:
                self.run(block.text.removesuffix(" $FLAGS\n"), members)
            else:
                with concurrent.futures.ThreadPoolExecutor() as pool:
                    printed += pool.map(self._run_block, members, [block] * len(members))
        return "".join(printed)

    def _run_block(self, member: OldMember, block: Block) -> str:
        def attempt() -> list[str]:
            printed = self.shell(member, block.text)
            assert missing_line(block.output or "", printed) is None, printed
            return [printed]
        return (eventually(block.place, attempt, pause=0.3) if "eventually" in block.words else attempt())[0]

    @contextlib.contextmanager
    def clients(self, ttl: str) -> Iterator[Callable[[], float]]:
        """Runs clients.go. The function waits until all clients work, and returns the longest pause since its last call."""
        binary = go.build(ROOT / "Tests/crosslang/switch/clients.go", self.home / "go")
        with subprocess.Popen([binary, *self.urls], env=self.variables | {"TTL": ttl}, text=True, bufsize=1,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            def pause() -> float:
                assert process.poll() is None, process.stdout.read()
                process.stdin.write("\n")
                line = process.stdout.readline()
                assert " " not in line, line + process.stdout.read()
                return float(line)
            try:
                pause()
                yield pause
                result = process.communicate(timeout=120)[0]
                assert process.returncode == 0, result
            finally:
                process.kill()
