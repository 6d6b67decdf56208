"""One run of a case, at one size and on one server."""

import contextlib
import os
import pathlib
import shlex
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable

import harness
from member_tools import tool
from support.relays import Relay

from growth.members import Member
from growth.meter import Meter
from growth.rpc import Connection

ROUND_TRIP_SECONDS = 0.020
PATIENT = ["--dial-timeout=1m", "--command-timeout=1h"]


class Trial:
    """Leaving `resources` ends the processes that it has started."""

    def __init__(self, member: Member, size: int, resources: contextlib.ExitStack):
        self.member = member
        self.size = size
        self.resources = resources
        self.meter = Meter()
        self.folder = pathlib.Path(resources.enter_context(tempfile.TemporaryDirectory(prefix="martlet-sizes-")))
        # Where clients connect: the member, a relay or a proxy.
        self.endpoint = member.endpoint
        # Set at the member's start.
        self.rpc: Connection
        # The commands and calls of the measurement, for the inventory.
        self.operations: set[str] = set()
        # Whether one of Martlet's programs is part of the measurement.
        self.has_own_tool = False
        self.has_timed_out = False
        resources.callback(self.kill)

    @property
    def is_etcd(self) -> bool:
        return self.member.kind == "etcd"

    def connect(self, endpoint: str) -> Connection:
        return self.resources.enter_context(contextlib.closing(Connection(endpoint, self.member.credentials())))

    def route_through(self, endpoint: str) -> None:
        self.endpoint = endpoint
        self.rpc = self.connect(endpoint)

    def add_distance(self) -> None:
        relay = Relay(harness.free_port(), self.member.port, ROUND_TRIP_SECONDS / 2)
        self.resources.callback(relay.close_port)
        self.route_through(f"127.0.0.1:{relay.outer_port}")

    def start(self, member: Member | None = None) -> None:
        member = member or self.member
        self.meter.servers.append(member.start(wait=False).process)
        self.wait_until(member.is_healthy)
        self.meter.metrics_urls.append(f"{member.metrics_address}/metrics")
        if member is self.member:
            self.rpc = self.connect(self.endpoint)

    def stop(self) -> None:
        self.member.stop()
        self.meter.servers.remove(self.member.process)
        self.meter.metrics_urls.remove(f"{self.member.metrics_address}/metrics")

    def restart(self, *flags: str) -> None:
        self.stop()
        self.member.flags = [*self.member.flags, *flags]
        self.start()

    def other_member(self, *flags: str) -> Member:
        """It is empty, and has not been started."""
        return self.resources.enter_context(contextlib.closing(Member(self.member.kind, list(flags), name="m2")))

    def wait_until(self, condition: Callable[[], object]) -> None:
        while not condition():
            assert all(process.poll() is None for process in self.meter.servers), f"a server exited:\n{self.member.log()}"
            assert not self.has_timed_out
            time.sleep(0.02)

    def kill(self) -> None:
        for process in self.meter.servers + self.meter.tools:
            process.kill()
            process.wait()

    def limit(self, seconds: float) -> None:
        """Afterwards, all processes are killed, so that whatever waits for them fails."""
        def expire() -> None:
            self.has_timed_out = True
            self.kill()

        timer = threading.Timer(seconds, expire)
        timer.start()
        self.resources.callback(timer.cancel)

    def measured(self) -> contextlib.AbstractContextManager[None]:
        return self.meter.measured()

    def client_flags(self, is_own: bool) -> list[str]:
        scheme = "https://" if self.member.config else ""
        return [f"--endpoints={scheme}{self.endpoint}", *PATIENT, *([f"--config={self.member.config}"] if is_own else [])]

    def spawn(self, line: str, variables: dict[str, str] | None = None) -> "Command":
        """Starts a command in the trial's folder. `ctl`, `utl` and `server` stand for the programs of the trial's server."""
        program, *words = shlex.split(line)
        program = {"ctl": ("martletctl", "etcdctl"), "utl": ("martletutl", "etcdutl"),
                   "server": ("martlet", "etcd")}.get(program, (program, program))[self.is_etcd]
        self.operations.add(" ".join([program, *words]))
        is_own = program.startswith("martlet")
        self.has_own_tool |= is_own
        if program.endswith("ctl"):
            words = [*self.client_flags(is_own), *words]
        path = tool(program) if is_own else harness.etcd_program(program, self.member.release)
        command = Command([path, *words], self.folder, {"ETCDCTL_API": "3", **(variables or {})})
        self.meter.tools.append(command.process)
        return command

    def run(self, line: str) -> bytes:
        """Runs a command that prepares or checks, and returns its output."""
        operations = set(self.operations)
        command = self.spawn(line).finish()
        self.operations = operations
        return command.output()


class Command:
    """Its output goes to a file, so that this script does not slow it down."""

    def __init__(self, words: list[str], folder: pathlib.Path, variables: dict[str, str]):
        self.path = pathlib.Path(tempfile.mkdtemp(dir=folder), "output")
        environment = {"HOME": str(folder), "TMPDIR": str(folder), "PATH": os.environ["PATH"], **variables}
        with self.path.open("wb") as output:
            self.process = subprocess.Popen(words, cwd=folder, env=environment, stdin=subprocess.PIPE, stdout=output,
                                            stderr=subprocess.STDOUT)

    def output(self) -> bytes:
        return self.path.read_bytes()

    def finish(self, status: int = 0, stdin: bytes = b"") -> "Command":
        self.process.communicate(stdin)
        assert self.process.returncode == status, f"exit status {self.process.returncode}: {self.output()[-500:]!r}"
        return self
