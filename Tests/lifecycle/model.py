"""What the generator knows about a deployment and about the operations on it. It has no I/O."""

import dataclasses
import random
from collections.abc import Callable
from typing import Any, Literal, NamedTuple


class Shape(NamedTuple):
    """The facts that decide which operations are possible."""

    has_pods: bool = False
    access: Literal["plain", "adopting", "managed"] = "plain"
    # Whether a member may still run the last release.
    is_old: bool = False
    voters: int = 1
    has_replica: bool = False
    backup: Literal["", "directory", "bucket"] = ""
    has_standby: bool = False
    has_recovery_key: bool = False
    is_encrypted: bool = False
    is_rotating: bool = False
    was_promoted: bool = False

    @property
    def is_managed(self) -> bool:
        return self.access == "managed"

    @property
    def is_adopting(self) -> bool:
        return self.access == "adopting"


Condition = Callable[[Shape], object]
# The first argument is the kind of `World` that the operation runs on.
Body = Callable[[Any, random.Random], None]

# The accidents that accompany an operation. Those that stand alone are operations.
ACCIDENTS: dict[str, Condition] = {
    "killed": lambda s: not s.has_pods,
    "twice": lambda s: True,
    "member-down": lambda s: s.voters >= 3,
    "slow-link": lambda s: s.voters >= 2,
    "busy-s3": lambda s: s.backup == "bucket",
    "busy-api": lambda s: s.has_pods,
}
SURROUNDINGS = ("slow-link", "busy-s3", "busy-api")
ALL_MEMBERS_UP = ("killed", "twice", *SURROUNDINGS)


@dataclasses.dataclass
class Operation:
    """A decorator that registers its function. The function's module is the operation's topic."""

    # The commands and the settings that it uses, separated by commas.
    covers: str = ""
    when: Condition = lambda s: True
    # The fields of the shape that it changes.
    then: Callable[[Shape], dict[str, Any]] = lambda s: {}
    on: Literal["machines", "pods", "both"] = "machines"
    # False if it relies on behaviour that the last release lacks.
    before_upgrade: bool = True
    accidents: tuple[str, ...] = tuple(ACCIDENTS)

    def __call__(self, body: Body) -> Body:
        self.body, self.name = body, body.__name__.replace("_", "-")
        self.topic = body.__module__.rpartition(".")[2]
        assert self.name not in OPERATIONS, self.name
        OPERATIONS[self.name] = self
        return body

    def is_possible(self, shape: Shape) -> bool:
        return (self.on in ("both", "pods" if shape.has_pods else "machines")
                and (self.before_upgrade or not shape.is_old) and bool(self.when(shape)))

    def after(self, shape: Shape) -> Shape:
        changes = self.then(shape)
        return shape._replace(**changes) if changes else shape

    def possible_accidents(self, shape: Shape) -> list[str]:
        return [name for name in self.accidents if ACCIDENTS[name](shape)]


OPERATIONS: dict[str, Operation] = {}

BEGINNINGS = {
    "init": Shape(access="managed"),
    "flags": Shape(),
    "take-over": Shape(),
    "released-init": Shape(access="managed", is_old=True),
    "released-flags": Shape(is_old=True),
    "chart": Shape(has_pods=True, access="managed"),
    "plain-chart": Shape(has_pods=True),
}
SIZES = (1, 3)
