"""libdispatch ends the process if it cannot open a thread's state, so the programs replace open(2)."""

import pytest
from harness import ROOT
from support.artifacts import output

# Occupies every worker while more work waits, for longer than the period of libdispatch's monitor.
PROGRAM = """
import Dispatch
import Glibc

DispatchQueue.global().async { sleep(60) }
sleep(1)
var limit = rlimit(rlim_cur: 0, rlim_max: 0)
precondition(setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0)
for _ in 0..<1000 { DispatchQueue.global().async { sleep(60) } }
sleep(3)
print("survived")
"""


@pytest.mark.slow
def test_waiting_tasks_survive_the_exhaustion_of_descriptors(tmp_path):
    source, replacement, program = (tmp_path / name for name in ("main.swift", "open.o", "program"))
    source.write_text(PROGRAM)
    output("clang", "-c", ROOT / "Sources/Support/C/CWithoutProc/open.c", "-o", replacement)
    output("swiftc", source, replacement, "-o", program)
    assert "survived" in output(program)
