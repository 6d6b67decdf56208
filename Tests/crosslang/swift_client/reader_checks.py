"""Checks of one worker's watches, cache, `follow` and observer. Each yields its violations."""

import itertools
import math

from swift_client.history import History, State
from swift_client.worker import Report, Worker

WATCHES = ("single", "loops")


def watch_reports(worker: Worker, name: str) -> list[Report]:
    return [Report(time, fields[1], fields[2:]) for time, _, fields in worker.reports("watch") if fields[0] == name]


def watch_violation(reports: list[Report], history: History) -> str | None:
    """The events must be those of a path in the tree of states."""
    states = {change.state.events[0]: change.state for change in history.changes}
    for time, kind, fields in reports:
        if kind == "created":
            revision, requested, state, pending = int(fields[0]), float(fields[1]), None, []
        elif kind == "compacted":
            if pending or not (history.is_compacted(revision + 1, time) or history.restores_between(requested, time)):
                return f"compacted without a cause at {time}"
        else:
            if not pending:
                previous, state = state, states.get(fields[1])
                if not (state and previous in (None, state.parent)
                        and state.parent.revision <= revision < state.revision):
                    return f"{fields} at {time} does not follow revision {revision}"
                revision, pending = state.revision, list(state.events)
            if fields != (expected := [str(revision), pending.pop(0)]):
                return f"{fields} instead of {expected} at {time}"
    return None


def check_watches(worker: Worker, history: History):
    for name in WATCHES:
        if violation := watch_violation(watch_reports(worker, name), history):
            yield f"watch {name}: {violation}"


def check_cache(worker: Worker, history: History):
    """The content must have been the cluster's at some time between the required one and the report."""
    ends = [change.end for change in history.changes[1:]] + [math.inf]
    periods = [(change.state.text, change.start, end) for change, end in zip(history.changes, ends)]
    for time, kind, (content, required) in worker.reports("current", "waited"):
        if not any(text == content and start <= time and float(required) <= end for text, start, end in periods):
            yield f"stale cache: {kind} at {time} with {content}"


def events_between(ancestor: State, state: State | None) -> list[str] | None:
    events = []
    while state and state is not ancestor:
        events, state = state.events + events, state.parent
    return events if state else None


def check_follow(worker: Worker, history: History):
    """Every batch leads to a state. Only a compaction or a restore may replace the events by a difference."""
    states = {change.state.text: change.state for change in history.changes}
    written = {change.state: change.start for change in reversed(history.changes)}
    previous = None
    for time, _, (content, changes, revision) in worker.reports("follow"):
        state = states.get(content)
        if not state or state.revision > int(revision):
            yield f"follow: {content} at {time} never existed at revision {revision}"
        elif previous and not history.restores_between(written[previous], time):
            events = events_between(previous, state)
            if changes.split() != events and not (events and history.is_compacted(previous.revision, time)):
                yield f"follow: {changes} instead of {events} at {time}"
        previous = state


def check_observer(worker: Worker, history: History):
    """The leaders' (create, mod) revisions increase, except once for each restore."""
    leaders = [report for report in worker.reports("leader") if report.fields[0]]
    reversals = [new for old, new in itertools.pairwise(leaders)
                 if [*map(int, new.fields[1:])] <= [*map(int, old.fields[1:])]]
    for count, report in enumerate(reversals, 1):
        if count > len(history.restores_between(0, report.time)):
            yield f"observer: the former leader {report.fields} at {report.time}"


CHECKS = (check_watches, check_cache, check_follow, check_observer)
