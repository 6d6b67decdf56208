"""Every test is in a tier."""

import re
import subprocess
import sys

import pytest
from harness import ROOT
from runner.parts import PARTS
from support import tiers

pytestmark = pytest.mark.slow

TESTS = ROOT / "Tests"
# These have a `run` of their own: they need a virtual machine, an emulator or other projects' servers.
SEPARATE = {"arm64", "integrations", "vm"}
LIST_PARTS = """
import pytest
class Printer:
    def pytest_collection_finish(self, session):
        from support.tiers import part_of
        for item in session.items:
            print("part", part_of(item), item.nodeid)
raise SystemExit(pytest.main(["--collect-only", "-qqq", "crosslang"], [Printer()]))
"""


@pytest.fixture(scope="module")
def parts() -> dict[str, str]:
    """By the ID of each Python test."""
    listing = subprocess.check_output([sys.executable, "-P", "-c", LIST_PARTS], cwd=TESTS, text=True)
    return {test: part for part, test in re.findall(r"^part (\w+) (.*)", listing, re.MULTILINE)}


def test_a_part_runs_every_python_test(parts):
    running = {name for name, steps in PARTS.items() if any(step.name == f"Python tests of {name}" for step in steps)}
    assert set(parts.values()) | set(tiers.REPEATED) == running


def test_the_marker_of_a_case_overrides_that_of_its_function(parts):
    name = "crosslang/access/test_encryption.py::test_released_data"
    assert (parts[f"{name}[15ff496-killed]"], parts[f"{name}[15ff496-clean]"]) == ("system", "exhaustive")


def test_every_python_file_with_tests_is_collected(parts):
    files = {path.relative_to(TESTS) for path in TESTS.rglob("*.py") if "\ndef test_" in path.read_text()}
    assert {str(file) for file in files if file.parts[0] not in SEPARATE} == {test.partition("::")[0] for test in parts}


def test_marks_from_outside_match_tests_of_unlinted_files(parts):
    unlinted = (TESTS / "unlinted-python.txt").read_text().splitlines()
    for pattern, _ in tiers.outside_marks():
        file = f"crosslang/{pattern.partition('::')[0]}"
        assert f"Tests/{file}" in unlinted, f"put the markers of {pattern} into its file"
        assert any(tiers.matches(pattern, test) for test in parts if test.startswith(file)), f"{pattern} matches no test"


def test_every_swift_test_is_in_a_test_target():
    """The default tier runs all tests of these targets except those that the system tier selects."""
    targets = {TESTS / path for path in re.findall(r'\btests\(\s*"(.+?)"', (ROOT / "Package.swift").read_text())}
    files = [path for path in TESTS.rglob("*.swift") if "@Test" in path.read_text()]
    assert files and not [path for path in files if targets.isdisjoint(path.parents)]
