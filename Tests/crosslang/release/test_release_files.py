"""What `Sources/Packaging/release` writes, and the workflows."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest
from harness import ROOT
from support import artifacts, chart
from support.artifacts import RELEASE, build_release, only, output

pytestmark = [pytest.mark.packaging, pytest.mark.exhaustive]

release, unpacked = artifacts.release, artifacts.unpacked
# Writes the chart, and images without programs for the architecture that the working directory is named after.
EMPTY_IMAGES = """
import pathlib, helm_chart, images, oci
pathlib.Path(helm_chart.chart_file_name()).write_bytes(helm_chart.chart_archive("localhost"))
name = pathlib.Path.cwd().name
for image in images.images():
    pathlib.Path(f"{image.file_stem}-{name}.tar").write_bytes(
        oci.image_archive(image.local_name, name, image.settings, oci.Layer.of({name: b""}, 1)))
"""


def assert_checksums(folder):
    checked = re.findall(r"(.*): OK", output("sha256sum", "--check", "SHA256SUMS", cwd=folder))
    assert {*checked, "SHA256SUMS"} == {file.name for file in folder.iterdir()}


def refusal(*arguments) -> str:
    done = subprocess.run([RELEASE, *arguments], capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 1 and done.stderr.startswith("release: "), done
    return done.stderr


@pytest.fixture
def parts(tmp_path):
    folders = [tmp_path / "amd64", tmp_path / "arm64"]
    for folder in folders:
        folder.mkdir()
        output(sys.executable, "-c", EMPTY_IMAGES, cwd=folder, env={**os.environ, "PYTHONPATH": str(RELEASE.parent)})
        (folder / "SHA256SUMS").write_text(output("sha256sum", *sorted(os.listdir(folder)), cwd=folder))
    return folders


def test_every_file_has_a_checksum(release):
    assert_checksums(release)


def test_every_component_has_its_licence(release, unpacked):
    components = json.loads(only(release, "*.cdx.json").read_text())["components"]
    licences = {each["name"]: each["licenses"][0]["expression"] for each in components if each["type"] == "library"}
    texts = unpacked / "share/doc/martlet/licences"
    assert licences.keys() - {"ca-certificates", "tzdata"} == {file.parent.name for file in texts.glob("*/*")}
    copyleft = {name for name, licence in licences.items() if "LGPL" in licence}
    assert copyleft == set(re.findall(r"\S+-dev", (texts / "LGPL-NOTICE").read_text()))
    assert (texts / "libc6-dev/LGPL-2.1").is_file()


@pytest.mark.may_skip("another build")
@pytest.mark.timeout(1800)
def test_a_second_run_gives_the_same_files(release, tmp_path):
    if any(release.glob("*-sources-*")):
        pytest.skip("the release is no draft, but that of another build")
    build_release(tmp_path, "--draft", umask=0o077, cwd="/", env={**os.environ, "TZ": "Asia/Tokyo", "COLUMNS": "50"})
    assert (tmp_path / "SHA256SUMS").read_text() == (release / "SHA256SUMS").read_text()
    shutil.rmtree(tmp_path)


@pytest.mark.long
def test_a_complete_release_has_the_sources(tmp_path):
    build_release(tmp_path)
    names = output("tar", "-tf", only(tmp_path, "*-sources-*"))
    for pattern in (r"glibc_.*\.orig\.tar", r"glibc_.*\.debian\.tar", r"libxcrypt_.*\.orig\.tar",
                    "martlet/Package.resolved", "Packaging/static_programs.py", "swift-nio/Package.swift"):
        assert re.search(pattern, names), pattern


def test_architectures_are_merged(parts, unpacked, tmp_path):
    etcd, martlet = re.findall(r"\d+\.\d+\.\d+", output(unpacked / "bin/martlet", "--version"))
    merged = tmp_path / "merged"
    output(RELEASE, f"--tag=v{martlet}", "--merge", *parts, "--output", merged)
    assert_checksums(merged)
    files = dict(reversed(line.split()) for line in (merged / "image-tags.txt").read_text().splitlines())
    assert {f"martlet:{martlet}", f"martlet/etcd:v{etcd}", f"martlet/etcd:{etcd}-0"} <= files.keys()
    for file in set(files.values()):
        source = f"oci-archive:{merged / file}"
        output("skopeo", "copy", "--all", "--preserve-digests", source, f"dir:{tmp_path / file}")
        for part in parts:
            assert json.loads(output("skopeo", f"--override-arch={part.name}", "inspect", source))["Architecture"] == part.name


def test_the_packaged_chart_equals_its_sources(release):
    values = {"metrics": {part: {"enabled": True} for part in ("podMonitor", "prometheusRule", "dashboard")}}
    assert chart.render(values, chart=only(release, "martlet-*.tgz")) == chart.render(values)


def test_the_published_chart_pulls_the_published_image(parts, tmp_path):
    merged, registry = tmp_path / "merged", "registry.example:5000/owner"
    output(RELEASE, f"--registry={registry}", "--merge", *parts, "--output", merged)
    assert_checksums(merged)
    image = chart.member_container(chart.render({}, chart=only(merged, "martlet-*.tgz")))["image"]
    assert image in [f"{registry}/{name}" for name in (merged / "image-tags.txt").read_text().split()]


def test_mistakes_write_nothing(parts, tmp_path):
    target = f"--output={tmp_path / 'merged'}"
    assert "does not match version" in refusal(target, "--tag=v99.0.0", "--merge", *parts)
    assert "is not HOST" in refusal(target, "--registry=https://registry.example", "--merge", *parts)
    assert "not an empty directory" in refusal(f"--output={tmp_path}", "--merge", *parts)
    assert "not a build directory" in refusal(target, "--binaries", tmp_path)
    assert "several directories" in refusal(target, "--merge", parts[0], parts[0])
    only(parts[1], "*-etcd-*").write_bytes(b"")
    assert "does not match the files" in refusal(target, "--merge", *parts)
    assert not os.listdir(tmp_path / "merged")


@pytest.mark.slow
def test_the_workflows_pass_actionlint():
    actionlint = shutil.which("actionlint", path=f"{ROOT}/.build/actionlint/bin:{os.environ['PATH']}")
    if not actionlint:
        pytest.skip("actionlint is not installed")
    output(actionlint, *(ROOT / ".github/workflows").iterdir(), cwd=ROOT)
