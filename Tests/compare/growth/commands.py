"""Steps that run one command, and the checks of their results."""

from collections.abc import Callable

from growth import shapes
from growth.case import Step
from growth.trial import Trial

# Receives the command's output.
Check = Callable[[Trial, bytes], bool]


def command(line: str, check: Check, *preparations: Step | str, status: int = 0) -> Step:
    """A preparation is a step or another command. The lines may contain the fields of `expand`."""
    def run(trial: Trial) -> None:
        for each in preparations:
            if isinstance(each, str):
                trial.run(expand(each, trial))
            else:
                each(trial)
        expanded = expand(line, trial)
        with trial.measured():
            done = trial.spawn(expanded).finish(status)
        assert check(trial, done.output()), f"wrong result; the output ends with {done.output()[-300:]!r}"
    return run


def expand(line: str, trial: Trial) -> str:
    fields = {"size": lambda: trial.size, "data": lambda: trial.member.data, "endpoint": lambda: trial.endpoint,
              "revision": trial.rpc.revision, "old_revision": lambda: shapes.revision_before_rewrite(trial),
              "backup": lambda: f"file://{trial.folder}/backup", "flags": lambda: " ".join(trial.member.command()[1:]),
              "peer": lambda: trial.member.peer_url, "user": lambda: f"--user={shapes.USER}:{shapes.PASSWORD}"}
    return line.format(**{name: make() for name, make in fields.items() if f"{{{name}}}" in line})


def lists(label: str = "key", times: int = 1) -> Check:
    return lambda trial, output: shapes.distinct(output, label) == times * trial.size


def prints(text: str) -> Check:
    return lambda trial, output: expand(text, trial).encode() in output


def leaves(text: str = "k/", times: int = 1) -> Check:
    """Afterwards, the prefix has a multiple of the trial's size in keys."""
    return lambda trial, _: trial.rpc.count(text) == times * trial.size


def writes(name: str) -> Check:
    """The file has at least some bytes for each key."""
    return lambda trial, _: (trial.folder / name).stat().st_size > 20 * trial.size


def has_old_values(trial: Trial, _: bytes) -> bool:
    return sum(pair.value.startswith(b"old") for pair in trial.rpc.call("KV/Range", **shapes.ALL).kvs) == trial.size
