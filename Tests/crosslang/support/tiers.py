"""A pytest plugin that derives each test's tier from its markers, which pytest.ini describes.

Without `--part`, a test whose needs are not met is skipped. With it, as in Tests/run, that is a failure."""

import fnmatch
import functools
import os
import pathlib
import re
import subprocess
import sys

import pytest
from harness import etcd_program
from runner import releases
from runner.parts import PARTS
from runner.steps import ROOT
from seeds import IS_LONG

from support.outcomes import skip_reason

FOLDER = ROOT / "Tests/crosslang"
COSTS = ("fast", "slow", "exhaustive")
SYSTEM_NEEDS = {"root", "etcd", "tools", "packaging", "release"}
# These parts also repeat the tests of other parts that have the marker.
REPEATED = {"release": "packaging", "seeds": "seeded"}
# Fixtures whose users need not repeat the marker.
FIXTURE_NEEDS = {"etcd": "etcd", "both": "etcd", "small_disk": "root", "kubernetes": "root"}
# A case is the etcd side of its test if one of these parameters names etcd.
SERVER_PARAMETERS = ("server", "kind", "member", "client", "store")
# Programs that the default tier must do without, although a developer's machine has them.
SYSTEM_PROGRAMS = {"etcd", "etcdutl", "mount", "unshare", "ip", "chroot", "runc", "helm", "chromium", "promtool",
                   "nghttp", "h2load", "ssh", "zsh", "fish"}


@functools.cache
def outside_marks() -> list[tuple[str, list[pytest.MarkDecorator]]]:
    """The lines of unlinted-marks.txt: a pattern, and its markers."""
    rows = []
    for line in (FOLDER / "unlinted-marks.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            pattern, words = line.split(maxsplit=1)
            marks = [getattr(pytest.mark, name)(*filter(None, [argument]))
                     for name, argument in re.findall(r"(\w+)(?:\((.*?)\))?", words)]
            rows.append((pattern, marks))
    return rows


def matches(pattern: str, test_id: str) -> bool:
    """A pattern names a file, a function or a case. `*` and `?` are its only special characters."""
    test_id = test_id.removeprefix("crosslang/")
    file, function = test_id.partition("::")[0], test_id.partition("[")[0]
    return pattern.startswith(file) and any(
        fnmatch.fnmatchcase(name, pattern.replace("[", "[[]")) for name in (file, function, test_id))


def add_marks(item: pytest.Function) -> None:
    for pattern, marks in outside_marks():
        if matches(pattern, item.nodeid):
            for mark in marks:
                item.add_marker(mark, append=False)
    for fixture in FIXTURE_NEEDS.keys() & set(item.fixturenames):
        item.add_marker(FIXTURE_NEEDS[fixture])
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    if any(re.search(r"\betcd\b", str(parameters.get(name))) for name in SERVER_PARAMETERS):
        item.add_marker("etcd_side")


def part_of(item: pytest.Item) -> str:
    """`default`, `system`, or one of the parts that only `--all` runs."""
    # pytest lists a function's markers before those of its case, although these are closer.
    own_marks = item.callspec.marks if hasattr(item, "callspec") else []
    names = [mark.name for mark in (*own_marks, *item.iter_markers())]
    cost = next((name for name in names if name in COSTS), "fast")
    if long := item.get_closest_marker("long"):
        return long.args[0] if long.args else "long"
    # Of the parts for expensive cases, only this one builds the last release.
    if "release" in names and cost == "exhaustive":
        return "exhaustive"
    if "languages" in names:
        return "languages"
    if "etcd_side" in names:
        return "etcd"
    if cost == "exhaustive":
        return "release" if "packaging" in names else "etcd" if "etcd" in names else "exhaustive"
    return "system" if cost == "slow" or SYSTEM_NEEDS.intersection(names) else "default"


def is_in(part: str, item: pytest.Item) -> bool:
    own = part_of(item)
    is_repeatable = part in REPEATED and own in ("default", "system", "exhaustive", "etcd")
    return own == part or (is_repeatable and item.get_closest_marker(REPEATED[part]) is not None)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", choices=list(PARTS),
                     help="run the tests of one of Tests/run --list-parts, and fail if one is skipped")


def reject_system_programs(event: str, arguments: tuple) -> None:
    if event == "subprocess.Popen" and "PYTEST_CURRENT_TEST" in os.environ:
        path = pathlib.Path(os.fsdecode(arguments[0]))
        is_ours = path.resolve().name.startswith("martlet")
        if (path.name in SYSTEM_PROGRAMS and not is_ours) or "newer-etcd" in path.parts:
            pytest.fail(f"the default tier has no {path}: mark the test with what it needs")


def pytest_configure(config: pytest.Config) -> None:
    # The clients that Tests/install has unpacked.
    os.environ["PATH"] += f":{ROOT}/.build/etcd/usr/bin:{ROOT}/.build/clients/usr/bin"
    if config.getoption("part") == "default":
        sys.addaudithook(reject_system_programs)


# Before pytest evaluates `-m`.
@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Function]) -> None:
    for item in items:
        add_marks(item)
    if part := config.getoption("part"):
        config.hook.pytest_deselected(items=[item for item in items if not is_in(part, item)])
        items[:] = [item for item in items if is_in(part, item)]


def etcdctl_version() -> str:
    output = subprocess.check_output([etcd_program("etcdctl", "3.4"), "version"], env={"ETCDCTL_API": "3"}, text=True)
    return output.split()[2]


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("no_etcdctl_3_3") and etcdctl_version().startswith("3.3."):
        item.add_marker(pytest.mark.may_skip("etcdctl"))
        pytest.skip("needs etcdctl 3.4 or later")
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.skip("needs root")
    if item.get_closest_marker("long") and not IS_LONG:
        pytest.skip("MARTLET_LONG=1 runs it")
    if item.get_closest_marker("release") and not os.environ.get(releases.VARIABLE):
        pytest.skip(f"{releases.VARIABLE} is not set")


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report():
    report = yield
    if report.skipped:
        report.outcome, report.longrepr = "failed", "the tests of a skipped module are in no tier: use markers"
    return report


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item):
    report = yield
    if report.skipped and item.config.getoption("part"):
        reason = skip_reason(report)
        # The etcd side is skipped where that release of etcd has a bug, or lacks the feature.
        is_expected = (item.get_closest_marker("etcd_side") and report.when == "call") or any(
            mark.args[0] in reason for mark in item.iter_markers("may_skip"))
        if not is_expected:
            report.outcome, report.longrepr = "failed", f"{reason}, and the test has no marker may_skip for that"
    return report
