"""The description of a case."""

import dataclasses
from collections.abc import Callable

from conditions.deployment import SNAPSHOT_COUNT, Deployment, Figures


@dataclasses.dataclass(frozen=True)
class Setup:
    """A cluster and its data. Cases with equal setups share one deployment of each server."""

    prepare: Callable[[Deployment], None] | None
    # The estimated duration of the preparation, for one server on two cores.
    seconds: float
    members: int = 3
    sync_ms: int = 0
    round_trip_ms: int = 0
    # Whether each round starts the members again, with the prepared data.
    is_restored: bool = False
    # Whether the preparation and the cases add members.
    grows: bool = False
    # Whether only Martlet is measured, because the data is too large for etcd or the cases use Martlet's own features.
    is_without_etcd: bool = False
    snapshot_count: int = SNAPSHOT_COUNT
    # Whether Martlet's members are created with `init` and `join`. Such a setup cannot be restored.
    is_managed: bool = False


@dataclasses.dataclass(frozen=True)
class Case:
    name: str
    title: str
    setup: Setup
    # Runs one round.
    measure: Callable[[Deployment], Figures]
    # The labels of the figures to report.
    rows: dict[str, str]
    # The estimated duration of one round, for one server on two cores.
    seconds: float = 4
    # Whether the case has only one round, and no ratios.
    is_check: bool = False
    # Whether all servers run each round at the same time. At low load, the order of turns would bias the result.
    is_simultaneous: bool = False
    # Derives further figures from all rounds of one server.
    summarize: Callable[[list[Figures]], Figures] | None = None

    def rounds(self, requested: int) -> int:
        return 1 if self.is_check else requested


def rate_rows(unit: str = "request") -> dict[str, str]:
    return {"rate": f"{unit}s/s", "server_cpu_us": f"servers' CPU per {unit}, µs",
            "driver_cpu_us": f"load generator's CPU per {unit}, µs"}


LATENCY_ROWS = {"request_p50_ms": "median latency, ms", "request_p99_ms": "p99 latency, ms"}
REQUEST_ROWS = rate_rows() | LATENCY_ROWS
DISK_ROWS = {"read_mb": "read from the disk, MB", "major_faults": "major page faults"}
