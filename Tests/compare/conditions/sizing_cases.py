"""The resources that a member needs for a Kubernetes cluster with a given number of nodes."""

import contextlib
import os
import pathlib
import re
import time

from conditions.case import Case, Setup
from conditions.deployment import Deployment, Figures, Member

# Kubernetes supports 150,000 pods on 5,000 nodes.
OBJECTS_PER_NODE = 30
# Each node renews its lease every ten seconds.
RENEWALS_PER_NODE = 0.1
WRITES_PER_NODE = 0.02
ROUND_SECONDS = 30
MEMBERS = 3


def leases(servers: Deployment, nodes: int) -> dict[str, object]:
    return {"prefix": "/leases/", "kinds": 1, "keys": servers.size.count(nodes, least=20),
            "value_bytes": 500, "text": True}


def objects(servers: Deployment, nodes: int) -> dict[str, object]:
    return {"keys": servers.size.count(OBJECTS_PER_NODE * nodes, least=200), "value_bytes": 1200,
            "spread_bytes": 4000, "text": True, "suffix": True}


def updates(servers: Deployment, rate: float,
            data_set: dict[str, object]) -> contextlib.AbstractContextManager[Figures]:
    # The round of a smoke run is too short for a low rate.
    return servers.background("kubernetes", updates_only=True, clients=6,
                              rate=500 if servers.size.is_smoke else rate, **data_set)


def disk_writes(member: Member) -> Figures:
    """A member's share of the writes to its device, or 0 if it has none. The kernel's count for a process includes the clean
    parts of large pages."""
    device = member.data.stat().st_dev
    path = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    fields = path.read_text().split() if path.exists() else ["0"] * 7
    return {"writes": int(fields[4]) / MEMBERS, "written_mb": int(fields[6]) * 512 / 1e6 / MEMBERS}


def counters(member: Member) -> Figures:
    metrics = member.metrics()

    def total(name: str) -> float:
        return sum(map(float, re.findall(rf"^{name}(?:{{.*}})? (\S+)$", metrics, re.MULTILINE)))

    sent = total("etcd_network_peer_sent_bytes_total") + total("etcd_network_client_grpc_sent_bytes_total")
    return {"cores": total("process_cpu_seconds_total"), **disk_writes(member),
            "syncs": total("etcd_disk_wal_fsync_duration_seconds_count"), "sent_mbit": 8 * sent / 1e6}


def case(nodes: int, seconds: float) -> Case:
    def prepare(servers: Deployment) -> None:
        for data_set in (leases(servers, nodes), objects(servers, nodes)):
            servers.drive("fill", clients=8, **data_set)

    def measure(servers: Deployment) -> Figures:
        with (updates(servers, RENEWALS_PER_NODE * nodes, leases(servers, nodes)) as renewals,
              updates(servers, WRITES_PER_NODE * nodes, objects(servers, nodes))):
            before, start = [counters(member) for member in servers.members], time.monotonic()
            time.sleep(ROUND_SECONDS * servers.size.time)
            after, elapsed = [counters(member) for member in servers.members], time.monotonic() - start
        rates = {name: max(new[name] - old[name] for old, new in zip(before, after)) / elapsed
                 for name in before[0]}
        return rates | {"request_p99_ms": renewals["request_p99_ms"],
                        "memory_mb": max(member.anonymous_bytes() for member in servers.members) / 1e6,
                        "store_mb": max(member.store_bytes() for member in servers.members) / 1e6}

    return Case(f"nodes-{nodes}", f"the busiest member for {nodes:,} nodes",
                Setup(prepare, seconds, MEMBERS, is_without_etcd=True), measure,
                {"cores": "CPU, cores", "syncs": "syncs of the log/s", "writes": "writes to the disk/s",
                 "written_mb": "written to the disk, MB/s", "sent_mbit": "sent, Mbit/s", "store_mb": "size of the store, MB",
                 "request_p99_ms": "p99 latency of renewals, ms"}, seconds=ROUND_SECONDS + seconds / 4,
                is_check=True)


CASES = [case(100, seconds=2), case(5000, seconds=30)]
