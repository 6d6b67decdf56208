"""Tests/run and the scripts that it calls, on small checkouts of their own."""

import os
import pathlib
import re
import shutil
import subprocess
import sys
from itertools import pairwise

import pytest
from harness import ROOT

# It records its calls, and "builds" a program that prints the version of the sources.
SWIFT = """#!/bin/sh
[ "$1" = build ] || exit 0
echo "$*" >>"$HOME/builds"
[ ! -e "$HOME/broken" ] || exit 1
mkdir -p "$3/.build/debug"
printf '#!/bin/sh\\necho %s\\n' "$(cat "$3/version")" >"$3/.build/debug/martlet"
chmod +x "$3/.build/debug/martlet"
"""


def run(*command, **options) -> subprocess.CompletedProcess:
    return subprocess.run(command, capture_output=True, text=True, timeout=300, check=False,
                          **options)


def git(repository: pathlib.Path, *words: str) -> str:
    done = run("git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@example.org",
               *words)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


@pytest.fixture
def checkout(tmp_path) -> pathlib.Path:
    (tmp_path / "checkout/Tests").mkdir(parents=True)
    for name in ("build-released", "reuse-boringssl", "lint-python", "unlinted-python.txt"):
        shutil.copy(ROOT / "Tests" / name, tmp_path / "checkout/Tests")
    return tmp_path / "checkout"


def build_released(checkout: pathlib.Path) -> subprocess.CompletedProcess:
    home = checkout.parent
    (home / "swift").write_text(SWIFT)
    (home / "swift").chmod(0o755)
    return run(checkout / "Tests/build-released",
               env={"HOME": str(home), "PATH": f"{home}:{os.environ['PATH']}"})


def test_without_history_the_released_program_is_not_built(checkout):
    done = build_released(checkout)
    assert (done.returncode, done.stdout) == (0, "")
    assert "no git history" in done.stderr


def test_the_released_program_is_built_once_from_history(checkout):
    home, script = checkout.parent, checkout / "Tests/build-released"
    (checkout / "version").write_text("released")
    git(checkout, "init")
    git(checkout, "add", "version")
    git(checkout, "commit", "-m", "Release")
    script.write_text(re.sub(r"(?m)^commit=.*", f"commit={git(checkout, 'rev-parse', 'HEAD')}",
                             script.read_text()))
    (checkout / "version").write_text("current")

    (home / "broken").touch()
    done = build_released(checkout)
    assert done.returncode != 0 and done.stdout == ""
    (home / "broken").unlink()

    first, second = (pathlib.Path(build_released(checkout).stdout.strip()) for _ in range(2))
    assert first == second and list((home / ".cache/martlet").iterdir()) == [first]
    assert run(first / "martlet").stdout == "released\n"
    assert len((home / "builds").read_text().splitlines()) == 2


@pytest.mark.parametrize(("target", "version", "is_stale", "expected"), [
    ("CNIOBoringSSL", "same", False, "reused"),
    ("CNIOBoringSSL", "other", False, "compiled"),
    ("CNIOBoringSSL", "same", True, "compiled"),
    ("CSupport", "same", False, "compiled"),
])
def test_only_current_objects_of_boringssl_are_reused(checkout, target, version, is_stale, expected):
    home, head = checkout.parent, "checkouts/swift-nio-ssl/.git/HEAD"
    built, output = checkout / f".build/release/{target}.build/a.o", home / f"debug/{target}.build/a.o"
    for path, text in [(checkout / ".build" / head, "same"), (home / head, version), (built, "reused"),
                       (output, ""), (home / "clang", '#!/bin/sh\nprintf compiled >"$4"\n')]:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    (home / "clang").chmod(0o755)
    os.utime(built if is_stale else checkout / ".build" / head, (0, 0))
    done = run(checkout / "Tests/reuse-boringssl", "-c", home / "checkouts/swift-nio-ssl/Sources/a.cc",
               "-o", output, env={"PATH": f"{home}:{os.environ['PATH']}"})
    assert (done.returncode, output.read_text()) == (0, expected), done.stderr


@pytest.mark.parametrize(("path", "text", "complaint"), [
    ("Tests/crosslang/harness.py", "import os\n", None),
    ("Tests/crosslang/new.py", "def untyped(a):\n    return a\n", None),
    ("Tests/crosslang/new.py", "import os\n", "F401"),
    ("Sources/Packaging/new", "#!/usr/bin/env python3\nimport os\n", "F401"),
    ("Sources/Packaging/new.py", "def untyped(a):\n    return a\n", "no-untyped-def"),
])
def test_only_new_python_files_are_checked(checkout, path, text, complaint):
    file = checkout / path
    file.parent.mkdir(parents=True)
    file.write_text(text)
    file.chmod(0o755 if text.startswith("#!") else 0o644)
    done = run(checkout / "Tests/lint-python", sys.prefix)
    assert (done.returncode == 0) == (complaint is None), done.stdout + done.stderr
    assert complaint is None or complaint in done.stdout


def test_skipped_tests_are_listed(tmp_path):
    (tmp_path / "test_some.py").write_text(
        "import pytest\n@pytest.mark.parametrize('n', [1, 2])\n"
        "def test_a(n): pytest.skip('needs a disk')\ndef test_b(): pass\n")
    python = run(sys.executable, "-m", "pytest", "-q", "-rs", "--no-fold-skipped", cwd=tmp_path)
    swift = ('➜ Test fullDisk() skipped: "mounts a small disk"\n'
             '✔ Test "entries are skipped" passed after 0.1 seconds.\n'
             '◇ Test "what is skipped is logged" started.\n'
             '➜ Test mounted() was cancelled after 0.1 seconds: "no mount"\n')
    (tmp_path / "output").write_text(swift + python.stdout)
    listed = run(ROOT / "Tests/list-skipped", tmp_path / "output").stdout.splitlines()
    assert listed[0] == "== skipped tests: 4", listed
    assert "mounts a small disk" in listed[1] and "no mount" in listed[2]
    assert all(f"test_a[{n}]" in listed[2 + n] and "needs a disk" in listed[2 + n] for n in (1, 2))


RECORDER = """#!/bin/sh
echo "${0##*/} $*" >>"$HOME/calls"
case "${0##*/} $*" in $FAILING) exit 1 ;; esac
"""


def run_tests(checkout: pathlib.Path, *arguments: str, **variables: str):
    """Runs Tests/run with programs that only record their calls. Returns result and calls."""
    home = checkout.parent
    for name in ("run", "install", "list-skipped", "slow-tests.txt", "tsan-mutex.c"):
        shutil.copy(ROOT / "Tests" / name, checkout / "Tests")
    recorders = [home / "bin" / name
                 for name in ("swift", "clang", "pkg-config", "apt-get", "sudo")]
    recorders += [checkout / name for name in (
        ".build/quick/debug/martlet-sim", ".build/venv/bin/python", ".build/venv/bin/pytest",
        "Tests/lint-python", "Tests/documentation", "Tests/build-released", "codegen/generate",
        "Tests/models/run", ".build/release/martletPackageTests.xctest")]
    if not arguments:
        recorders.append(checkout / "Tests/install")
    for path in recorders:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(RECORDER)
        path.chmod(0o755)
    (home / "calls").write_text("")
    done = run(checkout / "Tests/run", *arguments, env={
        "HOME": str(home), "PATH": f"{home}/bin:{os.environ['PATH']}", "FAILING": "none",
        **variables})
    return done, (home / "calls").read_text().splitlines()


@pytest.mark.parametrize("arguments",
                         [["--fast"], ["quick"], [""], ["--quick", "--thread-sanitizer"]])
def test_invalid_arguments_run_nothing(checkout, arguments):
    done, calls = run_tests(checkout, *arguments)
    assert (done.returncode, calls) == (2, []) and "usage: Tests/run" in done.stderr


def test_the_quick_form_builds_for_debugging_and_installs_nothing(checkout):
    done, calls = run_tests(checkout, "--quick", MARTLET_LONG="1")
    assert done.returncode == 0, done.stderr
    assert [call.split()[0] for call in calls] == ["pkg-config", *["swift"] * 4, "martlet-sim"]
    assert not any("release" in call.split() for call in calls)
    assert all("--skip ^PodTests" in call for call in calls[2:4]) and "not run:" in done.stdout


@pytest.mark.parametrize("option", ["--quick", "--thread-sanitizer"])
def test_missing_libraries_are_reported_with_the_command_that_installs_them(checkout, option):
    done, calls = run_tests(checkout, option, FAILING="pkg-config*")
    assert done.returncode == 1 and len(calls) == 1
    assert "apt-get install libprotobuf-c-dev" in done.stderr


@pytest.mark.parametrize(("option", "failing"), [
    ("--quick", "swift?build*"), ("--quick", "swift?test*"), ("--quick", "martlet-sim*"),
    ("--thread-sanitizer", "swift?test*"),
])
def test_a_failing_step_fails_the_run(checkout, option, failing):
    assert run_tests(checkout, option, FAILING=failing)[0].returncode == 1


@pytest.mark.parametrize("failing", ["martletPackageTests*", "swift?test*--no-parallel*",
                                     "swift?build*", "lint-python*", "build-released*"])
def test_either_of_two_concurrent_steps_fails_the_run(checkout, failing):
    assert run_tests(checkout, FAILING=failing)[0].returncode == 1


def test_the_full_form_builds_once_and_says_what_it_omits(checkout):
    done, calls = run_tests(checkout)
    assert done.returncode == 0, done.stderr
    assert [c for c in calls if c.startswith("swift build")] == ["swift build -c release --build-tests"]
    assert any("-c release" in call and "--filter MartletClientTests|" in call for call in calls)
    assert "not run: the threaded tests a second time" in done.stdout


def test_the_long_form_runs_threads_and_the_simulator_in_a_debug_build(checkout):
    done, calls = run_tests(checkout, MARTLET_LONG="1")
    assert done.returncode == 0, done.stderr
    networked, threaded, servers = (call for call in calls
                                    if call.startswith("swift test --scratch-path .build/quick"))
    assert f"--skip {networked.split('--filter ')[1]}" in threaded
    assert "|Replica|" in threaded and "--filter MartletClientTests|" in servers
    assert any(call.startswith("martlet-sim") for call in calls)


@pytest.mark.parametrize(("variables", "count"), [({}, 0), ({"MARTLET_LONG": "1"}, 2)])
def test_only_the_long_form_includes_the_sanitizer(checkout, variables, count):
    done, calls = run_tests(checkout, **variables)
    assert done.returncode == 0, done.stderr
    assert sum("--scratch-path .build-tsan --sanitize=thread" in call for call in calls) == count


def test_every_slow_test_exists():
    """A test that was renamed would silently make the quick form slower."""
    for line in (ROOT / "Tests/slow-tests.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            target, *names = re.findall(r"\w+", line.split()[0])
            [folder] = ROOT.glob(f"Tests/*/{target}")
            text = "".join(file.read_text() for file in folder.rglob("*.swift"))
            assert all(re.search(rf"\b{name}\b", text) for name in names), line


CONTENDED = """
import Glibc
import Synchronization

final class Shared: @unchecked Sendable {
  let mutex = Mutex(())
  var count = 0
  let isRacing = CommandLine.arguments.count > 1

  func work() {
    for _ in 0..<2000 {
      // Yielding inside the lock sends the other thread to the contended path.
      mutex.withLock { _ in count += 1; sched_yield() }
      _ = mutex.withLockIfAvailable { _ in count += 1 }
    }
    if isRacing { count += 1; usleep(100_000); count += 1 }
  }
}

let shared = Shared()
var thread = pthread_t()
pthread_create(&thread, nil, { _ in shared.work(); return nil }, nil)
shared.work()
pthread_join(thread, nil)
"""


def test_the_sanitizer_accepts_a_contended_mutex_and_finds_a_race(checkout):
    """With the linker flags that Tests/run passes."""
    build = run_tests(checkout, "--thread-sanitizer")[1][2].split()
    linker = [word for pair in pairwise(build) if pair[0] == "-Xlinker" for word in pair]
    (checkout / "main.swift").write_text(CONTENDED)
    wrappers = ["clang", "-c", "-fPIC", "Tests/tsan-mutex.c", "-o", ".build-tsan/tsan-mutex.o"]
    for command in (wrappers, ["swiftc", "-sanitize=thread", "main.swift", *linker]):
        done = run(*command, cwd=checkout)
        assert done.returncode == 0, done.stderr
    env = {"TSAN_OPTIONS": f"suppressions='{ROOT}/Tests/tsan-suppressions.txt'"}
    locked, racing = (run(checkout / "main", *words, env=env) for words in ([], ["race"]))
    assert locked.returncode == 0, locked.stderr
    assert racing.returncode != 0 and "WARNING: ThreadSanitizer" in racing.stderr
