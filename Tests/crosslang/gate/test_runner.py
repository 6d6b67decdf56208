"""Tests/run reports what has failed, and continues where it can."""

import os
import subprocess
import sys

import pytest
from cluster_load import eventually
from harness import ROOT
from runner.python_tests import run_pytest
from runner.session import REASON_LINES_MAX, Session
from runner.steps import Step, command
from runner.swift_builds import Build, find_warnings
from runner.swift_tests import swift_tests


@pytest.mark.parametrize("arguments", [["--fast"], ["quick"], ["--all", "nothing"], ["--quick", "--system"]])
def test_invalid_arguments_run_nothing(arguments):
    done = subprocess.run([ROOT / "Tests/run", *arguments], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (2, "") and "usage: Tests/run" in done.stderr


def test_a_failure_stops_only_the_steps_that_need_it(tmp_path, capsys):
    broken = command("broken", "sh -c 'echo $CAUSE; exit 3'", CAUSE="no disk")
    once = command("once", f"mkdir {tmp_path}/once")
    session = Session(tmp_path)
    session.run_part("first", [command("dependent", f"touch {tmp_path}/dependent", broken), once,
                               Step("raising", lambda _: 1 / 0), command("missing", "no-such-program")])
    session.run_part("second", [command("later", f"touch {tmp_path}/later", once)])
    assert not session.finish()
    assert (tmp_path / "later").exists() and not (tmp_path / "dependent").exists()
    output = capsys.readouterr().out
    assert "NOT RUN  dependent: needs broken" in output and "| no disk" in output
    assert " CAUSE='no disk' sh -c 'echo $CAUSE; exit 3'" in output
    assert output.endswith("\n0 passed, 3 failed, 0 skipped\n")


TERMINATED = """
import pathlib, signal, sys
from runner.session import Session, interrupt
from runner.steps import command
signal.signal(signal.SIGTERM, interrupt)
sleep = f"{sys.executable} -c 'import time; print(6 * 7, flush=True); time.sleep(300)'"
Session(pathlib.Path(sys.argv[1])).run_part("part", [command("step", f'bash -c "{sleep}; true"')])
"""


def test_a_terminated_run_interrupts_the_children_of_its_steps(tmp_path):
    log = tmp_path / "step.log"
    with subprocess.Popen([sys.executable, "-c", TERMINATED, tmp_path], cwd=ROOT / "Tests") as run:
        eventually("the step runs", lambda: log.exists() and "\n42\n" in log.read_text())
        run.terminate()
    assert "KeyboardInterrupt" in log.read_text()


PYTHON_TESTS = """
import subprocess, pytest
@pytest.fixture
def broken_teardown():
    yield
    raise OSError
def test_passes(): pass
def test_fails(): assert False
def test_teardown(broken_teardown): pass
def test_missing_tool(): pytest.skip("no Helm")
@pytest.mark.may_skip("no netem")
def test_expected_skip(): pytest.skip("no netem here")
def test_undeclared_need(): subprocess.run(["mount", "--version"])
@pytest.mark.root
def test_of_another_tier(): assert False
"""


@pytest.mark.slow
@pytest.mark.parametrize(("source", "expected"), [
    (PYTHON_TESTS, {"test_passes": "passed", "test_fails": "failed", "test_teardown": "failed",
                    "test_missing_tool": "failed", "test_expected_skip": "skipped", "test_undeclared_need": "failed"}),
    ("import nothing_of_this_name", {"exit code 2": "failed"}),
    ("import pytest; pytest.importorskip('nothing_of_this_name')", {"exit code 2": "failed"}),
    ("", {"exit code 5": "failed"}),
], ids=["tests", "import error", "skipped module", "no test"])
def test_outcomes_of_python_tests(source, expected, tmp_path):
    (tmp_path / "test_some.py").write_text(source)
    arguments = [str(tmp_path), "-p", "support.outcomes", "-p", "support.tiers", f"--rootdir={tmp_path}"]
    results = run_pytest("default", arguments, tmp_path / "log", {"PYTHONPATH": f"{ROOT}/Tests:{ROOT}/Tests/crosslang"})
    assert {result.name.rpartition("::")[2]: result.outcome for result in results} == expected


SWIFT_TESTS = """
import Glibc
import Testing
extension Tag { @Tag static var fatal: Self }
@Suite struct Some {
  @Test func passes() {}
  @Test(arguments: [1, 2]) func fails(n: Int) { #expect(n == 1) }
  @Test(.disabled("no disk")) func skipped() {}
}
@Suite(.tags(.fatal)) struct Fatal {
  @Test func exits() { exit(0) }
  @Test func crashes() { fatalError("no loop") }
}
@main struct Main { static func main() async { await __swiftPMEntryPoint() as Never } }
"""


@pytest.mark.slow
def test_outcomes_of_swift_tests(tmp_path):
    (tmp_path / "tests.swift").write_text(SWIFT_TESTS)
    subprocess.run(["swiftc", "-parse-as-library", "-module-name", "M", "tests.swift", "-o", "martletPackageTests.xctest"],
                   cwd=tmp_path, check=True)

    def run(**options):
        step = swift_tests("some", Build("own", str(tmp_path), []), **options)
        return {result.name: result for result in step.action(tmp_path / "log")}

    results = run(without={"fatal"})
    assert {name: result.outcome for name, result in results.items()} == {
        "M.Some/passes()": "passed", "M.Some/fails(n:)": "failed", "M.Some/skipped()": "skipped"}
    assert results["M.Some/skipped()"].reason == "no disk"
    repeated = subprocess.run(results["M.Some/fails(n:)"].command, shell=True, capture_output=True, text=True, check=False)
    assert repeated.returncode == 1 and "with 1 test " in repeated.stderr
    assert run(without={"fatal"}, may_skip=False)["M.Some/skipped()"].outcome == "failed"
    assert [result.outcome for result in run(only={"fatal"}, arguments=["--skip", "crashes"]).values()] == ["failed"]
    [crash] = run(only={"fatal"}, arguments=["--skip", "exits"]).values()
    assert "Fatal error: no loop" in crash.reason and "Fatal.crashes()" in crash.reason
    assert len(crash.reason.splitlines()) <= REASON_LINES_MAX
    with pytest.raises(LookupError):
        run(only={"misspelled"})


@pytest.mark.slow
def test_a_warning_fails_the_gate_and_not_the_build(tmp_path):
    assert "treatAllWarnings" not in (ROOT / "Package.swift").read_text()
    (tmp_path / "Package.swift").write_text(
        '// swift-tools-version: 6.2\nimport PackageDescription\nlet package = Package(name: "A", targets: [.target(name: "A")])\n')
    os.makedirs(tmp_path / "Sources/A")
    assert find_warnings(tmp_path), "a check without a build proves nothing"
    for body, expected in [("var unused = 1", ["Sources/A/A.swift"]), ("", [])]:
        (tmp_path / "Sources/A/A.swift").write_text(f"func f() {{ {body} }}\n")
        subprocess.run(["swift", "build", "-c", "release", "--build-system", "native"], cwd=tmp_path, check=True)
        assert [result.name for result in find_warnings(tmp_path)] == expected
