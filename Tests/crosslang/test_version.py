"""Martlet's version stands in Sources/Support/Base/Release.swift. All that people see of a release has the same."""

import re
import shutil
import subprocess

import pytest

from harness import ROOT
from support.git import git
from test_guides import binaries

RELEASE_FILE = "Sources/Support/Base/Release.swift"
VERSION = re.search(r'static let martlet = "(\d+\.\d+\.\d+)"', (ROOT / "Sources/Support/Base/Release.swift").read_text())[1]


@pytest.mark.parametrize("program, arguments", [
    ("martlet", "--version"), ("martlet", "version"), ("martletctl", "--version"), ("martletctl", "version"),
    ("martletutl", "version")])
def test_programs(program, arguments):
    """The first line is that of etcd's program, which scripts read."""
    done = subprocess.run([binaries() / program, arguments], capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    word = "Version" if program == "martlet" else "version"
    assert re.match(rf"{program.replace('martlet', 'etcd')} {word}: 3\.\d+\.\d+\n", done.stdout, re.I), done.stdout
    assert f"\n{program} {word}: {VERSION}\n" in done.stdout
    assert re.search(rf"^API {word}: 3\.\d+$", done.stdout, re.M)


def test_pages():
    found = []
    for page in [ROOT / "README.md", *(ROOT / "Sources").rglob("*.md")]:
        found += re.findall(r'from: "([\d.]+)"|martlet[_:-](\d[\d.]*\d)', page.read_text())
    versions = {first or second for first, second in found}
    assert versions == {VERSION}, versions


def test_chart():
    chart = (ROOT / "Sources/Packaging/chart/Chart.yaml").read_text()
    assert f"\nversion: {VERSION}\nappVersion: {VERSION}\n" in chart


def tagged_versions(repository) -> dict[str, str]:
    """For each tag that names a version, the version in its sources."""
    tags = re.findall(r"^v?\d+\.\d+\.\d+$", git(repository, "tag"), re.M)
    return {tag: re.search(r'static let martlet = "(.*)"', git(repository, "show", f"{tag}:{RELEASE_FILE}"))[1]
            for tag in tags}


def check_tags(versions: dict[str, str]) -> None:
    assert all(tag.removeprefix("v") == version for tag, version in versions.items()), versions


def test_tag():
    """A commit that is tagged with a version is that version."""
    if not (ROOT / ".git").exists():
        pytest.skip("the checkout has no git history")
    versions = tagged_versions(ROOT)
    if not versions:
        pytest.skip("the checkout has no tag of a release")
    check_tags(versions)


def test_a_wrong_tag_is_found(tmp_path):
    (tmp_path / RELEASE_FILE).parent.mkdir(parents=True)
    shutil.copy(ROOT / RELEASE_FILE, tmp_path / RELEASE_FILE)
    for words in (["init"], ["add", "."], ["commit", "-m", "Release"], ["tag", VERSION], ["tag", "nightly"]):
        git(tmp_path, *words)
    assert tagged_versions(tmp_path) == {VERSION: VERSION}
    check_tags(tagged_versions(tmp_path))
    git(tmp_path, "tag", "v99.0.0")
    with pytest.raises(AssertionError):
        check_tags(tagged_versions(tmp_path))
