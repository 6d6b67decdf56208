"""Runs every operation whose work depends on the data at a usual size and at ten times that, on Martlet and on etcd.

Prints a Markdown table. The exit status is 1 if a row has a mark, or if a run of all cases has omitted an operation.
README.md in this folder describes the method."""

import argparse
import contextlib
import fnmatch
import os
import pathlib
import signal
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crosslang"))
from growth import (
    access_cases,
    command_cases,
    console_cases,
    credential_cases,
    http_cases,
    inventory,
    library_cases,
    offline_cases,
    proxy_cases,
    report,
    rpc,
    rpc_cases,
    runner,
)
from growth.case import Case, Data
from real import positive

CASES = [case for module in (rpc_cases, access_cases, command_cases, offline_cases, credential_cases, http_cases,
                             console_cases, proxy_cases, library_cases) for case in module.CASES]
SMOKE_SCALE = 0.02


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("patterns", nargs="*", metavar="CASE", help="a name, or a pattern such as 'v2-*'; the default is all")
    parser.add_argument("--list", action="store_true", help="list the cases and their usual sizes")
    parser.add_argument("--scale", type=positive, default=1, help="multiply both sizes")
    parser.add_argument("--limit", type=positive, default=90, metavar="SECONDS",
                        help="end a case at one size after this time (default: 90)")
    parser.add_argument("--without-etcd", action="store_true", help="do not measure etcd")
    parser.add_argument("--smoke", action="store_true", help="run each case at one tiny size, and mark only failures")
    options = parser.parse_args()
    for pattern in options.patterns:
        if not fnmatch.filter((case.name for case in CASES), pattern):
            parser.error(f"no case matches {pattern!r}; --list shows the cases")
    return options


def by_data(patterns: list[str]) -> dict[Data, list[Case]]:
    groups: dict[Data, list[Case]] = {}
    for case in CASES:
        if not patterns or any(fnmatch.fnmatch(case.name, pattern) for pattern in patterns):
            groups.setdefault(case.data, []).append(case)
    return groups


def main() -> int:
    options = parse_arguments()
    groups = by_data(options.patterns)
    if options.list:
        for data, cases in groups.items():
            print(f"{data.size:,} {data.unit}: {', '.join(case.name for case in cases)}")
        return 0
    # Unwinding stops the servers.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    settings = runner.Settings(SMOKE_SCALE if options.smoke else options.scale, options.smoke, not options.without_etcd,
                               options.limit)
    marked: dict[str, list[str]] = {}
    measured: set[str] = set()
    print(f"{'Smoke run: the figures are meaningless.' if options.smoke else f'Cores: {os.cpu_count()}.'}\n\n{report.HEADING}")
    with tempfile.TemporaryDirectory(prefix="martlet-sizes-") as folder:
        rpc.load(pathlib.Path(folder))
        for data, cases in groups.items():
            with contextlib.ExitStack() as resources:
                stores = runner.Stores(data, settings, resources)
                for case in cases:
                    rows = stores.measure(case)
                    print(report.markdown(case, settings.sizes(data), rows), flush=True)
                    for mark in {mark for row in rows for mark in report.marks(row, rows)}:
                        marked.setdefault(mark, []).append(case.name)
                measured |= stores.operations
    if not options.patterns and (missing := inventory.unaccounted(measured)):
        marked["without a case, and not in growth/inventory.py"] = missing
    for mark, names in marked.items():
        print(f"\n{mark.capitalize()}: {', '.join(names)}.")
    return int(bool(marked))


if __name__ == "__main__":
    sys.exit(main())
