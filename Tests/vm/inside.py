"""Runs tests of Tests/crosslang inside a machine that has the package installed."""

from machine import ROOT, Machine

BIN = "/usr/lib/martlet"
TEST_SECONDS = 3600


def run(machine: Machine, tests: str, prefix: str = "", **variables: object) -> None:
    """All of the tests must pass, and none be skipped. `prefix` precedes the command."""
    variables |= {"MARTLET_BIN_DIR": BIN, "LD_LIBRARY_PATH": BIN,
                  "PYTHONPATH": f"{ROOT}/.build/vm/python", "PYTHONDONTWRITEBYTECODE": "1"}
    words = " ".join(f"{name}={value}" for name, value in variables.items())
    done = machine.run(
        f"cd {ROOT} && {words} {prefix} python3 -m pytest -q -s -rs -p no:cacheprovider Tests/crosslang/{tests}",
        check=False, timeout=TEST_SECONDS)
    print(done.stdout)
    assert done.returncode == 0, f"{done.stdout}{done.stderr}"
    assert " skipped" not in done.stdout
