"""Checks of locks and leaderships. Each yields its violations."""

import dataclasses
import itertools

from swift_client.history import History, Removal
from swift_client.worker import Worker


@dataclasses.dataclass
class Hold:
    """The closure ran and `isLost` was false from `first` to `last`."""

    worker: str
    key: str
    token: int
    # Its lease was granted after this time.
    requested: float
    first: float
    last: float

    @property
    def queue(self) -> str:
        return self.key.rpartition("/")[0]

    def removals(self, history: History) -> list[Removal]:
        return [done for done in history.removals if done.key == self.key and done.token in (None, self.token)]


def holds_of(workers: list[Worker]) -> list[Hold]:
    holds, latest = {}, {}
    for worker in workers:
        for report in worker.reports("held"):
            key, token, time, requested = report.fields
            role = worker.name, key.rpartition("/")[0]
            hold = holds.setdefault((role, key, token), Hold(
                worker.name, key, int(token), max(float(requested), latest.get(role, 0)), float(time), 0))
            hold.last = latest[role] = float(time)
    return list(holds.values())


def check_exclusion(workers: list[Worker], history: History):
    for one, other in itertools.combinations(holds_of(workers), 2):
        start, end = max(one.first, other.first), min(one.last, other.last)
        if one.queue != other.queue or start > end:
            continue
        causes = [*min(one, other, key=lambda hold: hold.token).removals(history),
                  *history.restores_between(min(one.requested, other.requested), start)]
        if not any(cause.start <= start and end <= cause.end + history.loss_seconds for cause in causes):
            yield f"two holders for {end - start:.2f} s: {one} and {other}"


def check_losses(workers: list[Worker], history: History):
    for hold in holds_of(workers):
        causes = hold.removals(history)
        for restore in history.restores:
            if (hold.key, hold.token) in restore.keys:
                causes = [cause for cause in causes if not cause.end < restore.start < cause.end + history.loss_seconds]
            elif hold.first < restore.start:
                causes.append(restore)
        for cause in causes:
            if hold.last > cause.end + history.loss_seconds:
                yield f"loss not noticed {hold.last - cause.end:.2f} s after a {type(cause).__name__}: {hold}"


def check_fencing(workers: list[Worker], _: History):
    """Each fenced write has read the previous one, so this also holds in a restored history."""
    for worker in workers:
        for report in worker.reports("fenced"):
            own, previous = report.fields
            if own != previous and int(own.split()[0]) <= int(previous.split()[0]):
                yield f"fenced writes interleave: {worker.name} wrote {own} after {previous} at {report.time}"


CHECKS = (check_exclusion, check_losses, check_fencing)
