"""The sources that the LGPL requires beside statically linked programs: those of its libraries, and
everything that is needed to link the programs with modified versions of them."""

import getpass
import pathlib
import tempfile

from archives import Entries
from components import Component, scratch_directory
from programs import ROOT, fail, output


def source_files(build: pathlib.Path, components: list[Component]) -> Entries:
    entries: Entries = {**tracked_files(ROOT, "martlet")}
    entries["martlet/Package.resolved"] = ROOT / "Package.resolved"
    for checkout in (scratch_directory(build) / "checkouts").iterdir():
        entries |= tracked_files(checkout, f"swift-packages/{checkout.name}")
    copyleft = [each.source for each in components if each.licence.startswith(("LGPL", "MPL"))]
    return entries | debian_sources(copyleft)


def tracked_files(repository: pathlib.Path, prefix: str) -> dict[str, pathlib.Path]:
    names = output("git", "-C", repository, "ls-files", "-z").split("\0")
    return {f"{prefix}/{name}": repository / name for name in names
            if (repository / name).is_file() or (repository / name).is_symlink()}


def debian_sources(packages: list[str]) -> Entries:
    """Downloads them from the machine's mirrors, without changing apt's configuration or lists."""
    line = "deb-src [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(REPO_URI) $(RELEASE) main"
    mirrors = output("apt-get", "indextargets", "--format", line, "Created-By: Packages", "Origin: Debian")
    if not mirrors:
        fail("apt knows no Debian mirror; run apt-get update")
    with tempfile.TemporaryDirectory(prefix="martlet-sources-") as name:
        folder = pathlib.Path(name)
        for directory in ("lists/partial", "parts", "files"):
            (folder / directory).mkdir(parents=True)
        (folder / "parts/debian.list").write_text("\n".join(sorted(set(mirrors.splitlines()))))
        apt = ["apt-get", "-qq", "-oDir::Etc::SourceList=/dev/null", "-oAcquire::Retries=3",
               f"-oDir::Etc::SourceParts={folder}/parts", f"-oDir::State::Lists={folder}/lists",
               f"-oDir::Cache={folder}", f"-oAPT::Sandbox::User={getpass.getuser()}"]
        output(*apt, "--error-on=any", "update")
        try:
            output(*apt, "source", "--download-only", "--only-source", *packages, folder=f"{folder}/files")
        except SystemExit as error:
            raise SystemExit(f"{error}Mirrors keep only current versions; run apt-get upgrade.") from None
        return {f"debian/{file.name}": file.read_bytes() for file in (folder / "files").iterdir()}
