"""What a start does with each data directory under each set of flags, as `decisions.txt` records it.

`martlet --check` must predict the outcome, and neither it nor a refusal may change a byte."""

import contextlib
import pathlib

import pytest
from start_directories import Subject, make
from support import starts
from support.repairs import key_flag

pytestmark = pytest.mark.exhaustive

FLAGS = {
    "same": lambda words, _: words,
    "bare": lambda words, _: [word for word in words if not word.startswith("--initial-")],
    "existing": lambda words, _: [*words, "--initial-cluster-state=existing"],
    "force": lambda words, _: [*words, "--force-new-cluster"],
    "wal-dir": lambda words, folder: [*words, f"--wal-dir={folder}/wal"],
    "key": lambda words, folder: [*words, key_flag(folder / "key")],
    "standby": lambda words, folder: [*words, f"--standby-of=file://{folder}/backup"],
}


def cases():
    lines = pathlib.Path(__file__).with_name("decisions.txt").read_text().splitlines()
    for origin, detail, *outcomes in (line.split() for line in lines if line and not line.startswith("#")):
        for flags, outcome in zip(FLAGS, outcomes, strict=True):
            in_gate = detail == "beginning" and flags in ("same", "wal-dir")
            yield pytest.param(origin, detail, flags, outcome, id=f"{origin}-{detail}-{flags}",
                               marks=[pytest.mark.slow] * in_gate)


@pytest.mark.parametrize(("origin", "detail", "flags", "expected"), list(cases()))
def test_decision(origin, detail, flags, expected, tmp_path):
    with contextlib.ExitStack() as cleanup:
        member = Subject(cleanup, tmp_path)
        make(member, origin, detail)
        member.command = FLAGS[flags](member.command(), tmp_path).copy
        before = starts.content(member.data, tmp_path / "wal")
        report = starts.check(member)
        assert starts.content(member.data, tmp_path / "wal") == before
        outcome = starts.attempt(member)
        if outcome == "refused":
            assert starts.content(member.data, tmp_path / "wal") == before
        if "the responses of the peers" not in report["unchecked"]:
            assert report["ok"] == (outcome != "refused"), (report, member.log())
        if outcome == "serves":
            outcome = "data" if member.ctl("get", "k9", "--consistency=s") else "empty"
            if "removed all other members" in member.whole_log():
                outcome = "alone"
        assert outcome == expected, member.log()
