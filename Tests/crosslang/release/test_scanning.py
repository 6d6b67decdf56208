"""Trivy identifies the components of a release by the names that advisories use. It runs offline."""

import json
import os

import pytest
from harness import ROOT
from support import artifacts
from support.artifacts import only, output

pytestmark = [pytest.mark.packaging, pytest.mark.exhaustive]

release = artifacts.release


@pytest.mark.parametrize(("command", "pattern"), [
    (["sbom"], "*.cdx.json"), (["image", "--input"], "*[0-9]-image-*.tar")], ids=["list", "image"])
def test_trivy_finds_the_system_and_the_libraries(release, tmp_path, command: list[str], pattern: str) -> None:
    # The licence scanner identifies the same packages, and needs no database.
    report = json.loads(output(
        "trivy", *command, only(release, pattern), "--scanners=license", "--format=json", "--list-all-pkgs",
        f"--cache-dir={tmp_path}", "--offline-scan", "--skip-db-update", "--skip-version-check", "--disable-telemetry",
        env={**os.environ, "PATH": f"{ROOT}/.build/trivy/bin:{os.environ['PATH']}"}))
    assert report["Metadata"]["OS"]["Family"] == "debian"
    packages = {(result["Type"], each["Name"]): each
                for result in report["Results"] for each in result.get("Packages", [])}
    for name in ("libc6-dev", "libssl-dev", "libprotobuf-c-dev", "zlib1g-dev", "ca-certificates"):
        assert source(packages["debian", name]) == output("dpkg-query", "-Wf", "${source:Package} ${source:Version}", name)
    for name in ("swift-nio", "swift-nio-ssl"):
        assert ("swift", f"github.com/apple/{name}") in packages


def source(package: dict) -> str:
    epoch = f"{package['SrcEpoch']}:" if "SrcEpoch" in package else ""
    revision = f"-{package['SrcRelease']}" if "SrcRelease" in package else ""
    return f"{package['SrcName']} {epoch}{package['SrcVersion']}{revision}"
