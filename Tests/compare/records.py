"""Compares counts with those that a JSON file has for this kind of processor."""

import json
import pathlib
import platform
import sys
from collections.abc import Callable


def compare_with_record(path: pathlib.Path, measure: Callable[[], dict[str, float]], tolerance: float, update: bool) -> None:
    """Exits if a count has changed by more than the tolerance. With `update`, records the counts instead."""
    recorded, machine = json.loads(path.read_text()), platform.machine()
    if machine not in recorded and not update:
        sys.exit(f"{path.name} has no counts for {machine}; record them with --update")
    counts = measure()
    moved = []
    for name, count in counts.items():
        before = recorded.get(machine, {}).get(name, count)
        print(f"{name:28} {count:8,}, recorded {before:8,}: {count / before - 1:+.1%}")
        if abs(count / before - 1) > tolerance:
            moved.append(name)
    if update:
        path.write_text(json.dumps({**recorded, machine: counts}, indent=2) + "\n")
    elif moved:
        sys.exit(f"changed by more than {tolerance:.0%}: {', '.join(moved)}. If that is intended, "
                 "run with --update, and give the reason in the commit message")
