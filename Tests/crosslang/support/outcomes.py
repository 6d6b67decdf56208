"""A pytest plugin that writes the outcome of each phase of each test as a line of JSON, for Tests/run."""

import json

import pytest


def skip_reason(report: pytest.TestReport) -> str:
    return report.longrepr[2].removeprefix("Skipped: ") if isinstance(report.longrepr, tuple) else "expected to fail"


class OutcomeWriter:
    def __init__(self, path: str):
        self.path = path

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        record = {"id": report.nodeid, "outcome": report.outcome, "seconds": report.duration,
                  "reason": skip_reason(report) if report.skipped else report.longreprtext}
        with open(self.path, "a") as file:
            print(json.dumps(record), file=file)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--outcomes", metavar="FILE", help="append each outcome to FILE as a line of JSON")


def pytest_configure(config: pytest.Config) -> None:
    # The workers of xdist send their reports to the first process.
    if (path := config.getoption("outcomes")) and not hasattr(config, "workerinput"):
        config.pluginmanager.register(OutcomeWriter(path))
