"""A step of a run, and its results."""

import dataclasses
import os
import pathlib
import shlex
import subprocess
from collections.abc import Callable, Mapping, Sequence
from typing import Literal

ROOT = pathlib.Path(__file__).resolve().parents[2]
IS_LONG = os.environ.get("MARTLET_LONG") == "1"
CALLERS_VARIABLES = {name: value for name, value in os.environ.items()
                     if name.startswith("MARTLET_") and name != "MARTLET_BIN_DIR"}
# The variables with which all tests run.
CHECKS = {
    # Release builds then check that each confined object is used by one thread.
    "MARTLET_ASSERTIONS": "1",
    # A task for an event loop that has shut down is then a crash, as it will be in a later SwiftNIO.
    "SWIFTNIO_STRICT": "1",
}


@dataclasses.dataclass
class Result:
    """Of one test, or of a step that has failed outside its tests."""

    name: str
    # Repeats it.
    command: str
    outcome: Literal["passed", "failed", "skipped"] = "passed"
    seconds: float = 0
    # Why it has failed or was skipped.
    reason: str = ""


@dataclasses.dataclass(frozen=True)
class Step:
    name: str
    # Appends its output to the given log file.
    action: Callable[[pathlib.Path], list[Result]]
    # The steps that must have passed before. Each runs once, however many need it.
    needs: Sequence["Step"] = ()


def shell_line(words: Sequence[str], variables: Mapping[str, str]) -> str:
    """Includes the caller's own variables for the tests, such as a seed."""
    variables = {**CALLERS_VARIABLES, **variables}
    return " ".join([*(f"{name}={shlex.quote(value)}" for name, value in variables.items()), shlex.join(words)])


def execute(words: Sequence[str], log: pathlib.Path, variables: Mapping[str, str]) -> list[Result]:
    """Runs a program in the checkout. Returns its failure, or nothing."""
    line = shell_line(words, variables)
    with log.open("a") as output:
        print(f"$ {line}", file=output, flush=True)
        start = output.tell()
        # `env` reports a missing program like any other failure.
        status = subprocess.call(["env", *words], cwd=ROOT, env={**os.environ, **variables},
                                 stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    if status == 0:
        return []
    ending = f"signal {-status}" if status < 0 else f"exit code {status}"
    return [Result(ending, line, "failed", reason=log.read_bytes()[start:].decode(errors="replace"))]


def command(name: str, line: str, *needs: Step, **variables: str) -> Step:
    return Step(name, lambda log: execute(shlex.split(line), log, variables), needs)


def has_failure(results: Sequence[Result]) -> bool:
    return any(result.outcome == "failed" for result in results)
