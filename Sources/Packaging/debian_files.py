"""The files that Debian policy requires of a binary package."""

import email.utils
import gzip
import os
import pathlib
import time

from programs import version
from shared_files import write

COPYRIGHT = """\
Copyright 2026 The Martlet authors

Martlet is licensed under the Apache License, Version 2.0. On Debian systems its
text is in /usr/share/common-licenses/Apache-2.0.

The programs include the Swift runtime and several Swift packages. Their licenses
and notices are in /usr/share/doc/martlet/licences.
"""


def maintainer() -> str:
    """The person who builds the package, as Debian's own tools determine it."""
    name = os.environ.get("DEBFULLNAME", "Martlet maintainers")
    return f"{name} <{os.environ.get('DEBEMAIL', 'martlet@example.org')}>"


def changelog() -> bytes:
    date = email.utils.formatdate(int(os.environ.get("SOURCE_DATE_EPOCH", time.time())))
    text = (f"martlet ({version()}) unstable; urgency=medium\n\n"
            f"  * Martlet {version()}. The upgrade notes are in\n"
            "    /usr/share/doc/martlet/Sources/Guides/upgrade.md.\n\n"
            f" -- {maintainer()}  {date.replace('-0000', '+0000')}\n")
    return gzip.compress(text.encode(), mtime=0)


def install_debian_files(root: pathlib.Path) -> None:
    documents = root / "usr/share/doc/martlet"
    # Policy requires a reference to the system's copy of the license in place of its text.
    write(COPYRIGHT, documents / "copyright")
    write(changelog(), documents / "changelog.gz")
    write("# Profilers need the function names. The debug information is removed.\nmartlet: unstripped-binary-or-object\n",
          root / "usr/share/lintian/overrides/martlet")
