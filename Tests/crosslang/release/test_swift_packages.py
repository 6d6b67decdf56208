"""A release uses the recorded versions of its Swift packages."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

import pytest
from harness import ROOT
from support.artifacts import RELEASE, output

pytestmark = [pytest.mark.packaging, pytest.mark.exhaustive]

RECORD = "Sources/Packaging/swift-packages.json"
MANIFEST = "// swift-tools-version: 6.2\nimport PackageDescription\nlet package = Package({})\n"
# The release's own build, up to the compiler.
BUILD = """
import runpy, programs
programs.build = lambda *options, root: root
with runpy.run_path("release")["reproducible_build"]() as root:
    print((root / ".build/checkouts/library/version").read_text())
"""


def git(folder: pathlib.Path, *arguments: str) -> None:
    output("git", "-C", folder, "-c", "user.name=test", "-c", "user.email=test@example.org", *arguments,
           env={**os.environ, "GIT_CONFIG_GLOBAL": os.devnull})


def attempt(*command) -> subprocess.CompletedProcess:
    return subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)


@pytest.fixture
def library(tmp_path) -> str:
    folder = tmp_path / "library"
    git(tmp_path, "init", "library")
    (folder / "Package.swift").write_text(MANIFEST.format('name: "library"'))
    for tag in ("0.9.0", "v1.0.0", "1.1.0"):
        (folder / "version").write_text(tag)
        git(folder, "add", ".")
        git(folder, "commit", "-m", tag)
        git(folder, "tag", "-m", tag, tag)
    return str(folder)


@pytest.fixture
def project(tmp_path, library) -> pathlib.Path:
    folder = tmp_path / "project"
    shutil.copytree(RELEASE.parent, folder / "Sources/Packaging")
    (folder / "Package.swift").write_text(
        MANIFEST.format(f'name: "project", dependencies: [.package(url: "{library}", from: "1.0.0")]'))
    git(folder, "init")
    git(folder, "add", "Package.swift")
    return folder


def test_a_release_ignores_newer_versions(project, library) -> None:
    output("swift", "package", "resolve", cwd=project)
    output(project / "Sources/Packaging/pin-packages", "--record")
    assert json.loads((project / RECORD).read_text()) == {library: "1.1.0"}
    (project / RECORD).write_text(json.dumps({library: "1.0.0"}))
    assert output(sys.executable, "-c", BUILD, cwd=project / "Sources/Packaging") == "v1.0.0\n"


@pytest.mark.parametrize(("version", "message"), [(None, "--record"), ("0.9.0", "--record"), ("1.2.0", "no version")])
def test_an_unusable_record_is_refused(project, library, version: str | None, message: str) -> None:
    (project / RECORD).write_text(json.dumps({library: version} if version else {}))
    done = attempt(project / "Sources/Packaging/pin-packages")
    assert done.returncode == 1 and message in done.stderr, done


def test_the_record_satisfies_the_manifest(tmp_path) -> None:
    shutil.copytree(RELEASE.parent, tmp_path / "Sources/Packaging")
    shutil.copy(ROOT / "Package.swift", tmp_path)
    output(tmp_path / "Sources/Packaging/pin-packages")


@pytest.mark.parametrize(("amd64", "arm64", "message"), [
    ({}, {}, None),
    ({}, {"swift-nio": "2.0.0"}, "differ in swift-nio"),
    ({}, {"swift": "6.3.2"}, "differ in swift:"),
    ({"swift-other": "1.0.0"}, {}, "differ in swift-other"),
    ({"swift-nio": "2.0.0"}, {"swift-nio": "2.0.0"}, "swift-packages.json"),
])
def test_only_equal_versions_are_merged(tmp_path, amd64: dict, arm64: dict, message: str | None) -> None:
    martlet = re.search(r'let martlet = "(.+)"', (ROOT / "Sources/Support/Base/Release.swift").read_text())[1]
    nio = json.loads((ROOT / RECORD).read_text())["https://github.com/apple/swift-nio"]
    parts = {tmp_path / "amd64": amd64, tmp_path / "arm64": arm64}
    for part, changes in parts.items():
        part.mkdir()
        bill = part / f"martlet-{martlet}-{part.name}.cdx.json"
        bill.write_text(json.dumps({"components": [
            {"name": name, "version": version,
             "purl": f"pkg:{'generic' if name == 'swift' else 'swift/github.com/apple'}/{name}@{version}"}
            for name, version in {"swift": "6.3.1", "swift-nio": nio, **changes}.items()]}))
        (part / "SHA256SUMS").write_text(output("sha256sum", bill.name, cwd=part))
    done = attempt(RELEASE, "--merge", *parts, "--output", tmp_path / "merged")
    if message:
        assert done.returncode == 1 and message in done.stderr, done
        assert not os.listdir(tmp_path / "merged")
    else:
        assert done.returncode == 0, done
