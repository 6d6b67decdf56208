"""Programs that use the client library: those of `Sources/Client/Examples`, which go on when their member is killed and started
again. The build of the tests compiles them.

test_swift_dependency.py builds the examples as packages of their own and runs the same checks on them."""

import contextlib
import os
import pathlib
import queue
import subprocess
import threading
import time

import pytest

from harness import Member, etcdctl, martlet_binary

ANSWER_SECONDS = 60


class Program:
    """A running program whose lines are read as they come."""

    def __init__(self, path: pathlib.Path, *arguments: str):
        # Into a pipe, programs write in blocks unless they are told otherwise.
        self.process = subprocess.Popen(
            ["stdbuf", "-oL", str(path), *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, bufsize=1)
        self.lines: list[str] = []
        self._new: queue.Queue[str | None] = queue.Queue()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        for line in self.process.stdout:
            self._new.put(line.rstrip("\n"))
        self._new.put(None)

    def wait_for(self, line: str) -> None:
        """Returns when the program has printed this line, or one that begins so, since the last call."""
        while True:
            try:
                found = self._new.get(timeout=ANSWER_SECONDS)
            except queue.Empty:
                found = None
            assert found is not None, f"no {line!r} after:\n" + "\n".join(self.lines)
            self.lines.append(found)
            if found.startswith(line):
                return

    def answer(self, line: str = "") -> str:
        """What the program prints next when it is given a line."""
        self.process.stdin.write(line + "\n")
        self.wait_for("")
        return self.lines[-1]

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


@contextlib.contextmanager
def running(*programs: Program):
    try:
        yield programs
    finally:
        for program in programs:
            program.kill()


def kill_and_restart(member: Member) -> None:
    member.kill()
    member.start()


def eventually(condition) -> None:
    end = time.monotonic() + ANSWER_SECONDS
    while not condition():
        assert time.monotonic() < end, "it has not come to be"
        time.sleep(0.05)


def values(member: Member, *arguments: str) -> list[str]:
    return etcdctl(member, "get", "--print-value-only", *arguments).stdout.split()


def every_job_is_done_once(programs: pathlib.Path, member: Member) -> None:
    path = programs / "job-queue"

    def add(jobs: range) -> None:
        subprocess.run([path, "add", member.endpoint, *[f"job{number}" for number in jobs]], check=True,
                       timeout=ANSWER_SECONDS)

    def results() -> list[str]:
        return values(member, "queue/results/", "--prefix")

    add(range(100, 120))
    with running(*[Program(path, "work", member.endpoint) for _ in range(2)]) as workers:
        eventually(results)
        kill_and_restart(member)
        add(range(120, 140))
        # A worker that dies gives back its job.
        workers[0].kill()
        eventually(lambda: len(results()) == 40)
    assert sorted(results()) == sorted(f"job{number}"[::-1] for number in range(100, 140))
    fields = etcdctl(member, "get", "--prefix", "queue/", "-w", "fields").stdout
    assert fields.count('"Version" : 1\n') == fields.count('"Key" :') == 40


def calls_are_limited(programs: pathlib.Path, member: Member) -> None:
    arguments = ("alice", "10", "3600", member.endpoint)
    with running(*[Program(programs / "rate-limiter", *arguments) for _ in range(2)]) as limiters:
        answers = [limiter.answer() for limiter in limiters for _ in range(3)]
        kill_and_restart(member)
        answers += [limiter.answer() for limiter in limiters for _ in range(5)]
    assert answers.count("allowed") == 10 and answers[-1] == "refused", answers


CHECKS = [every_job_is_done_once, calls_are_limited]


@pytest.mark.parametrize("check", CHECKS, ids=lambda check: check.__name__)
def test_examples_survive_the_death_of_their_member(check):
    with Member("martlet") as member:
        check(pathlib.Path(martlet_binary()).parent, member)
