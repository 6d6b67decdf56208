"""The time that clients take to recover while one member stays out. For the tests, and for Tests/compare/recovery.py."""

import contextlib
import math
import pathlib
import time

from harness import paused
from support import go
from swift_client.administrator import Administrator
from swift_client.secure_cluster import MEMBERS, SecureCluster
from swift_client.worker import Worker

FAULTS = ("killed", "without peers", "hung")
KEY = "app/probe"


@contextlib.contextmanager
def site(api, folder: pathlib.Path, surroundings: str):
    """A cluster with authentication, and its administrator."""
    with (SecureCluster("martlet", folder, uses_jwt=False, surroundings=surroundings) as cluster,
          contextlib.closing(Administrator(api, cluster.members)) as administrator):
        cluster.issue_client_certificate(3600)
        if cluster.allows_authentication:
            administrator.enable_authentication()
        yield cluster, administrator


def go_worker(folder: pathlib.Path) -> pathlib.Path:
    return go.build(pathlib.Path(__file__).with_name("worker.go"), folder)


@contextlib.contextmanager
def outage(cluster: SecureCluster, fault: str, index: int):
    member = cluster.members[index]
    if fault == "hung":
        with paused(member.process):
            yield
    elif fault == "killed":
        member.kill()
        yield
        member.start()
    else:
        cluster.switch.cut([MEMBERS[index]], MEMBERS)
        yield
        cluster.switch.heal()
    member.wait_until_healthy()


def seconds_to_recover(administrator: Administrator, workers: list[Worker], limit: float) -> list[float]:
    """From a write of the quorum until each `probe` has its event and has written; infinite after `limit`."""
    value = str(time.monotonic())
    administrator.call("KV/Put", administrator.pb.PutRequest(key=KEY.encode(), value=value.encode()))
    start, seconds = time.monotonic(), dict.fromkeys(workers, math.inf)
    writes = {worker: len(worker.reports("put")) for worker in workers}
    while math.inf in seconds.values() and time.monotonic() < start + limit:
        time.sleep(0.05)
        for worker in workers:
            if [value] in (event.fields for event in worker.reports("event")) and len(worker.reports("put")) > writes[worker]:
                seconds[worker] = min(seconds[worker], time.monotonic() - start)
    return list(seconds.values())


def start_probe(worker: Worker) -> Worker:
    worker.send(f"probe {KEY}")
    worker.wait_for("put")
    return worker
