"""Programs that need glibc alone: the objects of a build, linked once more with everything else."""

import pathlib
import re
import tempfile

from programs import PROGRAMS, ROOT, fail, output

# In archives of the toolchain that others need and do not name
OF_FOUNDATION = ["_FoundationCShims", "_FoundationCollections"]


def system_libraries() -> list[str]:
    """By the names that linkers know."""
    maps = (ROOT / "Sources/Support/C").glob("C*/module.modulemap")
    return sorted({name for file in maps for name in re.findall(r'link "(.+)"', file.read_text())})


def link_static_programs(build: pathlib.Path, folder: pathlib.Path) -> None:
    """Writes them to `folder`, without symbols."""
    with tempfile.TemporaryDirectory(prefix="martlet-archives-") as archives:
        # A linker that finds an archive takes it, and a shared library only from a later directory.
        for name in ["stdc++", *system_libraries()]:
            archive = pathlib.Path(output("clang", f"-print-file-name=lib{name}.a").strip())
            if not archive.is_absolute():
                fail(f"lib{name}.a not found")
            pathlib.Path(archives, archive.name).symlink_to(archive)
        for program in PROGRAMS:
            output("swiftc", "-emit-executable", "-module-name", program, "-o", folder / program,
                   f"@{build / program}.product/Objects.LinkFileList", f"-L{archives}", "-static-stdlib",
                   "-Xclang-linker", "-static-libgcc", *(f"-l{name}" for name in system_libraries() + OF_FOUNDATION),
                   # As SwiftPM links programs; nobody loads libraries that want symbols of ours.
                   *linker("--gc-sections", "--defsym", f"main={program}_main", "--no-export-dynamic", "--strip-all"))


def linker(*arguments: str) -> list[str]:
    return [word for argument in arguments for word in ("-Xlinker", argument)]
