"""The record of the test's writes and faults. Times are of the monotonic clock, which the workers share."""

import dataclasses
from typing import NamedTuple

DATA = "app/data"
SERVICE = "app/service"
# Its leader never resigns, so it must notice each loss itself.
PERMANENT = "app/queues/permanent"
ROTATING = "app/queues/rotating"
LOCK = "app/queues/lock"
TRY_LOCK = "app/queues/try-lock"
QUEUES = (PERMANENT, ROTATING, LOCK, TRY_LOCK)


@dataclasses.dataclass(eq=False)
class State:
    """The keys below DATA after one transaction. A restore makes the states a tree."""

    parent: "State | None"
    revision: int
    content: dict[str, str]
    # `KEY=VALUE` for a put, and `KEY=` for a deletion. The first is unique.
    events: list[str]

    @property
    def text(self) -> str:
        return " ".join(sorted(f"{key}={value}" for key, value in self.content.items()))


class Change(NamedTuple):
    """A transaction or a restore, which took effect between `start` and `end`."""

    start: float
    end: float
    state: State


class Removal(NamedTuple):
    """The deletion of a key, or without a `token` the revocation of its lease."""

    start: float
    end: float
    key: str
    token: int | None


class Restore(NamedTuple):
    start: float
    end: float
    # The keys that existed afterwards, with their create revisions.
    keys: set[tuple[str, int]]


class Compaction(NamedTuple):
    start: float
    revision: int


@dataclasses.dataclass
class History:
    # Of all leases.
    ttl: int
    changes: list[Change] = dataclasses.field(default_factory=list)
    removals: list[Removal] = dataclasses.field(default_factory=list)
    restores: list[Restore] = dataclasses.field(default_factory=list)
    compactions: list[Compaction] = dataclasses.field(default_factory=list)

    @property
    def loss_seconds(self) -> int:
        """The documented time within which a holder notices a deletion, a revocation or a restore."""
        return self.ttl + 5

    def restores_between(self, start: float, end: float) -> list[Restore]:
        return [restore for restore in self.restores if restore.start <= end and start <= restore.end]

    def is_compacted(self, revision: int, time: float) -> bool:
        return any(done.start <= time and done.revision > revision for done in self.compactions)
