"""The ports that the harness gives to servers."""

import contextlib
import subprocess
import sys

from harness import ROOT

COUNT = 500
TAKE_PORTS = f"import harness, sys; print(*(harness.free_port() for _ in range({COUNT})), flush=True); sys.stdin.read()"


def test_concurrent_runs_get_different_ports():
    ports = set()
    with contextlib.ExitStack() as stack:
        for _ in range(2):
            run = stack.enter_context(subprocess.Popen([sys.executable, "-c", TAKE_PORTS], cwd=ROOT / "Tests/crosslang",
                                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            ports.update(run.stdout.readline().split())
    assert len(ports) == 2 * COUNT
