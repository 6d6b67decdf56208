"""Rules for the workflows that actionlint does not know."""

import fnmatch
import re

import pytest
import yaml
from harness import ROOT


def jobs(workflow: str) -> dict:
    return yaml.safe_load((ROOT / f".github/workflows/{workflow}.yml").read_text())["jobs"]


def using(action: str, steps: list[dict]) -> list[dict]:
    return [step for step in steps if action in step.get("uses", "")]


@pytest.mark.parametrize("workflow", ["ci", "all", "release"])
def test_containers_get_micromamba_and_upload_their_logs(workflow: str) -> None:
    containers = [job["steps"] for job in jobs(workflow).values() if "container" in job]
    assert containers
    for steps in containers:
        tests = [index for index, step in enumerate(steps) if re.search(r"Tests/|\.ci/", step.get("run", ""))]
        needs_no_tools = steps[tests[-1]]["run"] in ("Tests/run", "Tests/run --quick")
        assert needs_no_tools or using("setup-micromamba", steps[:tests[0]])
        assert any("failure()" in step.get("if", "") for step in using("upload-artifact", steps[tests[-1]:]))


def test_publishing_requires_all_tests() -> None:
    release = jobs("release")
    assert set(release.pop("publish")["needs"]) == release.keys()
    assert using("all.yml", list(release.values()))


def test_logs_of_an_earlier_attempt_are_not_merged() -> None:
    release = jobs("release")
    download, = using("download-artifact", release["publish"]["steps"])
    for step in using("upload-artifact", release["build"]["steps"] + jobs("all")["test"]["steps"]):
        assert fnmatch.fnmatch(step["with"]["name"], download["with"]["pattern"]) == (step["with"]["path"] == "dist")


def test_a_private_repository_is_not_attested() -> None:
    conditions = {step.get("if") for step in using("attest", jobs("release")["publish"]["steps"])}
    assert conditions == {"${{ !github.event.repository.private }}"}
