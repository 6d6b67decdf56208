"""Prints the result of a case as Markdown."""

import collections
import dataclasses
import statistics

from compare import number

from conditions.case import Case
from conditions.deployment import Figures


@dataclasses.dataclass
class Result:
    case: Case
    # The figures of each round, and the error that ended the rounds, by the name of the server.
    rounds: dict[str, list[Figures]] = dataclasses.field(
        default_factory=lambda: collections.defaultdict(list))
    errors: dict[str, Exception] = dataclasses.field(default_factory=dict)
    # The reason why this machine cannot run the case.
    unsupported: str | None = None
    notes: set[str] = dataclasses.field(default_factory=set)
    seconds: float = 0

    def values(self, server: str, figure: str) -> list[float]:
        """A server that failed in any round has no values. A round omits a figure that is undefined."""
        if server in self.errors:
            return []
        rounds = self.rounds[server]
        summary = [self.case.summarize(rounds)] if self.case.summarize and rounds else []
        return [one[figure] for one in rounds + summary if figure in one]


def conditions(case: Case) -> str:
    setup = case.setup
    parts = ["one member" if setup.members == 1 else f"{setup.members} members", "mutual TLS"]
    if setup.grows:
        parts[0] += " at first"
    if setup.is_managed:
        parts.append("Martlet as a managed cluster, with authentication")
    if case.is_simultaneous:
        parts.append("all servers at the same time")
    if setup.sync_ms:
        parts.append(f"syncs delayed by {setup.sync_ms} ms")
    if setup.round_trip_ms:
        parts.append(f"round trips of {setup.round_trip_ms} ms")
    return ", ".join(parts)


def cell(values: list[float]) -> str:
    if not values:
        return "n/a"
    spread = f" ({number(min(values))} to {number(max(values))})" if len(set(values)) > 1 else ""
    return f"{number(statistics.median(values))}{spread}"


def ratio(values: list[float], others: list[float]) -> str:
    if not values or not others or statistics.median(others) == 0:
        return ""
    return f"{statistics.median(values) / statistics.median(others):.2f}"


def table(result: Result, servers: list[str]) -> list[str]:
    """The ratios divide the first server's medians by those of the others."""
    first, others = servers[0], [] if result.case.is_check else servers[1:]
    rows = result.case.rows | {"memory_mb": "anonymous memory of the largest member, MB"}
    if any(one.get("elections") for rounds in result.rounds.values() for one in rounds):
        rows.setdefault("elections", "elections")
    lines = [["median (range)", *servers, *(f"{first} / {other}" for other in others)]]
    lines.append(["---"] * len(lines[0]))
    for figure, label in rows.items():
        values = {server: result.values(server, figure) for server in servers}
        lines.append([label, *("failed" if server in result.errors else cell(values[server]) for server in servers),
                      *(ratio(values[first], values[other]) for other in others)])
    return [f"| {' | '.join(line)} |" for line in lines]


def markdown(result: Result, servers: list[str]) -> str:
    case = result.case
    lines = [f"### {case.name}: {case.title}", ""]
    if result.unsupported:
        return "\n".join([*lines, f"Not run on this machine: {result.unsupported}.", ""])
    summary = f"Conditions: {conditions(case)}. The rounds took {result.seconds:.0f} s."
    lines += [" ".join([summary, *sorted(result.notes)]), "", *table(result, servers), ""]
    for server, error in result.errors.items():
        lines += [f"**{server} failed:** {str(error).splitlines()[0]}", ""]
    return "\n".join(lines)
