"""Runs programs whose wall clock is wrong."""

import atexit
import functools
import pathlib
import shutil
import subprocess
import tempfile

HOUR = 3600
DAY = 24 * HOUR


@functools.cache
def _library() -> pathlib.Path:
    folder = pathlib.Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    library = folder / "wrong_clock.so"
    subprocess.run(["clang", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_suffix(".c")], check=True)
    return library


def ahead_by(seconds: int) -> list[str]:
    """The words to put before a command."""
    return ["env", f"LD_PRELOAD={_library()}", f"WRONG_CLOCK_SECONDS={seconds}"]
