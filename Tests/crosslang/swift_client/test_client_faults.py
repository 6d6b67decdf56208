"""Three processes use the Swift client's locks, elections, watches, caches and registrations during seeded faults.

Tests/README.md has the command for a range of seeds. The workers' reports stay in the directory of a failed test."""

import contextlib
import os
import random
import time

import pytest
from seeds import make_seed
from support import fixtures
from swift_client import holder_checks, reader_checks
from swift_client.administrator import Administrator
from swift_client.convergence import (
    RECOVERY_SECONDS,
    differences,
    missing_work,
    outdated,
    wait_until_empty,
)
from swift_client.faults import Faults
from swift_client.history import DATA, LOCK, PERMANENT, ROTATING, SERVICE, TRY_LOCK, History
from swift_client.secure_cluster import SecureCluster
from swift_client.surroundings import KINDS
from swift_client.worker import Worker
from swift_client.writer import Writer

api = fixtures.api
pytestmark = [pytest.mark.root, pytest.mark.seeded]


def cases() -> list:
    """The server, the surroundings, and the number that is added to MARTLET_SEED."""
    counts = {("martlet", kind): 2 for kind in KINDS} | {("martlet", "direct"): 10, ("etcd", "direct"): 4}
    if count := os.environ.get("MARTLET_SEED_COUNT"):
        return [(*case, offset) for case in counts for offset in range(int(count))]
    return [pytest.param(*case, offset, marks=[] if (case[1], offset) == ("direct", 0) else [pytest.mark.exhaustive])
            for case, count in counts.items() for offset in range(count)]


def start_workers(cluster: SecureCluster, generator: random.Random, ttl: int) -> list[Worker]:
    """In half of the runs their first certificate expires during the faults. It is renewed once they have read it."""
    cluster.issue_client_certificate(generator.choice([8, 3600]))
    for index in range(3):
        worker = cluster.start_worker(index, {"TTL": str(ttl), "KEEPALIVE": generator.choice(["1", "10"]),
                                              "BALANCING": generator.choice(["sticky", "round-robin", "round-robin"])})
        worker.send(
            f"contend {LOCK} {generator.uniform(0.3, 2)}", f"contend {TRY_LOCK} 0.6 {generator.choice([0, 0.5])}",
            f"campaign {ROTATING} {generator.uniform(1, 3)}", f"campaign {PERMANENT} 3600", f"observe {PERMANENT}",
            f"register {SERVICE}", f"discover {SERVICE}",
            *(f"{role} {DATA}/" for role in ("watch", "watch-in-loops", "follow", "cache")))
    for worker in cluster.workers:
        worker.wait_for("started")
    cluster.issue_client_certificate(3600)
    return cluster.workers


def check(workers: list[Worker], history: History) -> None:
    violations = [text for check in holder_checks.CHECKS for text in check(workers, history)]
    violations += [f"{worker.name} {text}" for worker in workers for check in reader_checks.CHECKS
                   for text in list(check(worker, history))[:2]]
    print(len(history.changes), "writes,", len(holder_checks.holds_of(workers)), "holders,", history.removals)
    if violations:
        pytest.fail("\n".join(violations))


@pytest.mark.parametrize(("kind", "surroundings", "offset"), cases())
@pytest.mark.lengthy
def test_guarantees_hold_during_faults(api, tmp_path, kind, surroundings, offset):
    seed = make_seed() + offset
    print(f"seed {seed}, reports in {tmp_path}")
    # Short leases expire during an outage, and long ones outlast it.
    generator, history = random.Random(seed), History(ttl=8 if seed % 3 == 1 else 3)
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(SecureCluster(kind, tmp_path, generator.random() < 0.5, surroundings))
        administrator, writing = (
            stack.enter_context(contextlib.closing(Administrator(api, cluster.members))) for _ in range(2))
        if cluster.allows_authentication:
            administrator.enable_authentication()
        writer = Writer(writing, history, seed)
        writer.write()
        workers = start_workers(cluster, generator, history.ttl)
        # A violation often explains why the workers do not converge, so this also runs after a failure.
        stack.callback(check, workers, history)
        with writer.running():
            wait_until_empty(workers, lambda: missing_work(workers, 0))
            Faults(cluster, workers, administrator, writer, history, generator).run()
            healed = time.monotonic()
            with writer.lock:
                writer.write()
                wait_until_empty(workers, lambda: outdated(workers, administrator, writer.state), RECOVERY_SECONDS)
            wait_until_empty(workers, lambda: missing_work(workers, healed))
        wait_until_empty(workers, lambda: differences(workers, administrator, writer.state))
        for worker in workers:
            worker.stop_roles()
        wait_until_empty(workers, lambda: [kv.key for kv in administrator.read("app").kvs if kv.lease])
