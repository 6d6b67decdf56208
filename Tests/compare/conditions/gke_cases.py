"""The load that Google has published for a cluster of 130,000 nodes."""

import json
from collections.abc import Callable

from conditions.case import Case, Setup
from conditions.deployment import WAIT_SECONDS, Deployment, Figures
from conditions.sampler import sampling

LEASE_PREFIX = "/leases/"
ROUND_SECONDS = 30
# Kubernetes keeps five minutes of history. A shorter round still has this many compactions.
RETENTION_SECONDS_MAX = 300
COMPACTIONS_MIN = 6


def leases(servers: Deployment) -> dict[str, object]:
    return {"prefix": LEASE_PREFIX, "kinds": 1, "keys": servers.size.count(130_000),
            "value_bytes": 500, "text": True}


def objects(servers: Deployment) -> dict[str, object]:
    return {"keys": servers.size.count(500_000), "value_bytes": 1000, "spread_bytes": 2000,
            "text": True, "suffix": True}


def prepare(servers: Deployment) -> None:
    for data_set in (leases(servers), objects(servers)):
        servers.drive("fill", clients=8, **data_set)


def renew_with_go(servers: Deployment, rate: int, clients: int) -> Figures:
    return servers.drive("kubernetes", seconds=ROUND_SECONDS, updates_only=True, rate=rate,
                         clients=clients, **leases(servers))


def renew_with_bench(servers: Deployment, rate: int, clients: int) -> Figures:
    seconds = ROUND_SECONDS * servers.size.time
    report = json.loads(servers.run(
        "martlet-bench", "update", *servers.client_flags(servers.members[0]), "--json",
        f"--prefix={LEASE_PREFIX}", f"--rate={rate}", f"--total={max(1, round(rate * seconds))}",
        f"--clients={clients}", f"--connections={min(clients, 6)}", seconds=WAIT_SECONDS + 10 * seconds))
    return {"rate": report["rate"], "elapsed_ms": report["seconds"] * 1000,
            "request_p99_ms": report["latencyMilliseconds"]["p99"],
            "request_max_ms": report["latencyMilliseconds"]["max"]}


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
        # The load generator first lists its keys.
        start = samples[-1].seconds - figures["elapsed_ms"] / 1000
        samples = samples[max(0, sum(sample.seconds <= start for sample in samples) - 1):]
        cores = ((samples[-1].cpu_seconds - samples[0].cpu_seconds)
                 / (samples[-1].seconds - samples[0].seconds))
        quarter = max(1, len(samples) // 4)
        second, last = samples[quarter:2 * quarter], samples[-quarter:]
        return figures | {
            "object_rate": others["rate"], "object_p99_ms": others["request_p99_ms"], "cores": cores,
            "server_cpu_us": cores * 1e6 / (figures["rate"] + others["rate"]),
            "early_memory_mb": max(sample.memory_mb for sample in second),
            "memory_mb": max(sample.memory_mb for sample in last),
            "early_store_mb": max(sample.store_mb for sample in second),
            "store_mb": max(sample.store_mb for sample in last)}

    return measure


TITLE = "GKE's load: 13,000 updates/s of leases and 1,000 of other objects"
SETUP = Setup(prepare, 30, members=1)
ROWS = {"rate": "updates of leases/s", "object_rate": "updates of other objects/s",
        "cores": "server's CPU, cores", "server_cpu_us": "server's CPU per update, µs",
        "request_p99_ms": "p99 latency of leases, ms", "request_max_ms": "highest latency of leases, ms",
        "object_p99_ms": "p99 latency of other objects, ms",
        "early_store_mb": "size of the store in the second quarter, MB",
        "store_mb": "size of the store in the last quarter, MB",
        "early_memory_mb": "anonymous memory in the second quarter, MB"}
CASES = [
    Case("gke", f"{TITLE}; leases by martlet-bench", SETUP, load(renew_with_bench), ROWS, seconds=45),
    Case("gke-go", f"{TITLE}; all by the Go client", SETUP, load(renew_with_go), ROWS, seconds=45),
]
