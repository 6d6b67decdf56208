"""The CPU time of the threads that more cores do not multiply, and the rate at which the busiest would fill a core."""

import collections
import contextlib
import dataclasses
import pathlib
import time

from conditions.case import Case
from conditions.cluster_cases import objects
from conditions.deployment import Deployment, Figures

# By the beginning of their names.
THREADS = {"martlet-replica": "replica", "martlet-log": "log", "martlet-store": "store",
           "peers": "connections to peers", "NIO-ELT": "one event loop for clients"}
ROWS = {**{name: f"{label}, µs" for name, label in THREADS.items()},
        "rate": "measured requests per second", "ceiling": "estimated ceiling, requests per second"}


def clocks(servers: Deployment) -> collections.Counter[tuple[str, str]]:
    """Nanoseconds by the name and the ID of each thread."""
    found: collections.Counter[tuple[str, str]] = collections.Counter()
    for member in servers.members:
        threads = []
        for task in pathlib.Path(f"/proc/{member.pid}/task").iterdir():
            with contextlib.suppress(OSError):
                threads.append(((task / "comm").read_text().partition("#")[0], task.name,
                                int((task / "schedstat").read_text().split()[0])))
        sizes = collections.Counter(name for name, _, _ in threads)
        for name, number, nanoseconds in threads:
            # With several cores, only the peers have a group of one event loop.
            found["peers" if name.startswith("NIO-ELT") and sizes[name] == 1 else name, number] = nanoseconds
    return found


def case(name: str, title: str, workload: str, connections: int, **flags: object) -> Case:
    def measure(servers: Deployment) -> Figures:
        with servers.background(workload, at="leader", connections=connections, **flags) as load:
            before = clocks(servers)
            time.sleep(5 * servers.size.time)
            used = clocks(servers) - before
        requests = load["rate"] * load["elapsed_ms"] / 1000
        costs = {kind: max((nanoseconds for (thread, _), nanoseconds in used.items() if thread.startswith(kind)),
                           default=0) / 1000 / requests for kind in THREADS}
        if connections > 1:
            # More cores have more event loops, which share the connections.
            del costs["NIO-ELT"]
        return costs | {"rate": load["rate"], "ceiling": 1e6 / max(costs.values())}

    return Case(f"threads-{name}", title, SETUP, measure, ROWS, seconds=6)


SETUP = dataclasses.replace(objects(), is_without_etcd=True)
CASES = [
    case("kubernetes", "Kubernetes' mix", "kubernetes", 6, clients=128),
    case("connection", "the mix on one connection", "kubernetes", 1, clients=128),
    case("put", "puts of 256 bytes", "put", 6, clients=256, prefix="/small/", objects=""),
]
