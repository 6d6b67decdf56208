"""What the owner of a cluster believes, and how a check reports that a belief is false."""

import enum
import os
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")
PATIENCE_SECONDS = float(os.environ.get("MARTLET_PATIENCE", "120"))


class Belief(enum.Enum):
    WRITES = "no acknowledged write is lost"
    ONE_HISTORY = "there is one history"
    RETENTION = "retained history is still there"
    REVOCATION = "what was revoked opens nothing"
    ACCESS = "the owner and the clients can use every member"
    ADMIN_FILE = "the administrator's file leads to the same cluster"
    SETTINGS = "a Healthy cluster has the owner's members and settings"
    BACKUP = "a Healthy cluster can be restored from its target alone"
    STANDBY = "a Healthy standby follows, and can be promoted"
    REMEDY = "the printed remedy makes the cluster Healthy"
    REFUSAL = "a command that refuses has changed nothing"
    GUIDE = "the guides' commands work"
    RUNNING = "members start, and keep running"


class Violation(Exception):
    def __init__(self, belief: Belief, detail: str):
        super().__init__(detail)
        self.belief = belief


class NotYet(Exception):
    """A state that may end by itself."""


def require(condition: object, belief: Belief, detail: str) -> None:
    if not condition:
        raise Violation(belief, detail)


def expect(condition: object, detail: str) -> None:
    if not condition:
        raise NotYet(detail)


def patiently(belief: Belief, attempt: Callable[[], T], pause: float = 0.1) -> T:
    """Repeats `attempt` while it raises `NotYet`, with growing pauses."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        is_last = time.monotonic() > deadline
        try:
            return attempt()
        except NotYet as state:
            if is_last:
                raise Violation(belief, f"after {PATIENCE_SECONDS:.0f} s: {state}") from None
        time.sleep(pause)
        pause = min(pause * 1.5, 3)
