"""Members that run the released version, which `Tests/build-released` builds."""

import pytest
from harness import Member

from support.unlinted import RELEASED

HOLD = "--max-feature-level=1"
needs_release = pytest.mark.release("0.2.0")


def use_released_version(member: Member) -> None:
    """From its next start, until `del member.command`. The released version does not know `HOLD`."""
    words = [f"{RELEASED}/martlet", *(word for word in Member.command(member)[1:] if word != HOLD)]
    member.command = lambda: words
