"""The members of one server under test, with mutual TLS, slow syncs and slow links."""

import contextlib
import dataclasses
import json
import os
import pathlib
import shutil
import subprocess
import time
import urllib.request
from collections.abc import Iterator

import harness

from conditions import page_cache
from conditions.errors import Failure, Unavailable
from conditions.tools import Tools

Figures = dict[str, float]

# The value that kubeadm sets. With the default of 3.5, etcd keeps ten times the log in memory.
SNAPSHOT_COUNT = 10_000
QUOTA_BYTES = 32_000_000_000
WAIT_SECONDS = 1800
QUIET_WAIT_SECONDS = 10
# Members that use less than this share of a core are idle.
IDLE_CPU_SHARE = 0.1
DRIVER_EXIT_UNAVAILABLE = 3


@dataclasses.dataclass(frozen=True)
class Server:
    """A column of the report."""

    name: str
    kind: str
    program: str


@dataclasses.dataclass(frozen=True)
class Size:
    """Scales the amounts of data and the durations of the cases."""

    data: float
    time: float
    is_smoke: bool = False

    def count(self, full: int, least: int = 1) -> int:
        return max(least, round(full * self.data))


class Member(harness.Member):
    def __init__(self, server: Server, name: str, flags: list[str], is_relayed: bool):
        super().__init__(server.kind, flags, name=name, release=harness.COMPARED_ETCD)
        self.program = server.program
        self.data = pathlib.Path(self.directory, "data")
        self.health_port = harness.free_port()
        # Peers connect to `peer_port`, which is the relay's port if there is a relay.
        self.listen_peer_port = harness.free_port() if is_relayed else self.peer_port
        # A command that executes the server without forking.
        self.wrapper: list[str] = []

    @property
    def peer_url(self) -> str:
        return f"https://127.0.0.1:{self.peer_port}"

    @property
    def pid(self) -> int:
        assert self.process is not None
        return self.process.pid

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def command(self) -> list[str]:
        flags = [flag.replace("http://", "https://") for flag in super().command()[1:]
                 if not flag.startswith("--listen-peer-urls=")]
        return [*self.wrapper, self.program, *flags,
                f"--listen-peer-urls=https://127.0.0.1:{self.listen_peer_port}",
                f"--listen-metrics-urls=http://127.0.0.1:{self.health_port}"]

    def is_healthy(self) -> bool:
        try:
            url = f"http://127.0.0.1:{self.health_port}/health"
            with urllib.request.urlopen(url, timeout=5) as response:
                return str(json.load(response).get("health")) == "true"
        except (OSError, ValueError):
            return False

    @property
    def metrics_url(self) -> str:
        return f"http://127.0.0.1:{self.health_port}/metrics"

    def metrics(self) -> str:
        with urllib.request.urlopen(self.metrics_url, timeout=60) as response:
            return response.read().decode()

    @property
    def store(self) -> pathlib.Path:
        return self.data / ("member/snap/db" if self.kind == "etcd" else "member/db/store.mdb")

    def store_bytes(self) -> int:
        return self.store.stat().st_size

    def disk_bytes(self) -> int:
        """The space of all files, including the log and reserved space. Hard links count once."""
        blocks: dict[int, int] = {}
        for folder, _, names in os.walk(self.data):
            for name in names:
                with contextlib.suppress(FileNotFoundError):
                    status = os.stat(os.path.join(folder, name))
                    blocks[status.st_ino] = status.st_blocks
        return sum(blocks.values()) * 512


class Deployment:
    """Leaving `resources` kills the members and removes their files."""

    def __init__(self, server: Server, tools: Tools, size: Size, resources: contextlib.ExitStack):
        self.server = server
        self.tools = tools
        self.size = size
        self.resources = resources
        self.members: list[Member] = []
        # Has the clients' ca.pem, client.pem and client.key.
        self.certificates = tools.folder
        self.snapshot_count = SNAPSHOT_COUNT
        # The driver's flags that describe the data set.
        self.data_set: dict[str, object] = {}
        # Deviations from the conditions of the case, for the report.
        self.notes: set[str] = set()

    @property
    def key_count(self) -> int:
        return int(str(self.data_set["keys"]))

    def create(self, count: int, sync_ms: int, round_trip_ms: int) -> None:
        for number in range(1, count + 1):
            self.members.append(self.new_member(f"m{number}", is_relayed=round_trip_ms > 0))
        for member in self.members:
            member.initial_cluster = ",".join(f"{m.name}={m.peer_url}" for m in self.members)
        if sync_ms:
            self.delay_syncs(sync_ms)
        if round_trip_ms:
            self.delay_links(round_trip_ms)

    def new_member(self, name: str, is_relayed: bool = False) -> Member:
        """A member that is neither started nor in `members`."""
        member = Member(self.server, name, [*self.tools.tls_flags(), *self.storage_flags()], is_relayed)
        self.resources.callback(member.close)
        return member

    def storage_flags(self) -> list[str]:
        return [f"--snapshot-count={self.snapshot_count}",
                f"--quota-backend-bytes={int(QUOTA_BYTES * max(1, self.size.data / 2))}"]

    def delay_syncs(self, milliseconds: int) -> None:
        """Takes effect at the next start."""
        for member in self.members:
            member.wrapper = [str(self.tools.slow_sync), str(milliseconds * 1000)]

    def delay_links(self, round_trip_ms: int) -> None:
        routes = [f"127.0.0.1:{m.peer_port}=127.0.0.1:{m.listen_peer_port}" for m in self.members]
        relay = self.resources.enter_context(subprocess.Popen(
            [str(self.tools.driver), "relay", f"-delay={round_trip_ms / 2}ms", *routes],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert relay.stdout is not None and relay.stdout.readline(), "the relay did not start"

    def start(self) -> None:
        for member in self.members:
            member.start(wait=False)
        for member in self.members:
            self.wait_until_healthy(member)

    def wait_until_healthy(self, member: Member) -> None:
        deadline = time.monotonic() + WAIT_SECONDS
        while not member.is_healthy():
            self.require_running()
            if time.monotonic() > deadline:
                raise Failure(f"{member.name} did not become healthy:\n{member.log()}")
            time.sleep(0.01)

    def require_running(self) -> None:
        for member in self.members:
            if member.process is not None and (status := member.process.poll()) is not None:
                raise Failure(f"{member.name} exited with status {status}:\n{member.log()}")

    def stop(self) -> None:
        for member in self.members:
            if member.process is not None and member.is_running:
                member.process.terminate()
                member.process.wait(WAIT_SECONDS)

    def kill(self) -> None:
        for member in self.members:
            if member.is_running:
                member.kill()

    def save(self) -> None:
        """Stops the members, and keeps their data for `restore`."""
        self.stop()
        for member in self.members:
            member.data.rename(member.data.with_name("saved"))

    def restore(self) -> None:
        """Gives the stopped members a copy of the saved data, or no data if none was saved."""
        for member in self.members:
            shutil.rmtree(member.data, ignore_errors=True)
            if (saved := member.data.with_name("saved")).exists():
                subprocess.run(["cp", "-a", saved, member.data], check=True)
                # Otherwise the copy would be written to the disk during the measurement.
                subprocess.run(["sync", *member.data.rglob("*")], check=True)

    def evict(self) -> None:
        """Removes the members' files from the page cache."""
        for member in self.members:
            if member.is_running:
                page_cache.evict_mappings(member.pid, member.data)
            page_cache.evict_files(member.data)

    def cpu_seconds(self) -> float:
        # The clock ID that clock_getcpuclockid(3) returns on Linux.
        return sum(time.clock_gettime(~m.pid << 3 | 2) for m in self.members if m.is_running)

    def wait_until_idle(self) -> None:
        """Keeps background work out of the next measurement, which may be another server's."""
        deadline = time.monotonic() + QUIET_WAIT_SECONDS
        while not self.size.is_smoke and time.monotonic() < deadline:
            before = self.cpu_seconds()
            time.sleep(0.15)
            if self.cpu_seconds() - before < 0.15 * IDLE_CPU_SHARE:
                return

    def drive(self, workload: str, seconds: float = 3, kills: bool = False, **flags: object) -> Figures:
        """Runs a workload of the driver, and adds the members' disk reads and memory.

        With `kills`, the workload kills a member, and nothing is added."""
        self.require_running()
        before = [page_cache.disk_reads(member.pid) for member in self.members]
        done = subprocess.run(self.driver_command(workload, seconds, flags), capture_output=True,
                              text=True, check=False, timeout=WAIT_SECONDS + seconds * self.size.time)
        if not kills:
            self.require_running()
        figures = driver_figures(workload, done.returncode, done.stdout, done.stderr)
        if kills:
            return figures
        for member, old in zip(self.members, before):
            for name, value in page_cache.disk_reads(member.pid).items():
                figures[name] = figures.get(name, 0) + value - old[name]
        figures["memory_mb"] = max(member.anonymous_bytes() for member in self.members) / 1e6
        return figures

    @contextlib.contextmanager
    def background(self, workload: str, **flags: object) -> Iterator[Figures]:
        """Runs a workload of the driver during the block. Its figures are filled in afterwards."""
        figures: Figures = {}
        with subprocess.Popen(self.driver_command(workload, 3, flags | {"background": True}),
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              text=True) as driver:
            try:
                assert driver.stdout is not None
                if driver.stdout.readline():
                    yield figures
                output, errors = driver.communicate(timeout=WAIT_SECONDS)
            finally:
                driver.kill()
        self.require_running()
        figures |= driver_figures(workload, driver.returncode, output, errors)

    def driver_command(self, workload: str, seconds: float, flags: dict[str, object]) -> list[str]:
        flags = {"endpoints": ",".join(m.endpoint for m in self.members), "tls": self.certificates,
                 "pids": ",".join(str(m.pid) for m in self.members),
                 "patience": "1m" if self.size.is_smoke else "15m",
                 "duration": f"{seconds * self.size.time:f}s", **self.data_set, **flags}
        return [str(self.tools.driver), workload,
                *(f"-{name.replace('_', '-')}={value}" for name, value in flags.items())]

    def run(self, program: str, *arguments: object, seconds: float = WAIT_SECONDS) -> str:
        """Runs one of Martlet's programs, and returns its output."""
        path = pathlib.Path(harness.martlet_binary()).with_name(program)
        done = subprocess.run([path, *map(str, arguments)], capture_output=True, text=True,
                              check=False, timeout=seconds)
        if done.returncode != 0:
            raise Failure(f"{program} {arguments[0]}: {(done.stderr + done.stdout)[-4000:]}")
        return done.stdout

    def client_flags(self, member: Member) -> list[str]:
        """The flags with which etcdctl, martletctl and martlet-bench connect to a member."""
        folder = self.certificates
        return [f"--endpoints=https://{member.endpoint}", f"--cacert={folder}/ca.pem",
                f"--cert={folder}/client.pem", f"--key={folder}/client.key"]


def driver_figures(workload: str, status: int, output: str, errors: str) -> Figures:
    if status != 0:
        error = Unavailable if status == DRIVER_EXIT_UNAVAILABLE else Failure
        last_line = errors.strip().rpartition("\n")[2]
        raise error(f"{workload}: {last_line}\n{errors[-4000:]}")
    figures: Figures = json.loads(output)
    return figures
