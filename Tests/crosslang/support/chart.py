"""Renders the Helm chart. Without Helm, the calling test is skipped."""

import json
import os
import pathlib
import shutil
import subprocess

import pytest
import yaml
from harness import ROOT

CHART = ROOT / "Sources/Packaging/chart"
HELM = os.environ.get("MARTLET_HELM") or shutil.which("helm", path=f"{ROOT}/.build/helm/bin:{os.environ['PATH']}")


class HelmError(Exception):
    """Helm failed; the message is its output."""


def helm(*arguments, values: dict | None = None) -> str:
    """For commands that need no cluster. It never reads the user's kubeconfig."""
    if not HELM:
        pytest.skip("Helm is not installed")
    done = subprocess.run([HELM, *arguments, *(["--values=-"] if values else [])], input=json.dumps(values),
                          env={**os.environ, "KUBECONFIG": os.devnull},
                          capture_output=True, text=True, timeout=120, check=False)
    if done.returncode != 0:
        raise HelmError(done.stdout + done.stderr)
    return done.stdout


def render(values: dict, release="demo", namespace="default", chart: pathlib.Path = CHART) -> list[dict]:
    """All objects, including the Pod of `helm test`."""
    text = helm("template", release, chart, f"--namespace={namespace}", values=values)
    return [each for each in yaml.safe_load_all(text) if each]


def find(objects: list[dict], kind: str, name: str | None = None) -> dict:
    found, = (each for each in objects if each["kind"] == kind and name in (None, each["metadata"]["name"]))
    return found


def member_pod(objects: list[dict]) -> dict:
    return find(objects, "StatefulSet")["spec"]["template"]["spec"]


def member_container(objects: list[dict]) -> dict:
    return member_pod(objects)["containers"][0]
