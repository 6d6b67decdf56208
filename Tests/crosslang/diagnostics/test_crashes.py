"""A crash ends the process, and leaves a report that leads to the source line."""

import contextlib
import ctypes
import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest
from cluster_load import eventually
from harness import ROOT, Member, etcdctl, martlet_binary
from support import artifacts
from support.artifacts import only, output
from support.status import Operator

pytestmark = pytest.mark.slow

release, unpacked = artifacts.release, artifacts.unpacked


def report_of(member: Member, *signals: int) -> str:
    assert -member.process.wait(60) in signals
    return re.search(r"(?s)martlet crashed: .*troubleshooting.md", member.whole_log())[0]


@pytest.mark.parametrize("name", [pytest.param("SIGILL", marks=pytest.mark.fast), "SIGQUIT", "SIGSEGV", "SIGBUS", "SIGABRT"])
def test_a_fatal_signal_is_reported(name):
    with Member("martlet") as member:
        etcdctl(member, "put", "secret-key", "secret-value")
        member.process.send_signal(signal.Signals[name])
        report = report_of(member, signal.Signals[name])
        version = re.search(r"martlet Version: (.*)", output(martlet_binary(), "--version"))[1]
        build = re.search(rf"{name}, sent by another process\nversion: {version}.*\nbuild ID: (\w+)\nthread: .+\nstack:\n", report)[1]
        with open(martlet_binary(), "rb") as program:
            assert bytes.fromhex(build) in program.read(1 << 16)
        assert "  martlet+0x" in report and "secret" not in report
        assert etcdctl(member.start(), "get", "secret-key").stdout.endswith("secret-value\n")


def test_a_full_standard_error_does_not_keep_the_process_alive():
    with contextlib.closing(Member("martlet")) as member:
        member.process = subprocess.Popen(member.command(), stderr=subprocess.PIPE)
        eventually("the start", member.is_healthy)
        pipe = os.open(f"/proc/{member.process.pid}/fd/2", os.O_WRONLY | os.O_NONBLOCK)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(pipe, bytes(4096))
        os.close(pipe)
        member.process.send_signal(signal.SIGILL)
        assert member.process.wait(60) == -signal.SIGILL


OVERFLOW = """
#include <pthread.h>
#include "CCrashReport.h"
void *recurse(void *argument) { return recurse(&argument); }
int main(void) {
  pthread_t thread;
  martlet_report_crashes("deep", "1");
  pthread_create(&thread, 0, recurse, 0);
  return pthread_join(thread, 0);
}
"""


def test_a_stack_overflow_is_reported(tmp_path):
    output("clang", "-xc", "-", "CCrashReport/crash.c", "CSupport/commit.c", "-ICCrashReport/include", "-ICSupport/include",
           '-DMARTLET_COMMIT="abc"', "-Wl,--wrap=pthread_create", "-o", tmp_path / "deep",
           input=OVERFLOW, cwd=ROOT / "Sources/Support/C")
    done = subprocess.run([tmp_path / "deep"], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == -signal.SIGSEGV and "version: 1, commit abc\n" in done.stderr
    assert done.stderr.count("  deep+0x") == 48


def test_a_low_limit_for_the_stack_does_not_crash_a_member():
    member = Member("martlet")
    member.command = lambda: ["prlimit", f"--stack={128 << 10}", *Member.command(member)]
    with member:
        etcdctl(member, "put", "key", "value")
        assert etcdctl(member, "get", "key").stdout == "key\nvalue\n"


@pytest.mark.exhaustive
@pytest.mark.packaging
def test_a_crash_of_the_static_program_is_traced_with_the_files_of_the_release(release, unpacked, tmp_path):
    member = Member("martlet")
    program = shutil.copy(unpacked / "bin/martlet", member.directory)
    assert "WorkerThread" in output("nm", program) and ".debug_line" not in output("readelf", "-S", program)
    member.command = lambda: [program, *Member.command(member)[1:]]
    with member:
        # No input is known to trap. This thread waits at one line.
        tasks = pathlib.Path(f"/proc/{member.process.pid}/task")
        thread = eventually("the thread", lambda: next(
            task for task in tasks.iterdir() if (task / "comm").read_text() == "martlet-intake\n"))
        assert ctypes.CDLL(None).tgkill(member.process.pid, int(thread.name), signal.SIGILL) == 0
        (tmp_path / "crash.txt").write_text(report_of(member, signal.SIGILL))
    symbols = only(release, "*-symbols-*")
    (tmp_path / symbols.name).symlink_to(symbols)
    guide = (ROOT / "Sources/Guides/troubleshooting.md").read_text()
    traced = output("bash", "-ec", re.search(r"(?s)test_crashes.py.*?\n(.*?)```", guide)[1], cwd=tmp_path)
    file, line = re.search(r"(Sources/\S+/SnapshotImporter\.swift):([1-9]\d*)", traced).groups()
    assert "mailbox.takeOne()" in (ROOT / file).read_text().splitlines()[int(line) - 1], traced


def test_repeated_crashes_are_reported_until_a_clean_stop():
    with Member("martlet") as member:
        operator, record = Operator(member), pathlib.Path(member.directory, "data/member/CRASHES")
        for count in range(3):
            eventually("the record", lambda count=count: len(record.read_text().splitlines()[0].split()) == count + 1)
            assert operator.status()["problems"] == []
            member.kill()
            member.start()
        operator.wait_for_code("repeated-restarts")
        member.stop()
        assert not record.exists()
        assert Operator(member.start()).status()["problems"] == []
