"""Sequences of operations: their text, their generation and their reduction. It has no I/O."""

import functools
import itertools
import random
import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

from lifecycle.model import BEGINNINGS, SIZES, Operation, Shape
from lifecycle.operations import OPERATIONS

Pair = tuple[str, str]
ACCIDENT_SHARE = 0.4
CAREFUL_SHARE = 0.6


class Step(NamedTuple):
    name: str
    # The seed of the step's own choices, which therefore survive the removal of other steps.
    choice: int = 0
    accident: str = ""

    def __str__(self) -> str:
        return f"{self.name}:{self.choice}" + (f"+{self.accident}" if self.accident else "")

    @staticmethod
    def parse(word: str) -> "Step":
        match = re.fullmatch(r"([a-z-]+)(?::(\d+))?(?:\+([\w-]+))?", word)
        if not match:
            raise ValueError(f"{word!r} is not NAME[:CHOICE][+ACCIDENT]")
        return Step(match[1], int(match[2] or 0), match[3] or "")


class Plan(NamedTuple):
    voters: int
    beginning: Step
    steps: tuple[Step, ...]

    def __str__(self) -> str:
        return " ".join(map(str, (self.voters, self.beginning, *self.steps)))

    @staticmethod
    def parse(text: str) -> "Plan":
        words = text.split()
        if len(words) < 2 or words[0] not in map(str, SIZES):
            raise ValueError(f"a plan begins with one of the sizes {SIZES}, and a beginning")
        plan = Plan(int(words[0]), Step.parse(words[1]), tuple(map(Step.parse, words[2:])))
        if plan.beginning.name not in BEGINNINGS or plan.beginning.accident:
            raise ValueError(f"the beginnings are {', '.join(BEGINNINGS)}")
        if step := plan.impossible_step():
            if step.name not in OPERATIONS:
                raise ValueError(f"the operations are {', '.join(sorted(OPERATIONS))}")
            raise ValueError(f"{step} is impossible at its place; see its conditions and accidents "
                             f"in operations/{OPERATIONS[step.name].topic}.py")
        return plan

    @property
    def first_shape(self) -> Shape:
        return BEGINNINGS[self.beginning.name]._replace(voters=self.voters)

    def impossible_step(self) -> Step | None:
        shape = self.first_shape
        for step in self.steps:
            operation = OPERATIONS.get(step.name)
            if (not operation or not operation.is_possible(shape)
                    or step.accident not in ("", *operation.possible_accidents(shape))):
                return step
            shape = operation.after(shape)
        return None

    def pair_list(self) -> list[Pair]:
        return list(itertools.pairwise(step.name for step in self.steps))

    def pairs(self) -> set[Pair]:
        return set(self.pair_list())


@functools.cache
def successors(shape: Shape) -> dict[str, Shape]:
    """The result of each possible operation."""
    return {name: each.after(shape) for name, each in sorted(OPERATIONS.items())
            if each.is_possible(shape)}


def possible_pairs() -> set[Pair]:
    """The operations that can directly follow each other in any reachable shape."""
    pending = [shape._replace(voters=size) for shape in BEGINNINGS.values() for size in SIZES]
    seen: set[Shape] = set()
    followers: dict[str, set[str]] = {name: set() for name in OPERATIONS}
    while pending:
        if (shape := pending.pop()) not in seen:
            seen.add(shape)
            for name, after in successors(shape).items():
                followers[name].update(successors(after))
                pending.append(after)
    return {(first, second) for first, seconds in followers.items() for second in seconds}


def random_step(name: str, shape: Shape, rng: random.Random) -> Step:
    accidents = OPERATIONS[name].possible_accidents(shape)
    accident = rng.choice(accidents) if accidents and rng.random() < ACCIDENT_SHARE else ""
    return Step(name, rng.randrange(100), accident)


def _precautions(shape: Shape) -> int:
    return bool(shape.backup) + shape.has_recovery_key + shape.has_standby + (not shape.is_old)


def _weight(operation: Operation, shape: Shape, topics: list[str], is_careful: bool) -> float:
    after = operation.after(shape)
    if is_careful and _precautions(after) > _precautions(shape):
        return 60
    # Otherwise the operations with many prerequisites would hardly ever run.
    unlocks = successors(after).keys() - successors(shape).keys()
    is_favoured = operation.topic in topics or operation.on == "pods"
    return (3 if unlocks else 1) * (5 if is_favoured else 1)


def generate(seed: int, length: int) -> Plan:
    """Each seed favours two topics, so that related operations meet within a short plan. Most
    owners are careful: they soon have a backup, a recovery key and a standby."""
    rng = random.Random(seed)
    plan = Plan(rng.choice(SIZES), Step(rng.choice(list(BEGINNINGS)), rng.randrange(100)), ())
    topics = rng.sample(sorted({each.topic for each in OPERATIONS.values()}), 2)
    shape, is_careful = plan.first_shape, rng.random() < CAREFUL_SHARE
    for _ in range(length):
        candidates, seen = [OPERATIONS[name] for name in successors(shape)], plan.pairs()
        used = [step.name for step in plan.steps]
        weights = [_weight(each, shape, topics, is_careful) / (1 + 3 * used.count(each.name))
                   / (50 if used and (used[-1], each.name) in seen else 1) for each in candidates]
        operation, = rng.choices(candidates, weights)
        step = random_step(operation.name, shape, rng)
        plan, shape = plan._replace(steps=(*plan.steps, step)), operation.after(shape)
    return plan


def _simpler(plan: Plan) -> Iterator[Plan]:
    """The largest simplifications come first. The last step stays, because it has failed."""
    steps = plan.steps
    if plan.voters > 1:
        yield plan._replace(voters=1)
    size = len(steps) - 1
    while size > 0:
        for start in range(0, len(steps) - size, size):
            yield plan._replace(steps=steps[:start] + steps[start + size:])
        size //= 2
    for index, step in enumerate(steps):
        if step.accident:
            calm = step._replace(accident="")
            yield plan._replace(steps=(*steps[:index], calm, *steps[index + 1:]))


def reduce(plan: Plan, fails: Callable[[Plan], bool]) -> Plan:
    """A failing plan from which no single step or accident can be removed."""
    tried = set()
    while True:
        for candidate in _simpler(plan):
            if candidate not in tried and not candidate.impossible_step():
                tried.add(candidate)
                if fails(candidate):
                    plan = candidate
                    break
        else:
            return plan
