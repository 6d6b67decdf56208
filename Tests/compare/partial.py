"""The longest stalls of Go and Swift clients while one of three members is half broken, on Martlet and on etcd.

Needs root, for network namespaces."""

import argparse
import concurrent.futures
import contextlib
import multiprocessing
import pathlib
import statistics
import sys
import tempfile

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "crosslang"), str(TESTS)]

from cluster_load import API
from harness import COMPARED_ETCD, etcd_name
from library import make_stubs
from progress.failures import ACTIVITIES, FAULTS, Site
from support import slow_sync
from swift_client.outages import go_worker

SERVERS = ("martlet", "etcd")
LANGUAGES = ("Go", "Swift")
NO_FAULT = "none"
Stalls = dict[tuple[str, str], float]


def measure(kind: str, fault: str, role: str, seconds: float, sync_program: str, go: pathlib.Path) -> Stalls:
    with Site(kind, API(), sync_program) as site:
        victim = site.with_role(role)
        with site.serving(go, victim), contextlib.nullcontext() if fault == NO_FAULT else site.fault(fault, victim):
            return site.longest_stalls(seconds)


def cell(rounds: list[Stalls], language: str) -> str:
    return " / ".join(f"{statistics.median(stalls[language, activity] for stalls in rounds):.0f}" for activity in ACTIVITIES)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("faults", nargs="*", metavar="FAULT", help=f"by default all: {', '.join(FAULTS)}")
    parser.add_argument("--seconds", type=float, default=30, help="the duration of each fault")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--jobs", type=int, default=2, help="the number of clusters at the same time")
    parser.add_argument("--smoke", action="store_true", help="one short row")
    arguments = parser.parse_args()
    rows = [(fault, role) for fault in arguments.faults or (NO_FAULT, *FAULTS) for role in ("leader", "follower")
            if (fault, role) != (NO_FAULT, "follower")]
    seconds, rounds = arguments.seconds, arguments.rounds
    if arguments.smoke:
        rows, seconds, rounds = [("full disk", "follower")], 5, 1
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        make_stubs(folder)
        tools = (slow_sync.build(folder), go_worker(folder / "go"))
        with concurrent.futures.ProcessPoolExecutor(arguments.jobs, multiprocessing.get_context("spawn")) as pool:
            runs = {row: [(kind, pool.submit(measure, kind, *row, seconds, *tools)) for kind in SERVERS * rounds] for row in rows}
            print(f"Seconds without a {' / '.join(ACTIVITIES)}, within {seconds:.0f} s, beside {etcd_name(COMPARED_ETCD)}\n")
            print(f"| fault | at | {' | '.join(f'{language}, {kind}' for language in LANGUAGES for kind in SERVERS)} |")
            print("|---" * 6 + "|")
            for (fault, role), results in runs.items():
                cells = [cell([run.result() for kind, run in results if kind == server], language)
                         for language in LANGUAGES for server in SERVERS]
                print(f"| {fault} | {role} | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
