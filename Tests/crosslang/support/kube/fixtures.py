"""Fixtures and parameters for the tests of pods."""

import os
import pathlib
import shutil
from collections.abc import Iterator

import pytest
from name_server import why_impossible

from support.kube.cluster import Kubernetes

# For tests that wait until the status offers a recovery.
SHORT_OUTAGE = ["--quorum-timeout=4s"]


def modes(usual: str) -> pytest.MarkDecorator:
    """Sets the parameter `managed`. Only the long form also runs the other mode."""
    return pytest.mark.parametrize("managed", [
        pytest.param(name == "managed", id=name, marks=() if name == usual else pytest.mark.long)
        for name in ("managed", "plain")])


def backup_volume(folder: pathlib.Path) -> dict:
    """Creates the folder, and returns the values that mount it at /backup."""
    folder.mkdir()
    os.chown(folder, 1001, 1001)
    return {"extraVolumes": [{"name": "backup", "hostPath": {"path": str(folder)}}],
            "extraVolumeMounts": [{"name": "backup", "mountPath": "/backup"}]}


@pytest.fixture
def kubernetes(tmp_path) -> Iterator[Kubernetes]:
    if reason := why_impossible() or (not shutil.which("runc") and "runc is not installed"):
        pytest.skip(reason)
    with Kubernetes(tmp_path) as cluster:
        yield cluster
