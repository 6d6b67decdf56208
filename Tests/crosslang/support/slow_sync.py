"""Builds the program of slow_sync.c, which runs a command with delayed syncs."""

import pathlib
import subprocess

from harness import ROOT


def build(folder: pathlib.Path) -> str:
    program = str(folder / "slow_sync")
    subprocess.run(["clang", "-O1", "-o", program, ROOT / "Tests/compare/conditions/slow_sync.c"], check=True)
    return program
