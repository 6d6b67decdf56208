"""Writes the results of one run into the performance and sizing guides."""

import dataclasses
import html
import os
import pathlib
import platform
import re
import statistics
import time

import harness
from compare import number

from conditions import thread_cases
from conditions.report import Result

GUIDES = harness.ROOT / "Sources/Guides"


def servers() -> tuple[str, str]:
    return "Martlet", harness.etcd_name(harness.COMPARED_ETCD)


@dataclasses.dataclass(frozen=True)
class Row:
    case: str
    figure: str
    label: str
    depends_on: str

    def medians(self, results: dict[str, Result]) -> list[float]:
        return [statistics.median(results[self.case].values(server, self.figure)) for server in servers()]

    def ratio(self, results: dict[str, Result]) -> float:
        """Above 1 if Martlet is better."""
        ours, theirs = self.medians(results)
        return ours / theirs if self.figure == "rate" else theirs / ours


RATES = [
    Row("put", "rate", "puts of 256 bytes", "enough clients to form batches"),
    Row("get", "rate", "linearizable gets", "batches; the clients' share of the cores"),
    Row("kubernetes", "rate", "Kubernetes' mix", "batches; the size of the objects"),
    Row("kubernetes-next", "rate", "the mix of Kubernetes 1.38", "also the delay of watches"),
    Row("kubernetes-rtt-40ms", "rate", "the mix, round trips of 40 ms", "round trips per request"),
    Row("put-1mb", "rate", "puts of 1 MB", "the disk's bandwidth"),
    Row("text-1mb", "rate", "gets of 1 MB of text", "decompression, which etcd does not need"),
]
# By the heading of their first column.
TABLES = {
    "requests per second": RATES,
    "milliseconds": [
        Row("kubernetes", "request_p99_ms", "p99 of Kubernetes' mix at full load", "the throughput"),
        Row("kubernetes-next", "get_p99_ms", "p99 of a consistent GET in the mix of Kubernetes 1.38", "the delay of watches"),
        Row("kubernetes-next", "progress_p99_ms", "p99 delay of requested progress in that mix", "the events that precede it"),
        Row("failover", "write_max_ms", "longest pause in writes when the leader's process is killed",
            "the leader's machine staying reachable"),
    ],
    "one member, milliseconds": [
        Row("pages", "request_p50_ms", "ten pages of a million keys, during writes",
            "the number of keys, which etcd counts for each page"),
        Row("cold-start", "elapsed_ms", "cold start with 4 GB of text", "the size of the values, which only etcd reads"),
        Row("cold-start", "first_list_ms", "the first list after it, of 10,500 objects",
            "the disk; etcd's start has filled the page cache"),
        Row("cold-list", "elapsed_ms", "list of 10,000 objects, both files evicted from the page cache",
            "compression, and the disk's latency"),
        Row("pods-list", "elapsed_ms", "list of 15,000 of 150,000 pods", "decompression; the client's speed"),
        Row("random-pods-list", "elapsed_ms", "the same with random values", "TLS; the client's speed"),
        Row("pods-snapshot", "elapsed_ms", "snapshot of the pods", "decompression; the client's disk"),
        Row("pods-defragment", "elapsed_ms", "their defragmentation", "idle cores for compression"),
        Row("pods-defragment", "server_cpu_ms", "its CPU time", "compression, which etcd does not need"),
    ],
    "CPU per request, µs": [
        Row("put", "server_cpu_us", "put of 256 bytes at full load", "batches"),
        Row("kubernetes", "server_cpu_us", "Kubernetes' mix at full load", "batches"),
    ],
    "one member, MB": [
        Row("pages", "memory_mb", "memory with a million keys, without mapped files", "the length of the keys"),
        Row("cold-list", "store_mb", "file with 100,000 Kubernetes objects", "how well the values compress"),
        Row("scattered-size", "file_mb", "file after scattered updates of random values",
            "the free quota: less makes the file smaller"),
    ],
}
EFFICIENCY = [
    Row("idle", "server_cpu_us", "CPU per idle second, µs", "the heartbeats"),
    Row("idle-managed", "server_cpu_us", "the same as a managed cluster", "also the checks of its certificates"),
    Row("everyday-20", "server_cpu_us", "CPU per update at 20 a second, µs", "the heartbeats; cold processor caches"),
    Row("everyday-20-managed", "server_cpu_us", "the same as a managed cluster", "also authentication, which etcd runs without"),
    Row("everyday", "server_cpu_us", "CPU per update at 300 a second, µs", "messages and syncs, because nothing is batched"),
    Row("everyday-random", "server_cpu_us", "the same with random values", "the same, without compression"),
    Row("put-one-client", "request_p50_ms", "latency of one client's put, ms", "syncs; it nears 1 on a slow disk"),
    Row("put-100kb", "server_cpu_us", "CPU per put of 100 kB, µs", "the kernel's writes, and copies"),
    Row("get-100kb", "server_cpu_us", "one member: CPU per get of 100 kB, µs", "copies, TLS and TCP"),
    Row("get-1mb", "server_cpu_us", "one member: CPU per get of 1 MB, µs", "copies, TLS and TCP"),
    Row("event-delays", "same_event_p99_ms", "one member: p99 delay of events beside large reads, ms",
        "the data that the client has yet to read"),
    Row("event-delays", "other_event_p99_ms", "the same on another connection", "idle cores"),
    Row("event-delays", "same_progress_p99_ms", "p99 delay of progress notifications beside them, ms",
        "the data that the client has yet to read"),
    Row("event-delays", "other_progress_p99_ms", "the same on another connection", "idle cores"),
]
EFFICIENCY_CASES = {row.case for row in EFFICIENCY}
COMPARED_CASES = {row.case for rows in TABLES.values() for row in rows}
SIZING_COLUMNS = {"nodes-100": "100 nodes", "nodes-5000": "5,000 nodes"}
SIZING_ROWS = {"cores": "CPU, cores", "memory_mb": "memory without the page cache, MB",
               "store_mb": "store, MB", "writes": "writes to the disk per second",
               "written_mb": "written to the disk, MB/s", "sent_mbit": "sent, Mbit/s"}
THREAD_COLUMNS = {case.name: case.title for case in thread_cases.CASES}
SIZING_CASES = SIZING_COLUMNS.keys() | THREAD_COLUMNS.keys()
# By the argument of --publish.
CASES = {"all": COMPARED_CASES | EFFICIENCY_CASES | SIZING_CASES, "efficiency": EFFICIENCY_CASES}


def table(heading: str, rows: list[Row], results: dict[str, Result]) -> str:
    lines = [f"| {heading} | {' | '.join(servers())} | ratio | it depends on |", "|---|---|---|---|---|"]
    for row in rows:
        ours, theirs = row.medians(results)
        lines.append(f"| {row.label} | {number(ours)} | {number(theirs)} | {row.ratio(results):.1f} | {row.depends_on} |")
    return "\n".join(lines) + "\n"


def chart(results: dict[str, Result]) -> str:
    """An SVG image with one bar for each rate, as a multiple of etcd's."""
    ratios = [row.ratio(results) for row in RATES]
    left, top, step, unit = 230, 44, 28, 370 / max(1, *ratios)
    bottom = top + step * len(RATES)
    parts = ['<rect width="100%" height="100%" fill="white"/>',
             '<text x="12" y="24" font-weight="bold">Requests per second, as a multiple of etcd\'s</text>']
    for position, (row, ratio) in enumerate(zip(RATES, ratios)):
        y = top + step * position
        parts += [f'<text x="{left - 10}" y="{y + 15}" text-anchor="end">{html.escape(row.label)}</text>',
                  f'<rect x="{left}" y="{y}" width="{ratio * unit:.0f}" height="20" fill="#f05138"/>',
                  f'<text x="{left + max(1, ratio) * unit + 8:.0f}" y="{y + 15}">{ratio:.1f}</text>']
    parts += [f'<path d="M{left + unit:.0f} {top - 6}V{bottom}" stroke="black" stroke-dasharray="4 3"/>',
              f'<text x="{left + unit:.0f}" y="{bottom + 16}" text-anchor="middle">{servers()[1]}</text>']
    size = f'width="660" height="{bottom + 28}"'
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="14">',
                      *parts, "</svg>\n"])


def sizing_table(heading: str, columns: dict[str, str], rows: dict[str, str], results: dict[str, Result]) -> str:
    lines = [[heading, *columns.values()], ["---"] * (1 + len(columns))]
    for figure, label in rows.items():
        cells = (results[case].values(servers()[0], figure) for case in columns)
        lines.append([label, *(number(statistics.median(values)) if values else "" for values in cells)])
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)


def method(selection: str, rounds: int, time_scale: float) -> str:
    """The end of the line that says when, how and on which machine figures were measured."""
    model = re.search(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    option = "--publish" if selection == "all" else f"--publish {selection}"
    return (f"{time.strftime('%Y-%m-%d')} with `Tests/compare/real.py {option} --rounds {rounds} "
            f"--time-scale {time_scale:g}`, on {os.cpu_count()} cores ({model[1] if model else platform.machine()}).")


def rewrite(guide: pathlib.Path, tables: list[str], method_text: str, method_start: str = "Measured on") -> None:
    """Replaces the method line, and each table that has the first heading of one of `tables`."""
    text = guide.read_text()
    parts = {rf"^\|{re.escape(new.split('|')[1])}\|.*\n(\|.*\n)*": new for new in tables}
    for pattern, new in (parts | {f"^{method_start} .*": f"{method_start} {method_text}"}).items():
        text, count = re.subn(pattern, new, text, flags=re.MULTILINE)
        assert count == 1, f"{guide} must have one match of {pattern}"
    guide.write_text(text)


def write(results: dict[str, Result], method_text: str) -> set[str]:
    """Rewrites each group of tables whose cases all have results, and returns the cases that ran without a result."""
    measured = {case for case, result in results.items() if not (result.errors or result.unsupported)}
    performance = GUIDES / "performance.md"
    if COMPARED_CASES <= measured:
        rewrite(performance, [table(heading, rows, results) for heading, rows in TABLES.items()], method_text)
        (GUIDES / "performance.svg").write_text(chart(results))
    if EFFICIENCY_CASES <= measured:
        rewrite(performance, [table("cost", EFFICIENCY, results)], method_text, "This table was measured on")
    if SIZING_CASES <= measured:
        rewrite(GUIDES / "sizing.md", [sizing_table("busiest member", SIZING_COLUMNS, SIZING_ROWS, results),
                                       sizing_table("thread", THREAD_COLUMNS, thread_cases.ROWS, results)], method_text)
    return results.keys() - measured
