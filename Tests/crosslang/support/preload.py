"""Runs programs with a small C library that is loaded before all others."""

import atexit
import functools
import pathlib
import shutil
import subprocess
import tempfile


@functools.cache
def _compile(source: pathlib.Path) -> pathlib.Path:
    folder = pathlib.Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    library = folder / source.with_suffix(".so").name
    subprocess.run(["clang", "-shared", "-fPIC", "-o", library, source], check=True)
    return library


def words(source: pathlib.Path, **variables: object) -> list[str]:
    """The words to put before a command."""
    return ["env", f"LD_PRELOAD={_compile(source)}", *(f"{name}={value}" for name, value in variables.items())]
