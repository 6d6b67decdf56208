"""The store that Amazon has published for a cluster of 100,000 nodes."""

import contextlib
import os
import time
from collections.abc import Callable, Iterator

from conditions import churn
from conditions.case import Case, Setup
from conditions.deployment import Deployment, Figures, Member
from conditions.member_cases import START_ROWS, cold_start, finish_index

KINDS = 11
SMOKE_KEYS = 1100
OBJECTS = {"kinds": KINDS, "value_bytes": 1200, "spread_bytes": 4000, "text": True, "suffix": True}
# Independent of --scale, so that stores of different sizes can be compared.
COMPACTED_REVISIONS = 50_000


def fill(servers: Deployment) -> None:
    keys = SMOKE_KEYS if servers.size.is_smoke else servers.size.count(10_000_000, least=SMOKE_KEYS)
    servers.data_set = {"keys": keys, **OBJECTS}
    servers.drive("fill", clients=8)


def prepare(servers: Deployment) -> None:
    fill(servers)
    finish_index(servers)


@contextlib.contextmanager
def writes(servers: Deployment, members: list[Member] | None = None) -> Iterator[Figures]:
    """1,000 guarded updates a second with their watches, at all members or at these, one of which must lead."""
    members = members or servers.members
    with servers.background("kubernetes", updates_only=True, uncached=True, clients=64,
                            rate=1000,
                            endpoints=",".join(m.endpoint for m in members),
                            pids=",".join(str(m.pid) for m in members)) as figures:
        yield figures


def start(servers: Deployment) -> Figures:
    servers.stop()
    return cold_start(servers)


def start_after_crash(servers: Deployment) -> Figures:
    with writes(servers):
        time.sleep(5 * servers.size.time)
    servers.kill()
    # Pages beyond the last commit, which a crash during a commit leaves.
    with (servers.members[0].data / "member/db/store.mdb").open("ab") as store:
        store.write(os.urandom(1 << 20))
    return cold_start(servers)


def listing(workload: str) -> Callable[[Deployment], Figures]:
    def measure(servers: Deployment) -> Figures:
        with writes(servers) as written:
            figures = servers.drive(workload, connections=1,
                                    total=servers.key_count // KINDS)
        return figures | {"write_p99_ms": written["request_p99_ms"],
                          "server_cpu_ms": figures["server_cpu_us"] / 1000,
                          "driver_cpu_ms": figures["driver_cpu_us"] / 1000}

    return measure


def compact(servers: Deployment) -> Figures:
    return churn.run(servers, min(COMPACTED_REVISIONS, servers.key_count))


LIST_ROWS = {"elapsed_ms": "list, ms", "server_cpu_ms": "server's CPU, ms",
             "driver_cpu_ms": "load generator's CPU, ms", "read_mb": "read from the disk, MB",
             "write_p99_ms": "p99 latency of writes, ms"}
STORE = Setup(prepare, 600, members=1, is_without_etcd=True)
LISTED = "list of 909,000 of EKS's objects"
CASES = [
    Case("eks-start", "cold start with EKS's store: 10 million objects, 32 GB", STORE, start,
         START_ROWS, seconds=15),
    Case("eks-crash", "the same after a crash", STORE, start_after_crash, START_ROWS, seconds=20),
    Case("eks-churn", "EKS's store: physical compaction after 50,000 random updates, at any scale", STORE,
         compact, churn.ROWS, seconds=20, summarize=churn.summarize),
    Case("eks-list", f"{LISTED} in pages of 500, during 1,000 updates/s", STORE, listing("list"),
         LIST_ROWS, seconds=25),
    Case("eks-stream", f"{LISTED} by RangeStream, during 1,000 updates/s", STORE, listing("stream"),
         LIST_ROWS, seconds=25),
    Case("eks-keys", f"keys-only {LISTED}, during 1,000 updates/s", STORE, listing("list-keys"),
         LIST_ROWS, seconds=5),
]
