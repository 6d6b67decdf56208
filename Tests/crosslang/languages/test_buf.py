"""The proto files follow the rules in proto/buf.yaml, and are compatible with those of the last release."""

import json
import pathlib
import re
import shutil
import subprocess

import pytest
import yaml
from runner.releases import COMMIT
from runner.steps import ROOT
from support.git import git

pytestmark = pytest.mark.tools

BUF = ROOT / ".build/buf/bin/buf"
PROTO = ROOT / "proto"


def violations(*arguments: str | pathlib.Path) -> list[dict]:
    done = subprocess.run([BUF, *arguments, "--error-format=json"], capture_output=True, text=True, check=False)
    assert done.returncode == (100 if done.stdout else 0), done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def image(source: pathlib.Path, folder: pathlib.Path) -> pathlib.Path:
    """All modules in one file. Given a directory, buf compares each module alone, and reports the others as deleted."""
    assert violations("build", source, "-o", folder / "image.binpb") == []
    return folder / "image.binpb"


def breaking_changes(current: pathlib.Path, released: pathlib.Path) -> list[dict]:
    config = yaml.safe_load((PROTO / "buf.yaml").read_text())
    rules = {name: config[name] for name in ("version", "breaking")}
    return violations("breaking", current, "--against", released, "--config", json.dumps(rules))


def edited_copy(folder: pathlib.Path, name: str, pattern: str, replacement: str) -> pathlib.Path:
    copy = shutil.copytree(PROTO, folder / "proto")
    file = copy / f"martlet/{name}.proto"
    text, count = re.subn(pattern, replacement, file.read_text(), count=1)
    assert count == 1
    file.write_text(text)
    return copy


@pytest.fixture(scope="module")
def released(tmp_path_factory) -> pathlib.Path:
    folder = tmp_path_factory.mktemp("released")
    git(ROOT, "archive", f"--output={folder}/proto.tar", f"{COMMIT}:proto")
    return image(folder / "proto.tar", folder)


def test_lint():
    assert violations("lint", PROTO) == []


@pytest.mark.parametrize("name", ["etcd/kv", "api/history"])
def test_lint_reports_a_public_field_without_a_comment(tmp_path, name):
    copy = edited_copy(tmp_path, name, r"(\nmessage \w+ \{)", r"\1\n  bool added = 999;")
    assert [found["type"] for found in violations("lint", copy)] == ["COMMENT_FIELD"]


def test_no_change_breaks_the_last_release(released, tmp_path):
    assert breaking_changes(image(PROTO, tmp_path), released) == []


@pytest.mark.parametrize("name", ["etcd/rpc", "api/history", "internal/peer"])
@pytest.mark.parametrize(("pattern", "replacement", "rule"), [
    pytest.param(r"(int64 \w+) = 1;", r"\1 = 999;", "FIELD_NO_DELETE_UNLESS_NUMBER_RESERVED", id="field number"),
    pytest.param(r"\n  rpc .*", "", "RPC_NO_DELETE", id="removed call"),
])
def test_a_breaking_change_is_reported(released, tmp_path, name, pattern, replacement, rule):
    current = image(edited_copy(tmp_path, name, pattern, replacement), tmp_path)
    assert rule in [found["type"] for found in breaking_changes(current, released)]
