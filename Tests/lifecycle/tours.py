"""Plans that head for the pairs of operations that have not run. It has no I/O."""

import collections
import random
from collections.abc import Set as AbstractSet

from lifecycle.model import BEGINNINGS, SIZES, Shape
from lifecycle.plans import Pair, Plan, Step, random_step, successors

# For each operation, those that have yet to follow it.
Gaps = dict[str, set[str]]
# A beginning takes as long as this many steps.
BEGINNING_COST = 4
CANDIDATE_COUNT = 5


def _detour(start: Shape, gaps: Gaps, rng: random.Random) -> list[str]:
    """The fewest operations that end with a missing pair; none if no such pair is reachable."""
    paths: dict[Shape, list[str]] = {start: []}
    pending = collections.deque([start])
    while pending:
        shape = pending.popleft()
        moves = list(successors(shape).items())
        for name, after in rng.sample(moves, len(moves)):
            if seconds := sorted(gaps[name] & successors(after).keys()):
                return [*paths[shape], name, rng.choice(seconds)]
            if after not in paths:
                paths[after] = [*paths[shape], name]
                pending.append(after)
    return []


def _next(last: str, shape: Shape, gaps: Gaps, rng: random.Random) -> list[str]:
    moves = successors(shape)
    names = sorted(gaps[last] & moves.keys())
    if not names:
        return _detour(shape, gaps, rng)
    # An operation with many gaps after it is rarely possible, and saves a detour.
    return rng.choices(names, [0.01 + len(gaps[name] & successors(moves[name]).keys()) ** 2
                               for name in names])


def _walk(plan: Plan, length: int, missing: AbstractSet[Pair], rng: random.Random) -> Plan:
    gaps: Gaps = collections.defaultdict(set)
    for first, second in missing:
        gaps[first].add(second)
    shape, last = plan.first_shape, ""
    while len(plan.steps) < length and (names := _next(last, shape, gaps, rng)):
        for name in names:
            plan = plan._replace(steps=(*plan.steps, random_step(name, shape, rng)))
            gaps[last].discard(name)
            shape, last = successors(shape)[name], name
    return plan


def generate(seed: int, length: int, missing: AbstractSet[Pair]) -> Plan:
    """The best of a few random walks. It has a missing pair, even if that takes more steps."""
    rng, candidates = random.Random(seed), list[Plan]()
    for name in rng.sample(list(BEGINNINGS), len(BEGINNINGS)):
        start = Plan(rng.choice(SIZES), Step(name, rng.randrange(100)), ())
        if len(candidates) < CANDIDATE_COUNT and (plan := _walk(start, length, missing, rng)).steps:
            candidates.append(plan)
    return max(candidates,
               key=lambda plan: len(plan.pairs() & missing) / (BEGINNING_COST + len(plan.steps)))
