"""Members that run the released version, which `Tests/build-released` builds."""

import os

import pytest
from harness import Member
from runner.releases import LAST, RELEASES

from support.unlinted import RELEASED, released

HOLD = "--max-feature-level=1"
needs_release = pytest.mark.release("0.2.0")
# For the conversions of released data. The gate converts the oldest and the newest; test_released.py opens them all.
each_released_folder = pytest.mark.parametrize("folder", [
    pytest.param(folder, id=folder.name, marks=[] if folder.name in ("15ff496", RELEASES[LAST].commit) else [pytest.mark.exhaustive])
    for folder in released.FOLDERS])


def use_released_version(member: Member) -> None:
    """From its next start, until `del member.command`. The released version does not know `HOLD`."""
    words = [f"{RELEASED}/martlet", *(word for word in Member.command(member)[1:] if word != HOLD)]
    member.command = lambda: words


def run_release(member: Member) -> Member:
    """The same with release 0.6.0."""
    member.command = lambda: [f"{os.environ['MARTLET_0_6_0_BIN_DIR']}/martlet", *Member.command(member)[1:]]
    return member
