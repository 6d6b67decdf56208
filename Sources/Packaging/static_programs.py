"""Programs that need only a kernel: the objects of a build, linked once more with every library."""

import json
import pathlib
import re
import shlex

from arm64_link import link_for_arm64
from line_tables import split_line_tables
from programs import PROGRAMS, ROOM, ROOT, fail, output

SWIFT_LIBRARIES = ["swiftCore", "swift_Concurrency", "swift_StringProcessing", "swift_RegexParser", "swiftRegexBuilder",
                   "swift_Builtin_float", "swiftSynchronization", "swiftGlibc", "swiftDispatch", "dispatch",
                   "BlocksRuntime", "FoundationEssentials", "_FoundationCShims", "_FoundationCollections",
                   "swiftSwiftOnoneSupport"]
# As Package.swift has it for CMartletUncheckedAccess.
UNCHECKED_ACCESS = "-Wl,--wrap=swift_beginAccess,--wrap=swift_endAccess"


def system_libraries() -> list[str]:
    """By the names that linkers know."""
    maps = (ROOT / "Sources/Support/C").glob("C*/module.modulemap")
    return sorted({name for file in maps for name in re.findall(r'link "(.+)"', file.read_text())})


def object_files(build: pathlib.Path, program: str) -> list[str]:
    """Sorted, because their order determines the layout of the program."""
    listing = build / f"{program}.product/Objects.LinkFileList"
    if not listing.is_file():
        fail(f"{build} is not a build directory: {listing} is missing")
    return sorted(shlex.split(listing.read_text()))


def link_static_programs(build: pathlib.Path, folder: pathlib.Path, symbols: pathlib.Path | None = None) -> None:
    """Writes them to `folder`, and their line tables to `symbols`."""
    target = json.loads(output("swiftc", "-print-target-info", "-static-executable"))
    runtime = pathlib.Path(target["paths"]["runtimeResourcePath"], "linux")
    for program in PROGRAMS:
        link_static_program(folder / program, runtime / target["target"]["arch"] / "swiftrt.o",
                            *object_files(build, program), f"-L{runtime}", *(f"-l{name}" for name in SWIFT_LIBRARIES),
                            "-Wl,--wrap=pthread_create", *([UNCHECKED_ACCESS] if program == "martlet" else []),
                            symbols=symbols)


def link_static_program(program: pathlib.Path, *inputs: str | pathlib.Path, symbols: pathlib.Path | None = None) -> None:
    # swiftc cannot link a static program that is position-independent, which address randomization needs.
    arguments = ["-static-pie", "-fuse-ld=lld", "-O2", "-fPIE", ROOM / "static_support.c", *inputs,
                 *(f"-l{name}" for name in [*system_libraries(), "resolv", "stdc++", "m"]),
                 f"-Wl,--defsym=main={program.name}_main,--build-id=sha1,-z,now,-z,pack-relative-relocs",
                 "-Wl,--wrap=getaddrinfo,--wrap=swift_copyAuxiliaryExecutablePath",
                 # Only the bounds of their sections refer to Swift's type metadata.
                 "-Wl,--gc-sections,-z,nostart-stop-gc"]
    if output("clang", *arguments, "-dumpmachine").startswith("aarch64"):
        link_for_arm64(program, arguments)
    else:
        output("clang", *arguments, "-o", program)
    split_line_tables(program, program, symbols)
