"""Programs of somebody else's that depend on this package, in folders of their own.

The long form builds them from nothing, which takes many minutes; otherwise only their packages are resolved."""

import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest

from guide_blocks import blocks
from harness import ROOT, Member, etcdctl
from test_swift_programs import CHECKS, Program, running

BUILD_SECONDS = 3600
VERSION = "0.8.0"
long = pytest.mark.skipif("MARTLET_LONG" not in os.environ, reason="takes many minutes")

MANIFEST = """\
// swift-tools-version: 6.2
import PackageDescription

let names: [String] = {names}
let package = Package(
  name: "program",
  dependencies: [{dependency}],
  targets: names.map {{ .target(name: $0) }} + [
    .executableTarget(
      name: "program",
      dependencies: names.map {{ .target(name: $0) }} + [
        .product(name: "MartletClient", package: "martlet")
      ]
    )
  ]
)
"""

PROGRAM = """\
import MartletClient

let client = try Client(endpoints: ["127.0.0.1:1"])
await client.close()
print("closed")
"""

BY_PATH = f'.package(name: "martlet", path: "{ROOT}")'


def swift(folder: pathlib.Path, *arguments: str) -> str:
    """What the command prints; the compiler may not warn of anything."""
    layout = ["--build-system", "native"] if arguments[0] == "build" else []
    done = subprocess.run(["swift", *arguments, *layout], cwd=folder, text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=BUILD_SECONDS)
    assert done.returncode == 0, done.stdout
    warnings = [line for line in done.stdout.splitlines() if re.search(r":\d+:\d+: warning:", line)]
    assert not warnings, "\n".join(warnings)
    return done.stdout


def write_program(folder: pathlib.Path, dependency: str, program: str = PROGRAM,
                  names: list[str] = []) -> None:
    for name in names:
        (folder / "Sources" / name).mkdir(parents=True)
        (folder / "Sources" / name / "Empty.swift").write_text("public let number = 1\n")
    (folder / "Sources/program").mkdir(parents=True)
    (folder / "Sources/program/main.swift").write_text(
        "".join(f"import {name}\n" for name in names) + program)
    quoted = ", ".join(f'"{name}"' for name in names)
    (folder / "Package.swift").write_text(MANIFEST.format(names=f"[{quoted}]", dependency=dependency))


@pytest.fixture
def folder(tmp_path):
    """For packages and builds, which are large: nothing of it stays."""
    yield tmp_path
    shutil.rmtree(tmp_path, ignore_errors=True)


@pytest.fixture(scope="module")
def by_version(tmp_path_factory) -> str:
    """Depends on a repository that has the files of this one, and a version."""
    repository = tmp_path_factory.mktemp("release") / "martlet"
    shutil.copytree(ROOT, repository, symlinks=True, ignore=shutil.ignore_patterns(".git", ".build*", "*.etcd", "dist", "__pycache__"))
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@localhost"]
    for command in (["init", "-q", "-b", "main"], ["add", "-A"], ["commit", "-q", "-m", "Release"], ["tag", VERSION]):
        subprocess.run([*git, *command], cwd=repository, check=True)
    return f'.package(url: "file://{repository}", from: "{VERSION}")'


def packages(folder: pathlib.Path) -> set[str]:
    swift(folder, "package", "resolve")
    return {path.name for path in (folder / ".build/checkouts").iterdir()}


def test_the_dependency_of_the_guide_needs_no_tag(folder, by_version):
    """A clone has the branch main, and no tags."""
    [line] = [block.text for block in blocks(ROOT / "Sources/Guides/swift-client.md") if "ADDRESS" in block.text]
    clone = folder / "martlet"
    subprocess.run(["git", "clone", "-q", "--no-tags", by_version.split('"')[1], clone], check=True)
    dependency = re.search(r"\[(.*)\]", line)[1].replace("ADDRESS", f"file://{clone}")
    write_program(folder / "client", dependency)
    assert "martlet" in packages(folder / "client")


def test_targets_may_have_the_names_of_our_folders(folder):
    """All modules of a program need names of their own, and many packages have a Log or a Storage. The whole
    graph of packages is checked before anything is compiled."""
    names = sorted(layer.name for layer in [*ROOT.glob("Sources/*/*"), *ROOT.glob("Sources/Support/C/*")]
                   if layer.is_dir() and not layer.name.lower().startswith("martlet"))
    assert "Storage" in names and "CProto" in names
    write_program(folder, BY_PATH, names=names)
    swift(folder, "build", "--target", "Storage")


def test_the_client_needs_few_packages(folder, by_version):
    """So does a member in a program; what only our programs need is fetched for those who ask for it."""
    write_program(folder / "client", by_version.replace(")", ", traits: [])"))
    client = packages(folder / "client")
    assert client == {
        "martlet", "swift-atomics", "swift-collections", "swift-distributed-tracing", "swift-log",
        "swift-metrics", "swift-nio", "swift-nio-ssl", "swift-system"}
    write_program(folder / "server", by_version.replace(")", ', traits: ["Server"])'))
    assert packages(folder / "server") - client == {"swift-argument-parser", "hdrhistogram-swift", "swift-numerics"}


@long
@pytest.mark.parametrize("way", ["version", "branch", "path"])
def test_the_examples_are_packages(way, folder, by_version):
    """Somebody copies the examples, and says where the client is."""
    shutil.copytree(ROOT / "Sources/Client/Examples", folder / "examples", ignore=shutil.ignore_patterns(".build*"))
    manifest = folder / "examples/Package.swift"
    ours = '.package(name: "martlet", path: "../../..")'
    text = manifest.read_text()
    assert ours in text
    by_branch = by_version.replace(f'from: "{VERSION}"', 'branch: "main"')
    manifest.write_text(text.replace(ours, {"version": by_version, "branch": by_branch, "path": BY_PATH}[way]))
    commands = swift(folder / "examples", "build", "-c", "release", "--verbose")
    assert re.search(r"-module-name MartletClient .*-enforce-exclusivity=unchecked", commands)
    for check in CHECKS:
        with Member("martlet") as member:
            check(folder / "examples/.build/release", member)


@long
def test_a_client_is_a_service(folder, by_version):
    """The guide's program with swift-service-lifecycle ends in peace when it is told to."""
    [block] = [block for block in blocks(ROOT / "Sources/Guides/swift-client.md") if "ServiceGroup(" in block.text]
    with Member("martlet") as member:
        write_program(folder, by_version.replace(")", ', traits: ["ServiceLifecycleSupport"])'),
                      block.text.replace("127.0.0.1:2379", member.endpoint))
        manifest = folder / "Package.swift"
        lifecycle = '.package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0")'
        manifest.write_text(
            manifest.read_text().replace("dependencies: [.package", f"dependencies: [{lifecycle}, .package")
            .replace('package: "martlet")', 'package: "martlet"),\n'
                     '        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle")'))
        swift(folder, "build")
        program = Program(folder / ".build/debug/program")
        with running(program):
            etcdctl(member, "put", "jobs/1", "x")
            program.wait_for('put "1" = x')
            program.process.send_signal(signal.SIGTERM)
            assert program.process.wait(60) == 0

