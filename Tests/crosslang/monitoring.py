"""The alert rules and the dashboard that the packages ship, and promtool, which Tests/install unpacks."""

import pathlib
import subprocess

from harness import ROOT

FOLDER = ROOT / "Sources/Packaging/monitoring"
RULES = FOLDER / "martlet-alerts.yaml"
DASHBOARD = FOLDER / "martlet-dashboard.json"
PROMTOOL = ROOT / ".build/prometheus/usr/bin/promtool"


def promtool(*words: str | pathlib.Path) -> subprocess.CompletedProcess:
    """Runs promtool; `stdout` has all of its output."""
    assert PROMTOOL.is_file(), "promtool is missing; run Tests/install --tests"
    return subprocess.run([PROMTOOL, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=300, check=False)


def assert_installed(share: pathlib.Path) -> None:
    for file in (RULES, DASHBOARD):
        assert (share / "martlet/monitoring" / file.name).read_bytes() == file.read_bytes()
