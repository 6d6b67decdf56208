"""Members that run the last release, which `Tests/build-released` builds, or have the data of an earlier one."""

import gzip
import os
import pathlib
import subprocess

import pytest
from harness import ROOT, Member
from managed import program
from runner.releases import COMMIT, VARIABLE

from support.unlinted import released

# For the conversions of released data. The gate converts the oldest and the newest; test_released.py opens them all.
each_released_folder = pytest.mark.parametrize("folder", [
    pytest.param(folder, id=folder.name, marks=[] if folder.name in ("15ff496", COMMIT) else [pytest.mark.exhaustive])
    for folder in released.FOLDERS])


def member_without_times(folder: pathlib.Path) -> Member:
    """A member that is not started yet, restored from a snapshot whose revisions have no times. Tests/released/README.md has its keys."""
    snapshot = folder / "snap.db"
    snapshot.write_bytes(gzip.decompress((ROOT / "Tests/released/cdf3570/snap.db.gz").read_bytes()))
    member = Member("martlet", data_dir=str(folder))
    subprocess.run([program("martletutl"), "snapshot", "restore", snapshot, f"--data-dir={folder}/data", f"--name={member.name}",
                    f"--initial-cluster={member.name}={member.peer_url}", f"--initial-advertise-peer-urls={member.peer_url}"],
                   check=True, capture_output=True)
    return member


def released_program() -> str:
    return f"{os.environ[VARIABLE]}/martlet"


def run_release(member: Member) -> Member:
    """From its next start, until `del member.command`."""
    member.command = lambda: [released_program(), *type(member).command(member)[1:]]
    return member
