"""Steps that run the Swift tests, selected by the tags of Tests/Support/TestSupport/Tags.swift."""

import json
import pathlib
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from runner.steps import CHECKS, IS_LONG, Result, Step, execute, has_failure, shell_line
from runner.swift_builds import Build

SECONDS_MAX = 4 * 3600 if IS_LONG else 3000


def payloads(stream: pathlib.Path, kind: str) -> Iterator[dict[str, Any]]:
    """Of Swift Testing's event stream. After a crash, its last line may be incomplete."""
    for line in stream.read_text(errors="replace").split("\n")[:-1]:
        if (record := json.loads(line))["kind"] == kind:
            yield record["payload"]


def name_of(test_id: str) -> str:
    """Without the source location."""
    return re.sub(r"/[^/]*\.swift:\d+:\d+$", "", test_id)


def pattern_of(name: str) -> str:
    return "^" + re.sub(r"([()])", r"\\\1", name) + "(/|$)"


def tagged(listing: pathlib.Path, tags: Collection[str]) -> str:
    """A regular expression for the suites and tests that have one of the tags."""
    # Swift 6.3 has the field under its experimental name.
    names = {name_of(test["id"]) for test in payloads(listing, "test")
             if set(tags) & {tag.lstrip(".") for tag in test.get("tags", test.get("_tags", []))}}
    if not names:
        raise LookupError(f"no test in {listing} has one of the tags {sorted(tags)}")
    return "|".join(pattern_of(name) for name in sorted(names) if name.rpartition("/")[0] not in names)


def read_results(stream: pathlib.Path, program: Sequence[str], variables: Mapping[str, str]) -> list[Result]:
    functions = {test["id"] for test in payloads(stream, "test") if test["kind"] == "function"}
    results: dict[str, Result] = {}
    starts: dict[str, float] = {}
    for event in payloads(stream, "event"):
        test_id, kind = event.get("testID", ""), event["kind"]
        if test_id not in functions:
            continue
        if kind == "testStarted":
            starts[test_id] = event["instant"]["absolute"]
        elif kind in ("testEnded", "testSkipped", "testCancelled", "issueRecorded"):
            name = name_of(test_id)
            repeat = shell_line([*program, "--filter", pattern_of(name)], variables)
            result = results.setdefault(test_id, Result(name, repeat))
            text = "\n".join(message["text"] for message in event["messages"])
            if kind == "testEnded":
                result.seconds = event["instant"]["absolute"] - starts[test_id]
            elif kind == "issueRecorded":
                if not event["issue"]["isKnown"]:
                    result.outcome, result.reason = "failed", f"{result.reason}{text}\n"
            elif result.outcome == "passed":
                result.outcome, result.reason = "skipped", text.rpartition(': "')[2].rstrip('"')
    return list(results.values())


def real_time_durations(log: pathlib.Path) -> dict[str, float]:
    """As `RealTimeTrait` prints them."""
    lines = re.findall(r"ran for ([\d.e-]+) s: (\S+)", log.read_text(errors="replace"))
    return {name_of(test_id): float(seconds) for seconds, test_id in lines}


def crash_summary(output: str) -> str:
    """The runtime's message and the top of the crashed thread's stack, or all of an output without a crash."""
    messages = re.findall(r"(?m)^.*(?:Fatal error|(?:Precondition|Assertion) failed|Program crashed|ThreadSanitizer:).*", output)
    stacks = re.findall(r"(?m)^Thread \d+ .*crashed:\n+(?:.+\n){1,24}", output)
    return "\n".join(messages[-3:] + stacks[-1:]) or output


def swift_tests(name: str, build: Build, *needs: Step, only: Collection[str] = (),
                without: Collection[str] = (), arguments: Sequence[str] = (), may_skip: bool = True,
                variables: Mapping[str, str] = {}) -> Step:
    # A backtrace with line numbers takes more than a minute.
    variables = {**CHECKS, "SWIFT_BACKTRACE": "symbolicate=fast", **variables}
    # `swift test` would lock the build directory.
    program = [f"{build.products}/martletPackageTests.xctest", "--testing-library", "swift-testing"]

    def run(log: pathlib.Path) -> list[Result]:
        stream = log.with_suffix(".jsonl")
        words = [*program, "--event-stream-version", "0", "--event-stream-output-path", str(stream)]
        if failure := execute([*words, "--list-tests"], log, variables):
            return failure
        for option, tags in (("--filter", only), ("--skip", without)):
            words += [option, tagged(stream, tags)] if tags else []
        # The abort makes a run that hangs print its threads.
        limit = ["timeout", "--foreground", "--signal=ABRT", str(SECONDS_MAX)]
        failure = execute([*limit, *words, *arguments], log, variables)
        results = read_results(stream, program, variables)
        durations = real_time_durations(log)
        for result in results:
            result.seconds = durations.get(result.name, result.seconds)
            if result.outcome == "skipped" and not may_skip:
                result.outcome = "failed"
        if any(event["kind"] == "runEnded" for event in payloads(stream, "event")):
            return results if has_failure(results) else results + failure
        # Also if the code under test has called `exit(0)`.
        return [*results, Result("the process ended before its tests", shell_line([*program, *arguments], variables),
                                 "failed", reason=crash_summary(log.read_text(errors="replace")))]

    return Step(name, run, needs)
