"""Separates the requests during compactions from those between them. Times are milliseconds since an origin."""

import collections
import datetime
import itertools
import json
import pathlib
import re
import struct
import time
from collections.abc import Iterable, Iterator

from conditions.deployment import Figures

UNIT_SECONDS = {"ns": 1e-9, "µs": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600}


def logged(log: str, origin: float) -> Iterator[range]:
    """The finished compactions in the log of Martlet or etcd. `origin` is a value of time.monotonic."""
    origin += time.time() - time.monotonic()
    for line in log.split("\n")[:-1]:
        if '"finished scheduled compaction"' in line:
            record = json.loads(line)
            end = datetime.datetime.fromisoformat(record["ts"]).timestamp() - origin
            took = sum(float(number) * UNIT_SECONDS[unit]
                       for number, unit in re.findall(r"([\d.]+)([^\d.]+)", record["took"]))
            yield range(round((end - took) * 1000), round(end * 1000) + 1)


def traced(path: pathlib.Path, origin: float) -> Iterator[tuple[int, int]]:
    """The end of each request in a load generator's trace, and its latency in µs."""
    offset = int(origin * 1000)
    return (((end - offset) % 2**32, latency) for end, latency in struct.iter_unpack("<II", path.read_bytes()))


def p99_ms(latencies: collections.Counter[int]) -> float:
    values, rank = sorted(latencies), latencies.total() * 99 // 100
    counts = itertools.accumulate(latencies[value] for value in values)
    return next(value for value, count in zip(values, counts) if count > rank) / 1000


def split(requests: Iterable[tuple[int, int]], compactions: list[range]) -> Figures:
    """A latency belongs to a compaction if the two overlap. Undefined figures are omitted."""
    # A later compaction may be running, but is not in the log.
    horizon = max([0, *(period.stop for period in compactions)])
    is_compacting = bytearray(horizon)
    for period in compactions:
        for moment in range(max(0, period.start), period.stop):
            is_compacting[moment] = 1
    compacting_before = [0, *itertools.accumulate(is_compacting)]
    during: collections.Counter[int] = collections.Counter()
    between: collections.Counter[int] = collections.Counter()
    first, last, completed = horizon, 0, 0
    for end, latency in requests:
        start = max(0, end - latency // 1000)
        if start >= horizon:
            continue
        stop = min(end + 1, horizon)
        first, last = min(first, start), max(last, stop)
        (during if compacting_before[stop] > compacting_before[start] else between)[latency] += 1
        completed += end < horizon and is_compacting[end]
    if not during:
        return {}
    compacting_ms = compacting_before[last] - compacting_before[first]
    figures = {"compacting_percent": 100 * compacting_ms / (last - first),
               "compacting_rate": 1000 * completed / compacting_ms, "compacting_p99_ms": p99_ms(during)}
    return figures | ({"between_p99_ms": p99_ms(between)} if between else {})
