"""The Swift client beside Go's clientv3 while one of three members stays out, and the connections that an election causes.

Needs root, for network namespaces."""

import argparse
import concurrent.futures
import math
import pathlib
import sys
import tempfile
import time

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "crosslang"), str(TESTS)]

from cluster_load import API
from library import make_stubs
from swift_client.outages import FAULTS, go_worker, outage, seconds_to_recover, site, start_probe
from swift_client.secure_cluster import MEMBERS
from swift_client.surroundings import FROM_GUIDE, KINDS

LIMIT_SECONDS = 20
VARIABLES = {"TTL": "10"}


def cell(api: API, go: pathlib.Path, surroundings: str, fault: str) -> str:
    """The longest time of three outages, one of each member."""
    with tempfile.TemporaryDirectory() as folder, site(api, pathlib.Path(folder), surroundings) as (cluster, administrator):
        workers = [start_probe(cluster.start_worker(index, VARIABLES, program)) for index, program in enumerate([None, go])]
        rounds = []
        for index in range(3):
            with outage(cluster, fault, index):
                rounds.append(seconds_to_recover(administrator, workers, LIMIT_SECONDS))
            seconds_to_recover(administrator, workers, LIMIT_SECONDS)
        return " / ".join(
            ("gave up" if worker.reports("failed") else f">{LIMIT_SECONDS}" if math.inf in times else f"{max(times):.1f}")
            + "*" * bool(worker.reports("lost")) for worker, times in zip(workers, zip(*rounds)))


def count_connections(api: API, clients: int) -> None:
    with tempfile.TemporaryDirectory() as folder, site(api, pathlib.Path(folder), "gateway") as (cluster, administrator):
        pb, worker = administrator.pb, cluster.start_worker(0, {"TTL": "30"})
        worker.send(f"crowd {clients}")
        worker.wait_for("joined", clients)

        def accepted() -> int:
            """The gateway is the only listener in the worker's namespace."""
            lines = pathlib.Path(f"/proc/{worker.process.pid}/net/snmp").read_text().splitlines()
            return int(dict(zip(*(line.split() for line in lines if line.startswith("Tcp:"))))["PassiveOpens"])

        def statuses() -> list:
            token = administrator.log_in(60)
            return [api.grpc.MaintenanceStub(api.channel(member)).Status(pb.StatusRequest(), 60, token)
                    for member in cluster.members]

        def cut(seconds: float) -> None:
            cluster.switch.cut(MEMBERS, MEMBERS)
            time.sleep(seconds)
            cluster.switch.heal()

        def kill_leader() -> None:
            next(member for member, own in zip(cluster.members, statuses()) if own.leader == own.header.member_id).kill()

        events = {"nothing": lambda: None, "no peer traffic for 2 s": lambda: cut(2),
                  "no peer traffic for 10 s": lambda: cut(10), "the leader is killed": kill_leader}
        print(f"\n| {clients} clients behind the gateway | new terms | new connections |\n|---|---|---|")
        for number, (name, event) in enumerate(events.items(), 1):
            term, before = administrator.read("app").header.raft_term, accepted()
            event()
            time.sleep(5)
            header = administrator.call("KV/Put", pb.PutRequest(key=b"app/crowd")).header
            worker.wait_for("event", number * clients)
            print(f"| {name} | {header.raft_term - term} | {accepted() - before} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--smoke", action="store_true", help="one row, and ten clients")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, concurrent.futures.ThreadPoolExecutor(8) as pool:
        make_stubs(pathlib.Path(folder))
        api, go = API(), go_worker(pathlib.Path(folder, "go"))
        rows = {kind: [pool.submit(cell, api, go, kind, fault) for fault in FAULTS]
                for kind in (["grpc-proxy"] if arguments.smoke else KINDS + FROM_GUIDE)}
        print(f"| seconds, Swift / Go; * lost a lease | {' | '.join(FAULTS)} |\n|---|---|---|---|")
        for kind, cells in rows.items():
            print(f"| {kind} | {' | '.join(each.result() for each in cells)} |", flush=True)
        count_connections(api, 10 if arguments.smoke else 500)


if __name__ == "__main__":
    main()
