"""Steps that run the tests in Tests/crosslang. support/tiers.py selects those of a part, and support/order.py orders them."""

import json
import os
import pathlib
import subprocess
from collections.abc import Mapping, Sequence

from runner.releases import RELEASES
from runner.steps import (
    CHECKS,
    IS_LONG,
    ROOT,
    Result,
    Step,
    command,
    execute,
    has_failure,
    shell_line,
)

PYTEST = ".build/venv/bin/pytest"
# The tests mostly wait: for servers to start, for leases and tokens to expire.
WORKERS = 6


def build_releases(versions: Sequence[str], *needs: Step) -> Step:
    commits = [RELEASES[version].commit for version in versions if not os.environ.get(RELEASES[version].variable)]
    line = "Tests/build-released " + " ".join(commits) if commits else "true"
    return command(f"build of {' and '.join(versions)}", line, *needs)


def release_variables(versions: Sequence[str]) -> dict[str, str]:
    return {variable: os.environ.get(variable)
            or subprocess.check_output([ROOT / "Tests/build-released", commit], text=True).strip()
            for commit, variable in (RELEASES[version] for version in versions)}


def run_pytest(part: str, arguments: Sequence[str], log: pathlib.Path, variables: Mapping[str, str]) -> list[Result]:
    program = [PYTEST, f"--part={part}"]
    outcomes = log.with_suffix(".jsonl")
    outcomes.write_text("")
    failure = execute([*program, *arguments, f"--outcomes={outcomes}"], log, variables)
    by_id: dict[str, Result] = {}
    for phase in map(json.loads, outcomes.read_text().splitlines()):
        name = f"Tests/{phase['id']}"
        result = by_id.setdefault(name, Result(name, shell_line([*program, name], variables)))
        result.seconds += phase["seconds"]
        if phase["outcome"] != "passed" and result.outcome != "failed":
            result.outcome, result.reason = phase["outcome"], phase["reason"]
    results = list(by_id.values())
    return results if has_failure(results) else results + failure


def python_tests(part: str, *needs: Step, releases: Sequence[str] = (), workers: int = WORKERS,
                 variables: Mapping[str, str] = {}) -> Step:
    # A test that hangs fails with its stack, and the others still run.
    seconds_max = 7200 if IS_LONG or "MARTLET_LONG" in variables else 600
    arguments = ["Tests/crosslang", "-v", f"--timeout={seconds_max}", f"-n{workers}", "--dist=loadfile",
                 "--no-loadscope-reorder"]
    return Step(f"Python tests of {part}",
                lambda log: run_pytest(part, arguments, log, {**CHECKS, **variables, **release_variables(releases)}),
                [*needs, build_releases(releases, *needs)] if releases else needs)
