"""The record of what has run and passed its checks: a file with one plan per line."""

import itertools
import pathlib

from lifecycle.model import ACCIDENTS, BEGINNINGS
from lifecycle.operations import OPERATIONS
from lifecycle.plans import Pair, Plan, Step, possible_pairs


class Coverage:
    def __init__(self, path: pathlib.Path):
        self.path = path

    def add(self, plan: Plan) -> None:
        with self.path.open("a") as file:
            print(plan, file=file)

    def _runs(self) -> list[list[Step]]:
        """They may name operations that no longer exist."""
        lines = self.path.read_text().splitlines() if self.path.exists() else []
        return [[Step.parse(word) for word in line.split()[1:]] for line in lines]

    def pairs(self) -> set[Pair]:
        return {(first.name, second.name) for run in self._runs()
                for first, second in itertools.pairwise(run[1:])}

    def report(self) -> str:
        possible, covered, names = possible_pairs(), self.pairs(), sorted(OPERATIONS)
        lines = ["A row's operation, then a column's: # has passed, . has not, blank is impossible"]
        lines += [" " * 28 + "".join(f"{n:2}"[digit] for n in range(len(names))) for digit in (0, 1)]
        for number, first in enumerate(names):
            cells = (".#"[(first, second) in covered] if (first, second) in possible else " "
                     for second in names)
            lines.append(f"{number:2} {first:25}{''.join(cells)}")
        lines.append(f"{len(covered & possible)} of {len(possible)} ordered pairs")
        seen = {word for run in self._runs() for step in run for word in (step.name, step.accident)}
        for kind, known in (("beginnings", BEGINNINGS), ("operations", names),
                            ("accidents", ACCIDENTS)):
            missing = [name for name in known if name not in seen]
            lines.append(f"{len(known) - len(missing)} of {len(known)} {kind}"
                         + f"; missing: {', '.join(missing)}" * bool(missing))
        return "\n".join(lines)
