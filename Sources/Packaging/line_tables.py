"""Separates the debug information from a program. Its function names stay, for profilers."""

import pathlib
import re

from programs import fail, output


def split_line_tables(linked: pathlib.Path, program: pathlib.Path, symbols: pathlib.Path | None) -> None:
    """Writes `program`, and into `symbols` a file that is named after the build ID in its crash reports."""
    objcopy = output("clang", "-print-prog-name=llvm-objcopy").strip()
    if symbols:
        build_id = re.findall(r"Build ID: (\w+)", output("readelf", "--notes", linked))
        if not build_id:
            fail(f"{linked} has no build ID")
        file = symbols / f"{build_id[0]}.debug"
        output(objcopy, "--only-keep-debug", "--remove-section=.swift_ast", linked, file)
        file.chmod(0o644)
    # The link for arm64 keeps its relocations, which no loader reads.
    output(objcopy, "--strip-debug", "--wildcard", "--remove-section=.rela*", "--keep-section=.rela.dyn",
           "--keep-section=.rela.plt", linked, program)
