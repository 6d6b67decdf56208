"""Steps that run the tests in Tests/crosslang. support/tiers.py selects those of a part, and support/order.py orders them."""

import json
import os
import pathlib
import shutil
from collections.abc import Mapping, Sequence

from runner import releases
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
# The files of a release that the tests of packaging use, if the caller has them.
GIVEN_FILES = os.environ.get("MARTLET_RELEASE_DIR")
DRAFT = ROOT / ".build/draft"


def build_last_release(*needs: Step) -> Step:
    line = "true" if os.environ.get(releases.VARIABLE) else f"Tests/build-released {releases.COMMIT}"
    return command(f"build of {releases.VERSION}", line, *needs)


def build_draft(*needs: Step) -> Step:
    """Packages the current build. Beside the other tests, that can exceed the time limit of the first one that needs it."""
    def run(log: pathlib.Path) -> list[Result]:
        shutil.rmtree(DRAFT, ignore_errors=True)
        return execute(["Sources/Packaging/release", "--draft", "--binaries=.build/release", f"--output={DRAFT}"], log, {})
    return Step("draft of the release", run, needs)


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


def python_tests(part: str, *needs: Step, with_release: bool = False, with_draft: bool = False,
                 workers: int = WORKERS, variables: Mapping[str, str] = {}) -> Step:
    # A test that hangs fails with its stack, and the others still run.
    seconds_max = 7200 if IS_LONG or "MARTLET_LONG" in variables else 600
    arguments = ["Tests/crosslang", "-v", f"--timeout={seconds_max}", f"-n{workers}", "--dist=loadfile",
                 "--no-loadscope-reorder"]

    def run(log: pathlib.Path) -> list[Result]:
        released = {releases.VARIABLE: releases.directory()} if with_release else {}
        packaged = {"MARTLET_RELEASE_DIR": GIVEN_FILES or str(DRAFT)} if with_draft else {}
        return run_pytest(part, arguments, log, {**CHECKS, **variables, **released, **packaged})

    builds = [build_last_release(*needs)] if with_release else []
    if with_draft and not GIVEN_FILES:
        builds.append(build_draft(*needs))
    return Step(f"Python tests of {part}", run, [*needs, *builds])
