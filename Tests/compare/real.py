"""Martlet against etcd under real conditions: mutual TLS, slow disks, distant members,
Kubernetes' requests, and large or cold stores. README.md in this folder describes the method.

Prints a Markdown table for each case. The exit status is 1 if a server failed in any case.
"""

import argparse
import concurrent.futures
import fnmatch
import math
import os
import pathlib
import signal
import sys
import tempfile
from collections.abc import Iterable, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crosslang"))
import harness
from conditions import (
    cluster_cases,
    eks_cases,
    eks_operations,
    gke_cases,
    member_cases,
    publish,
    report,
    runner,
    sizing_cases,
    space_cases,
    store_cases,
    thread_cases,
)
from conditions.case import Case, Setup
from conditions.deployment import Server, Size
from conditions.errors import Unavailable
from conditions.tools import Tools

CASES = [case for module in (cluster_cases, member_cases, store_cases, gke_cases, eks_cases, eks_operations,
                             sizing_cases, space_cases, thread_cases)
         for case in module.CASES]
HEADLINE = ["put", "get", "kubernetes", "kubernetes-next", "kubernetes-sync-*", "kubernetes-rtt-*",
            "larger-than-memory"]
DISTINCT_OBJECTS = 10_000
SMOKE_SIZE = Size(data=0.002, time=0.03, is_smoke=True)
SMOKE_OBJECTS = 200
SMOKE_ATTEMPTS = 4
# Most of a smoke run is spent waiting for elections and leases.
SMOKE_THREADS = 4
# The smoke run includes etcd only in the setups of these cases.
SMOKE_WITH_ETCD = {"kubernetes-rtt-2ms", "everyday-20", "aged-start"}


def positive(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise ValueError(text)
    return float(text)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("patterns", nargs="*", metavar="CASE", default=["*"],
                        help="a name, a pattern such as 'put-*', or 'headline'; the default is all")
    parser.add_argument("--list", action="store_true", help="list the cases and their durations")
    parser.add_argument("--rounds", type=int, default=5, help="number of rounds (default: 5)")
    parser.add_argument("--scale", type=positive, default=1, help="multiply the amounts of data")
    parser.add_argument("--time-scale", type=positive, default=1,
                        help="multiply the durations of timed rounds")
    parser.add_argument("--baseline", metavar="PROGRAM", help="also measure this martlet program")
    parser.add_argument("--without-etcd", action="store_true", help="do not measure etcd")
    parser.add_argument("--smoke", action="store_true", help="run each case once, with tiny sizes")
    parser.add_argument("--publish", nargs="?", const="all", choices=publish.CASES,
                        help="run the cases of the performance and sizing guides, or only those of the table of "
                             "efficiency, and rewrite their figures")
    options = parser.parse_args()
    if options.publish:
        if options.smoke or options.without_etcd or options.scale != 1 or options.patterns != ["*"]:
            parser.error("--publish excludes cases, --scale, --smoke and --without-etcd")
        options.patterns = [case.name for case in CASES if case.name in publish.CASES[options.publish]]
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    options.cases = {}
    for word in options.patterns:
        for pattern in HEADLINE if word == "headline" else [word]:
            found = {case.name: case for case in CASES if fnmatch.fnmatch(case.name, pattern)}
            if not found:
                parser.error(f"no case matches {pattern!r}; --list shows the cases")
            options.cases |= found
    options.servers = [Server("Martlet", "martlet", harness.martlet_binary())]
    if not options.without_etcd:
        program = harness.etcd_program("etcd", harness.COMPARED_ETCD)
        name = harness.etcd_name(harness.COMPARED_ETCD) if os.path.isfile(program) else "etcd"
        options.servers.append(Server(name, "etcd", program))
    if options.baseline:
        options.servers.append(Server("baseline", "martlet", os.path.abspath(options.baseline)))
    for server in [] if options.list else options.servers:
        if not (os.path.isfile(server.program) and os.access(server.program, os.X_OK)):
            parser.error(f"{server.program} is not an executable file")
    return options


def by_setup(cases: Iterable[Case]) -> list[list[Case]]:
    groups: dict[Setup, list[Case]] = {}
    for case in cases:
        groups.setdefault(case.setup, []).append(case)
    return list(groups.values())


def servers_for(setup: Setup, servers: list[Server]) -> list[Server]:
    return [server for server in servers if not (setup.is_without_etcd and server.kind == "etcd")]


def print_estimates(groups: list[list[Case]], servers: list[Server], rounds: int) -> None:
    print(f"Estimated durations on two cores, for {len(servers)} servers and {rounds} rounds at "
          "full size.\n\n| case | preparation, s | rounds, s | workload | conditions |\n" + "|---" * 5
          + "|")
    total = 0.0
    for group in groups:
        for case in group:
            count = len(servers_for(case.setup, servers))
            preparation = case.setup.seconds * count if case is group[0] else 0
            measurement = case.seconds * (1 if case.is_simultaneous else count) * case.rounds(rounds)
            total += preparation + measurement
            print(f"| {case.name} | {preparation:.0f} | {measurement:.0f} | {case.title} "
                  f"| {report.conditions(case)} |")
    print(f"\nTotal: {total / 60:.0f} minutes.")


def smoke(groups: list[list[Case]], servers: list[Server],
          tools: Tools) -> Iterator[tuple[report.Result, list[Server]]]:
    """Repeats a setup after an error that a busy machine can cause, but not after other errors."""
    def attempt(cases: list[Case]) -> list[tuple[report.Result, list[Server]]]:
        with_etcd = any(case.name in SMOKE_WITH_ETCD for case in cases)
        chosen = [server for server in servers if with_etcd or server.kind != "etcd"]
        for _ in range(SMOKE_ATTEMPTS):
            results = list(runner.run_cases(cases, chosen, tools, SMOKE_SIZE, rounds=1))
            errors = [error for result in results for error in result.errors.values()]
            # Later errors may be consequences of the first.
            if not errors or not isinstance(errors[0], Unavailable):
                break
            print(f"repeating the setup of {cases[0].name}: {errors[0]}", file=sys.stderr)
        return [(result, chosen) for result in results]

    with concurrent.futures.ThreadPoolExecutor(SMOKE_THREADS) as pool:
        for results in pool.map(attempt, groups):
            yield from results


def main() -> int:
    options = parse_arguments()
    groups = by_setup(options.cases.values())
    if options.list:
        print_estimates(groups, options.servers, options.rounds)
        return 0
    # Unwinding stops the servers and removes their cgroups.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    failed, by_case = False, {}
    with tempfile.TemporaryDirectory(prefix="martlet-bench-") as folder:
        tools = Tools(pathlib.Path(folder), SMOKE_OBJECTS if options.smoke else DISTINCT_OBJECTS)
        if options.smoke:
            print("Smoke run: the figures are meaningless.\n")
            results = smoke(groups, options.servers, tools)
        else:
            print(f"Rounds: {options.rounds}. Amounts of data: {options.scale:g} times those in "
                  f"the titles. Cores: {os.cpu_count()}.\n")
            size = Size(options.scale, options.time_scale)
            results = ((result, servers) for cases in groups
                       for servers in [servers_for(cases[0].setup, options.servers)]
                       for result in runner.run_cases(cases, servers, tools, size, options.rounds))
        for result, servers in results:
            by_case[result.case.name] = result
            print(report.markdown(result, [server.name for server in servers]), flush=True)
            for name, error in result.errors.items():
                print(f"{result.case.name}, {name}: {error}", file=sys.stderr)
                failed = True
    if options.publish:
        missing = publish.write(by_case, publish.method(options.publish, options.rounds, options.time_scale))
        if missing:
            sys.exit(f"No result for {', '.join(sorted(missing))}. The tables that were to be published with such a case are unchanged.")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
