"""Judges the costs of a case, and prints them as rows of a Markdown table."""

import dataclasses

from compare import number

from growth.case import Case
from growth.meter import Cost

GROWTH_MAX = 15
# Smaller amounts and differences are within the variation between runs.
CPU_SECONDS_MIN = 0.05
SLOWER_RATIO, SLOWER_SECONDS = 1.1, 0.02

COLUMNS = {"time, ms": ("seconds", 1e3), "server's CPU, ms": ("server_cpu", 1e3), "tool's CPU, ms": ("tool_cpu", 1e3),
           "server's memory, MiB": ("server_bytes", 2**-20), "tool's memory, MiB": ("tool_bytes", 2**-20),
           "requests": ("requests", 1), "syncs": ("syncs", 1)}
HEADING = "\n".join(f"| {' | '.join(cells)} |" for cells in (
    ["case", "size", "server", *COLUMNS, "growth", "mark"], ["---"] * (len(COLUMNS) + 5)))


@dataclasses.dataclass
class Row:
    """The results of a case on one server."""

    server: str
    # At the usual size and at the large one, unless there is a failure. A smoke run has one size.
    costs: list[Cost] = dataclasses.field(default_factory=list)
    failure: str = ""
    has_timed_out: bool = False
    # Whether Martlet's server or one of its tools causes the cost.
    is_own: bool = False

    def growth(self) -> float | None:
        """The higher factor of the server's and the tool's CPU time."""
        if len(self.costs) < 2:
            return None
        usual, large = self.costs
        parts = [(usual.server_cpu, large.server_cpu), (usual.tool_cpu, large.tool_cpu)]
        return max((after / before for before, after in parts if after >= CPU_SECONDS_MIN and before > 0), default=None)


def is_slower(ours: float, theirs: float) -> bool:
    return ours > max(theirs * SLOWER_RATIO, theirs + SLOWER_SECONDS)


def marks(row: Row, rows: list[Row]) -> list[str]:
    """The first of `rows` is Martlet's, and a second is etcd's."""
    if row.failure:
        return [] if row.has_timed_out and not row.is_own else ["failed"]
    if len(row.costs) < 2:
        return []
    found = ["grows"] if row.is_own and (row.growth() or 0) > GROWTH_MAX else []
    if row is rows[0] and any(is_slower(ours.seconds, theirs.seconds) or is_slower(ours.cpu, theirs.cpu)
                              for other in rows[1:] for ours, theirs in zip(row.costs, other.costs)):
        found.append("slower")
    return found


def markdown(case: Case, sizes: list[int], rows: list[Row]) -> str:
    size = f"{' → '.join(f'{each:,}' for each in sizes)} {case.data.unit}{', 20 ms away' if case.is_distant else ''}"
    lines = []
    for row in rows:
        figures = [[getattr(cost, name) * factor for cost in row.costs] for name, factor in COLUMNS.values()]
        growth = row.growth()
        cells = [case.name, size if row is rows[0] else "", row.server,
                 *(" → ".join(map(number, values)) if any(values) else "" for values in figures),
                 f"{growth:.1f}" if growth else "", " ".join([*(f"**{mark}**" for mark in marks(row, rows)), row.failure]).strip()]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)
