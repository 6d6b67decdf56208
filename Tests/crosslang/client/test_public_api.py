"""The Swift products keep the public API of the last release."""

import subprocess

import pytest
from harness import ROOT

pytestmark = pytest.mark.slow

# The controls: a declaration that the release is said to have, and a case that it is said to lack.
REMOVED = "MartletClient.Client: func neverExisted()"
ADDED = "MartletClient.ClientError.Outcome: case refused"


def test_only_the_controls_break_the_api(tmp_path):
    released = tmp_path / "api.txt"
    released.write_text((ROOT / "Tests/released/public-api.txt").read_text().replace(ADDED, REMOVED))
    done = subprocess.run([ROOT / "Tests/public-api", f"--released={released}"], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr.splitlines()) == (1, [f"removed or changed: {REMOVED}", f"added: {ADDED}"])
