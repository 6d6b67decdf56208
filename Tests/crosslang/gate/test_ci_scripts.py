"""The scripts that Tests/run calls, on small checkouts of their own."""

import os
import pathlib
import re
import shutil
import subprocess
import sys

import pytest
from harness import ROOT
from runner.swift_builds import sanitizer_options

pytestmark = pytest.mark.slow


def run(*command, **options) -> subprocess.CompletedProcess:
    return subprocess.run(command, capture_output=True, text=True, timeout=300, check=False,
                          **options)


@pytest.fixture
def checkout(tmp_path) -> pathlib.Path:
    (tmp_path / "checkout/Tests").mkdir(parents=True)
    for name in ("build-released", "reuse-boringssl", "lint-python", "unlinted-python.txt"):
        shutil.copy(ROOT / "Tests" / name, tmp_path / "checkout/Tests")
    return tmp_path / "checkout"


def test_without_history_the_build_of_a_release_fails(checkout):
    done = run(checkout / "Tests/build-released", env={**os.environ, "XDG_CACHE_HOME": str(checkout)})
    assert (done.returncode, done.stdout) == (1, "")
    assert "no git history" in done.stderr


def test_missing_libraries_are_reported_with_the_command_that_installs_them(tmp_path):
    done = run(ROOT / "Tests/install", "--check",
               env={"PATH": os.environ["PATH"], "PKG_CONFIG_LIBDIR": str(tmp_path)})
    assert done.returncode == 1 and "apt-get install libprotobuf-c-dev" in done.stderr


def test_the_compiler_names_the_package_of_a_missing_header():
    folder = ROOT / "Sources/Support/C"
    for file in [*folder.glob("*/shim.h"), folder / "CProto/include/Generated/kv.pb-c.h"]:
        done = run("clang", "-E", "-nostdlibinc", "-I", folder / "CProto/required", file)
        package = re.search(r"error: .*Tests/install, or: sudo apt-get install ([\w-]+)", done.stderr)
        assert package and package[1] in (ROOT / "Tests/install").read_text(), done.stderr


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


@pytest.mark.tools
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

EARLY_RESUMPTION = """
import Foundation
import Synchronization
final class Counter: @unchecked Sendable { var value = 0 }
await Task.detached {
  let counter = Counter()
  for _ in 0..<200 {
    await withUnsafeContinuation { (continuation: UnsafeContinuation<Void, Never>) in
      Thread.detachNewThread {
        counter.value += 1
        continuation.resume()
        if CommandLine.argc > 1 { counter.value += 1 }
      }
      usleep(1000)
    }
    counter.value += 1
  }
}.value
"""


@pytest.mark.parametrize("source", [CONTENDED, EARLY_RESUMPTION], ids=["mutex", "continuation"])
def test_the_sanitizer_reports_only_real_races(checkout, source):
    """With the linker flags that Tests/run passes."""
    linker = sanitizer_options(checkout / "wrappers.o")
    (checkout / "main.swift").write_text(source)
    wrappers = ["clang", "-c", "-fPIC", ROOT / "Tests/tsan-annotations.c", "-o", "wrappers.o"]
    for command in (wrappers, ["swiftc", "-sanitize=thread", "main.swift", *linker]):
        done = run(*command, cwd=checkout)
        assert done.returncode == 0, done.stderr
    ordered, racing = (run(checkout / "main", *words) for words in ([], ["race"]))
    assert ordered.returncode == 0, ordered.stderr
    assert racing.returncode != 0 and "WARNING: ThreadSanitizer" in racing.stderr
