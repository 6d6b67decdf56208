"""Unpacks the archives of test data."""

import pathlib
import subprocess


def extract(archive: pathlib.Path, folder: pathlib.Path) -> None:
    """The files then belong to the caller. `tarfile` has no filter for that in Debian 12's Python."""
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "--extract", "--no-same-owner", "--file", archive, "--directory", folder], check=True)
