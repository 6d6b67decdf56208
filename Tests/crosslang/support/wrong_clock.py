"""Runs programs whose wall clock is wrong."""

import pathlib

from support import preload

HOUR = 3600
DAY = 24 * HOUR


def ahead_by(seconds: int) -> list[str]:
    """The words to put before a command."""
    return preload.words(pathlib.Path(__file__).with_suffix(".c"), WRONG_CLOCK_SECONDS=seconds)


class SharedClock:
    """A wall clock that advances for all running programs that were started with `words`."""

    def __init__(self, folder: pathlib.Path):
        self.link = folder / "clock"
        self.seconds = 0
        self.words = preload.words(pathlib.Path(__file__).with_suffix(".c"), WRONG_CLOCK_LINK=self.link)
        self.advance(0)

    def advance(self, seconds: int) -> None:
        self.seconds += seconds
        new = self.link.with_suffix(".new")
        new.symlink_to(str(self.seconds))
        new.replace(self.link)
