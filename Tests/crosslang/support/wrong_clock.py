"""Runs programs whose wall clock is wrong."""

import pathlib

from support import preload

HOUR = 3600
DAY = 24 * HOUR


def ahead_by(seconds: int) -> list[str]:
    """The words to put before a command."""
    return preload.words(pathlib.Path(__file__).with_suffix(".c"), WRONG_CLOCK_SECONDS=seconds)
