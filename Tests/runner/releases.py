"""The last release, whose server the tests run next to the current one."""

import os
import subprocess

from runner.steps import ROOT

VERSION = "0.7.0"
COMMIT = "7f0cc6bf"
# The environment variable that names the directory with its `martlet`.
VARIABLE = "MARTLET_RELEASED_BIN_DIR"


def directory() -> str:
    """Unless the variable is set, the first call builds the server from the git history."""
    return os.environ.get(VARIABLE) or subprocess.check_output([ROOT / "Tests/build-released", COMMIT], text=True).strip()
