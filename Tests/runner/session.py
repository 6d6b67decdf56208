"""Runs steps, and prints their progress and a summary."""

import collections
import concurrent.futures
import contextlib
import glob
import os
import pathlib
import re
import signal
import textwrap
import time
import traceback
from collections.abc import Sequence

from runner.steps import ROOT, Result, Step, has_failure

# Most steps either wait much of the time or use one core.
CONCURRENT_STEPS = 4
SLOWEST_COUNT = 5
REASON_LINES_MAX = 30


def say(text: str) -> None:
    """With one write, because steps print from their threads."""
    print(text + "\n", end="", flush=True)


def totals(results: Sequence[Result]) -> str:
    counts = collections.Counter[str](result.outcome for result in results)
    return ", ".join(f"{counts[outcome]} {outcome}" for outcome in ("passed", "failed", "skipped"))


def descendants(pid: int) -> list[int]:
    children: list[int] = []
    for file in glob.glob(f"/proc/{pid}/task/*/children"):
        with contextlib.suppress(OSError):
            children += map(int, pathlib.Path(file).read_text().split())
    return [each for child in children for each in (child, *descendants(child))]


def interrupt(*_: object) -> None:
    """A signal handler with the effect of Ctrl-C, after which the tests stop their servers and remove their files."""
    for pid in descendants(os.getpid()):
        with contextlib.suppress(OSError):
            os.kill(pid, signal.SIGINT)
    raise KeyboardInterrupt


class Session:
    def __init__(self, logs: pathlib.Path) -> None:
        logs.mkdir(parents=True, exist_ok=True)
        self.logs = logs
        # Whether each step has passed.
        self.futures: dict[str, concurrent.futures.Future[bool]] = {}
        self.results: list[tuple[Step, Result]] = []
        self.part_summaries: list[str] = []

    def log_of(self, step: Step) -> pathlib.Path:
        return self.logs / (re.sub(r"\W+", "-", step.name.lower()) + ".log")

    def run_part(self, name: str, steps: Sequence[Step]) -> None:
        """Starts the steps in their order, each after those that it needs."""
        say(f"== {name} (full output: {os.path.relpath(self.logs, ROOT)})")
        start, first = time.monotonic(), len(self.results)
        pool = concurrent.futures.ThreadPoolExecutor(CONCURRENT_STEPS)
        try:
            for step in steps:
                self.submit(step, pool)
            concurrent.futures.wait(self.futures.values())
        finally:
            # After an interrupt, which the running programs have received too, no further step begins.
            pool.shutdown(cancel_futures=True)
        results = [result for _, result in self.results[first:]]
        slowest = sorted(results, key=lambda result: -result.seconds)[:SLOWEST_COUNT]
        self.part_summaries.append(f"{name} took {time.monotonic() - start:.0f} s ({totals(results)})")
        self.part_summaries += [f"  {each.seconds:5.0f} s  {each.name}" for each in slowest if each.seconds]

    def submit(self, step: Step, pool: concurrent.futures.Executor) -> None:
        if step.name not in self.futures:
            for need in step.needs:
                self.submit(need, pool)
            self.futures[step.name] = pool.submit(self.run_step, step)

    def run_step(self, step: Step) -> bool:
        if missing := [need.name for need in step.needs if not self.futures[need.name].result()]:
            say(f"NOT RUN  {step.name}: needs {', '.join(missing)}")
            return False
        say(f"started  {step.name}")
        start, log = time.monotonic(), self.log_of(step)
        try:
            log.write_text("")
            results = step.action(log)
        except Exception:  # noqa: BLE001 - the other steps continue, and the run fails
            results = [Result("error in the runner", "", "failed", reason=traceback.format_exc())]
        self.results.extend([(step, result) for result in results])
        verdict = "FAILED" if has_failure(results) else "passed"
        counts = f" ({totals(results)})" if len(results) > 1 else ""
        say(f"{verdict}   {step.name}: {time.monotonic() - start:.0f} s{counts}")
        return not has_failure(results)

    def finish(self) -> bool:
        """Prints the summary, and returns whether every step has passed."""
        say("\n== times and slowest tests\n" + "\n".join(self.part_summaries))
        if skipped := [result for _, result in self.results if result.outcome == "skipped"]:
            say("\n== skipped\n" + "\n".join(f"{result.name}: {result.reason}" for result in skipped))
        self.print_failures()
        verdicts = [future.result() for future in self.futures.values()]
        say(f"\n{sum(verdicts)} of {len(verdicts)} steps passed\n" + totals([result for _, result in self.results]))
        return all(verdicts)

    def print_failures(self) -> None:
        for step, result in self.results:
            if result.outcome == "failed":
                lines = [line[:400] for line in result.reason.splitlines()[-REASON_LINES_MAX:]]
                say(f"\n== FAILED {step.name}: {result.name}\n" + textwrap.indent("\n".join(lines), "  | "))
                say(f"  output: {os.path.relpath(self.log_of(step), ROOT)}")
                if result.command:
                    say(f"  repeat: {result.command}")
