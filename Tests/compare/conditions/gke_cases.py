"""The load that Google has published for a cluster of 130,000 nodes."""

import json
import pathlib
from collections.abc import Callable

from conditions import compaction_periods
from conditions.case import Case, Setup
from conditions.deployment import WAIT_SECONDS, Deployment, Figures
from conditions.sampler import Sample, sampling

LEASE_PREFIX = "/leases/"
ROUND_SECONDS = 30
# Kubernetes keeps five minutes of history. A shorter round still has this many compactions.
RETENTION_SECONDS_MAX = 300
COMPACTIONS_MIN = 6
SIZES = {"store_mb": "size of the store", "disk_mb": "size of the data directory", "memory_mb": "anonymous memory"}
# The history grows during the first quarter of a round.
QUARTERS = {1: "second", 2: "third", 3: "last"}


def leases(servers: Deployment) -> dict[str, object]:
    return {"prefix": LEASE_PREFIX, "kinds": 1, "keys": servers.size.count(130_000),
            "value_bytes": 500, "text": True}


def objects(servers: Deployment) -> dict[str, object]:
    return {"keys": servers.size.count(500_000), "value_bytes": 1000, "spread_bytes": 2000,
            "text": True, "suffix": True}


def prepare(servers: Deployment) -> None:
    for data_set in (leases(servers), objects(servers)):
        servers.drive("fill", clients=8, **data_set)


def trace(servers: Deployment) -> pathlib.Path:
    return pathlib.Path(servers.members[0].directory, "trace")


def renew_with_go(servers: Deployment, rate: int, clients: int) -> Figures:
    return servers.drive("kubernetes", seconds=ROUND_SECONDS, updates_only=True, rate=rate,
                         clients=clients, trace=trace(servers), **leases(servers))


def renew_with_bench(servers: Deployment, rate: int, clients: int) -> Figures:
    seconds = ROUND_SECONDS * servers.size.time
    report = json.loads(servers.run(
        "martlet-bench", "update", *servers.client_flags(servers.members[0]), "--json",
        f"--prefix={LEASE_PREFIX}", f"--rate={rate}", f"--total={max(1, round(rate * seconds))}",
        f"--clients={clients}", f"--connections={min(clients, 6)}", f"--trace={trace(servers)}",
        seconds=WAIT_SECONDS + 10 * seconds))
    return {"rate": report["rate"], "elapsed_ms": report["seconds"] * 1000,
            "request_p99_ms": report["latencyMilliseconds"]["p99"],
            "request_max_ms": report["latencyMilliseconds"]["max"]}


def peaks(samples: list[Sample]) -> Figures:
    """The highest sizes in each quarter."""
    figures = {}
    for number, quarter in QUARTERS.items():
        part = samples[number * len(samples) // 4:(number + 1) * len(samples) // 4 + 1]
        figures |= {f"{quarter}_{name}": max(getattr(sample, name) for sample in part) for name in SIZES}
    return figures | {"memory_mb": figures["last_memory_mb"]}


def load(renew: Callable[[Deployment, int, int], Figures]) -> Callable[[Deployment], Figures]:
    def measure(servers: Deployment) -> Figures:
        size = servers.size
        retention = min(RETENTION_SECONDS_MAX, ROUND_SECONDS * size.time / COMPACTIONS_MIN)
        # The watches of a smoke run may fall behind by any time.
        retention = WAIT_SECONDS if size.is_smoke else retention
        with (servers.background("kubernetes", updates_only=True, rate=size.count(1000, least=500),
                                 clients=64, retention=f"{retention:f}s",
                                 **objects(servers)) as others,
              sampling(servers) as samples):
            figures = renew(servers, size.count(13_000), size.count(512, least=4))
        origin = samples[0].seconds
        compactions = list(compaction_periods.logged(servers.members[0].whole_log(), origin))
        figures |= compaction_periods.split(compaction_periods.traced(trace(servers), origin), compactions)
        # The load generator first lists its keys.
        start = samples[-1].seconds - figures["elapsed_ms"] / 1000
        samples = samples[max(0, sum(sample.seconds <= start for sample in samples) - 1):]
        cores = ((samples[-1].cpu_seconds - samples[0].cpu_seconds)
                 / (samples[-1].seconds - samples[0].seconds))
        return figures | peaks(samples) | {
            "object_rate": others["rate"], "object_p99_ms": others["request_p99_ms"], "cores": cores,
            "server_cpu_us": cores * 1e6 / (figures["rate"] + others["rate"])}

    return measure


TITLE = "GKE's load: 13,000 updates/s of leases and 1,000 of other objects"
SETUP = Setup(prepare, 30, members=1)
ROWS = {"rate": "updates of leases/s", "object_rate": "updates of other objects/s",
        "cores": "server's CPU, cores", "server_cpu_us": "server's CPU per update, µs",
        "request_p99_ms": "p99 latency of leases, ms", "request_max_ms": "highest latency of leases, ms",
        "object_p99_ms": "p99 latency of other objects, ms",
        "compacting_percent": "time during compactions, %",
        "compacting_rate": "updates of leases/s during compactions",
        "compacting_p99_ms": "p99 latency of leases during compactions, ms",
        "between_p99_ms": "p99 latency of leases between compactions, ms",
        **{f"{quarter}_{name}": f"{label} in the {quarter} quarter, MB"
           for name, label in SIZES.items() for quarter in QUARTERS.values()}}
CASES = [
    Case("gke", f"{TITLE}; leases by martlet-bench", SETUP, load(renew_with_bench), ROWS, seconds=45),
    Case("gke-go", f"{TITLE}; all by the Go client", SETUP, load(renew_with_go), ROWS, seconds=45),
]
