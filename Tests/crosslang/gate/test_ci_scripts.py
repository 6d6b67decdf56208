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
    done = run(checkout / "Tests/build-released", "HEAD", env={**os.environ, "XDG_CACHE_HOME": str(checkout)})
    assert (done.returncode, done.stdout) == (1, "")
    assert "no git history" in done.stderr


def library_table() -> list[list[str]]:
    """The name, the versions and the two packages of each library."""
    text = (ROOT / "Sources/Guides/install.md").read_text()
    return re.findall(r"^\| ([\w-]+) \| (.+) \| `(.+)` \| `(.+)` \|$", text, re.MULTILINE)


def system_with(folder: pathlib.Path, **scripts: str | None) -> dict[str, str]:
    """The environment of a machine without apt, with these programs and those that Tests/install needs. None omits one."""
    folder.mkdir()
    for name in ("bash", "sh", "cat", "dirname", "grep", "id", "ln", "mkdir", "realpath", "rm", "sed", "sort", "uname", "clang",
                 "env", "mktemp", "swift"):
        if name not in scripts:
            (folder / name).symlink_to(shutil.which(name))
    for name, body in {"sudo": 'exec "$@"', **scripts}.items():
        if body is not None:
            (folder / name).write_text(f"#!/bin/sh\n{body}\n")
            (folder / name).chmod(0o755)
    return {"PATH": str(folder)}


def test_missing_libraries_are_named(tmp_path):
    done = run(ROOT / "Tests/install", "--check",
               env={"PATH": os.environ["PATH"], "PKG_CONFIG_LIBDIR": str(tmp_path)})
    assert done.returncode == 1 and "libprotobuf-c" in done.stderr and "lmdb" in done.stderr


def test_dnf_installs_only_the_missing_libraries(tmp_path):
    record = tmp_path / "installed"
    environment = system_with(tmp_path / "bin", dnf=f'echo "$@" >{record}',
                              **{"pkg-config": f'[ "$2" != lmdb ] || [ -e {record} ]'})
    done = run(ROOT / "Tests/install", env=environment)
    assert done.returncode == 0, done.stderr
    assert re.findall(r"pkgconfig\(.*?\)", record.read_text()) == ["pkgconfig(lmdb)"]


def test_an_unreachable_source_of_apt_does_not_stop_the_installation(tmp_path):
    record = tmp_path / "installed"
    environment = system_with(tmp_path / "bin", **{"apt-get": f'[ "$1" = install ] || exit 100; echo "$@" >{record}',
                                                   "pkg-config": f'[ "$2" != lmdb ] || [ -e {record} ]'})
    done = run(ROOT / "Tests/install", env=environment)
    assert done.returncode == 0 and "liblmdb-dev" in record.read_text(), done.stderr


@pytest.mark.parametrize(("programs", "advice"), [
    ({}, "install pkg-config"),
    ({"pkg-config": "", "swift": None}, "install Swift"),
    ({"apt-get": "", "id": "echo 1000", "sudo": None}, "as root"),
    ({"dnf": "", "id": "echo 1000", "sudo": None}, "as root"),
])
def test_a_missing_program_gets_one_line_of_advice(tmp_path, programs, advice):
    done = run(ROOT / "Tests/install", env=system_with(tmp_path / "bin", **programs))
    assert done.returncode == 1 and advice in done.stderr and done.stderr.count("\n") == 1, done.stderr


@pytest.mark.root
@pytest.mark.parametrize("apt", [{}, {"apt-get": "", "apt-cache": "echo Depends: python3.9-minimal"}], ids=["no apt", "old apt"])
def test_a_python_in_path_replaces_one_that_is_too_old(tmp_path, checkout, apt):
    shutil.copy(ROOT / "Tests/install", checkout / "Tests")
    path = system_with(tmp_path / "bin", **apt, **{"python3": "exit 1", "python3.12": ""})["PATH"]
    hide = 'for each in /usr/bin/python3 /usr/bin/python3.1?; do mount --bind /bin/false $each; done; PATH=$1 exec "$2" --python'
    done = run("unshare", "--mount", "sh", "-c", hide, "-", path, checkout / "Tests/install")
    assert (done.returncode, done.stdout) == (0, f"{path}/python3.12\n"), done.stderr


def test_without_apt_a_missing_client_is_named(tmp_path):
    done = run(ROOT / "Tests/install", "--clients", env=system_with(tmp_path / "bin", curl="", openssl=""))
    assert done.returncode == 1 and "need etcdctl in PATH" in done.stderr


def test_a_mac_is_pointed_to_the_containers(tmp_path):
    done = run(ROOT / "Tests/install", env=system_with(tmp_path / "bin", uname="echo Darwin"))
    assert done.returncode == 1 and ".devcontainer" in done.stderr


@pytest.mark.parametrize(("library", "header", "macro", "value"), [
    ("nghttp2", "nghttp2/nghttp2.h", "NGHTTP2_VERSION_NUM", "0x012a00"),
    ("OpenSSL", "openssl/x509v3.h", "OPENSSL_VERSION_NUMBER", "0x1010117f"),
    ("protobuf-c", "protobuf-c/protobuf-c.h", "PROTOBUF_C_VERSION_NUMBER", "1003002"),
    ("zlib", "zlib.h", "ZLIB_VERNUM", "0x1280"),
    ("LMDB", "lmdb.h", "MDB_VERSION_PATCH", "23"),
    ("LMDB", "lmdb.h", "MDB_VERSION_MAJOR", "1"),
    ("Zstandard", "zstd.h", "ZSTD_VERSION_NUMBER", "10407"),
    ("Expat", "expat.h", "XML_MINOR_VERSION", "1"),
    ("libxcrypt", "crypt.h", "XCRYPT_VERSION_MINOR", "3"),
])
def test_an_unsupported_version_is_named_as_in_the_guide(tmp_path, library, header, macro, value):
    (tmp_path / header).parent.mkdir(exist_ok=True)
    (tmp_path / header).write_text(f"#include_next <{header}>\n#undef {macro}\n#define {macro} {value}\n")
    done = run(ROOT / "Tests/install", "--check", env={**os.environ, "CPATH": str(tmp_path)})
    versions, = (row[1] for row in library_table() if row[0] == library)
    assert (done.returncode, done.stderr) == (1, f"Tests/install: Martlet needs {library} {versions}; see Sources/Guides/install.md\n")


def test_the_compiler_names_the_package_of_a_missing_header():
    folder = ROOT / "Sources/Support/C"
    packages = {apt: dnf for _, _, apt, dnf in library_table()}
    for file in [*folder.glob("*/shim.h"), folder / "CProto/include/Generated/kv.pb-c.h"]:
        done = run("clang", "-E", "-nostdlibinc", "-I", folder / "CProto/required", file)
        named = re.search(r"error: .*Tests/install, or install ([\w-]+) \(apt\) or ([\w-]+) \(dnf\)", done.stderr)
        assert named and packages[named[1]] == named[2] and named[1] in (ROOT / "Tests/install").read_text(), done.stderr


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
    let result: [Int] = await withUnsafeContinuation { continuation in
      Thread.detachNewThread {
        counter.value += 1
        continuation.resume(returning: [1])
        if CommandLine.argc > 1 { counter.value += 1 }
      }
      usleep(1000)
    }
    counter.value += result[0]
  }
}.value
"""


@pytest.mark.parametrize("source", [CONTENDED, EARLY_RESUMPTION, EARLY_RESUMPTION.replace("withUnsafe", "withChecked")],
                         ids=["mutex", "continuation", "checked-continuation"])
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
