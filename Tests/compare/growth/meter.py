"""Measures the processes of a trial."""

import collections
import contextlib
import dataclasses
import re
import resource
import subprocess
import threading
import time
import urllib.request
from collections.abc import Iterator

SAMPLE_SECONDS = 0.002
IDLE_SECONDS = 0.05
# Processes that use less than this share of a core are idle.
IDLE_CPU_SHARE = 0.1
IDLE_WAIT_SECONDS = 60
SERIES = re.compile(r"^(grpc_server_msg_received_total|etcd_http_received_total|etcd_disk_wal_fsync_duration_seconds_count)"
                    r"(\S*) (\S+)$", re.MULTILINE)


@dataclasses.dataclass
class Cost:
    """The tools are the commands, the console, the proxy and the Swift client. This script's own work is only in `seconds`."""

    seconds: float = 0
    server_cpu: float = 0
    tool_cpu: float = 0
    # The rise of the anonymous resident memory to its peak.
    server_bytes: float = 0
    tool_bytes: float = 0
    requests: float = 0
    syncs: float = 0

    @property
    def cpu(self) -> float:
        return self.server_cpu + self.tool_cpu

    def lowest(self, other: "Cost") -> "Cost":
        return Cost(*map(min, dataclasses.astuple(self), dataclasses.astuple(other)))


def cpu_seconds(processes: list[subprocess.Popen]) -> float:
    # The clock ID that clock_getcpuclockid(3) returns on Linux.
    return sum(time.clock_gettime(~process.pid << 3 | 2) for process in processes if process.returncode is None)


def anonymous_bytes(process: subprocess.Popen) -> int:
    with contextlib.suppress(OSError), open(f"/proc/{process.pid}/status") as file:
        if found := re.search(r"RssAnon:\s*(\d+)", file.read()):
            return int(found[1]) * 1024
    return 0


class Meter:
    """Processes may be added during a measurement. Only tools may end during it."""

    def __init__(self) -> None:
        self.servers: list[subprocess.Popen] = []
        self.tools: list[subprocess.Popen] = []
        self.metrics_urls: list[str] = []
        self.cost: Cost | None = None
        # The RPCs that the servers received during the measurement, such as `KV/Range`.
        self.methods: set[str] = set()

    def wait_until_idle(self) -> None:
        deadline = time.monotonic() + IDLE_WAIT_SECONDS
        while time.monotonic() < deadline:
            before = cpu_seconds(self.servers + self.tools)
            time.sleep(IDLE_SECONDS)
            if cpu_seconds(self.servers + self.tools) - before < IDLE_SECONDS * IDLE_CPU_SHARE:
                return

    @contextlib.contextmanager
    def measured(self) -> Iterator[None]:
        """The CPU time and the memory include the work that follows the block, until the processes are idle."""
        self.wait_until_idle()
        counts = self._counts()
        cost = Cost(server_cpu=-cpu_seconds(self.servers), tool_cpu=-self._tool_cpu())
        with self._sampled() as rises:
            start = time.monotonic()
            yield
            cost.seconds = time.monotonic() - start
            self.wait_until_idle()
        cost.server_cpu += cpu_seconds(self.servers)
        cost.tool_cpu += self._tool_cpu()
        cost.server_bytes = max((rises[process] for process in self.servers), default=0)
        cost.tool_bytes = max((rises[process] for process in self.tools), default=0)
        for (name, labels), count in (self._counts() - counts).items():
            if "fsync" in name:
                cost.syncs += count
            else:
                cost.requests += count
            if found := re.search(r'grpc_method="(\w+)",grpc_service="\w+\.(\w+)"', labels):
                self.methods.add(f"{found[2]}/{found[1]}")
        self.cost = cost

    def _tool_cpu(self) -> float:
        ended = resource.getrusage(resource.RUSAGE_CHILDREN)
        return cpu_seconds(self.tools) + ended.ru_utime + ended.ru_stime

    def _counts(self) -> collections.Counter[tuple[str, str]]:
        counts: collections.Counter[tuple[str, str]] = collections.Counter()
        for url in self.metrics_urls:
            with urllib.request.urlopen(url, timeout=60) as response:
                for name, labels, value in SERIES.findall(response.read().decode()):
                    counts[name, labels] += int(float(value))
        return counts

    @contextlib.contextmanager
    def _sampled(self) -> Iterator[dict[subprocess.Popen, int]]:
        """The kernel's own peak would include mapped files, and this script's memory at the fork."""
        first = {process: anonymous_bytes(process) for process in self.servers + self.tools}
        rises: dict[subprocess.Popen, int] = collections.defaultdict(int)
        has_ended = threading.Event()

        def sample() -> None:
            while not has_ended.wait(SAMPLE_SECONDS):
                for process in self.servers + self.tools:
                    if process.returncode is None:
                        rises[process] = max(rises[process], anonymous_bytes(process) - first.get(process, 0))

        sampler = threading.Thread(target=sample, daemon=True)
        sampler.start()
        try:
            yield rises
        finally:
            has_ended.set()
            sampler.join()
