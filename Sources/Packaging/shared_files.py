"""What every package has beside the programs: manual pages, completions, texts, monitoring files and licences."""

import pathlib
import re
import shutil

from completions import SHELLS, completion
from documents import linked_documents
from manual import manual
from programs import PROGRAMS, ROOT, fail

# Where each shell looks, below `share`.
COMPLETIONS = {"bash": "bash-completion/completions/{}", "zsh": "zsh/site-functions/_{}",
               "fish": "fish/vendor_completions.d/{}.fish", "powershell": "martlet/{}.ps1"}
# Whose parts are in the programs, besides the Swift packages: the licences are those of Debian's packages.
LINKED_LIBRARIES = ["libnghttp2-dev", "libprotobuf-c-dev", "liblmdb-dev", "zlib1g-dev", "libcrypt-dev", "libssl-dev",
                    "libyaml-dev", "libzstd-dev", "libexpat1-dev", "libstdc++6"]


def install(source: pathlib.Path, target: pathlib.Path, mode: int = 0o644) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)
    target.chmod(mode)


def write(content: str | bytes, target: pathlib.Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(content.encode() if isinstance(content, str) else content)


def install_shared_files(share: pathlib.Path, programs: pathlib.Path, build: pathlib.Path,
                         zsh: str = COMPLETIONS["zsh"]) -> None:
    """`programs` is the directory of programs that run, `build` that of the build."""
    documents = share / "doc/martlet"
    install(ROOT / "LICENSE", documents / "copyright")
    for path, content in linked_documents().items():
        write(content, documents / path)
    for file in (ROOT / "proto").rglob("*.proto"):
        install(file, share / "martlet" / file.relative_to(ROOT))
    for file in (ROOT / "Sources/Packaging/monitoring").iterdir():
        install(file, share / "martlet/monitoring" / file.name)
    install_licences(documents / "licences", build)
    places = {**COMPLETIONS, "zsh": zsh}
    for name in PROGRAMS:
        write(manual(programs / name), share / f"man/man1/{name}.1.gz")
        for shell in SHELLS[name]:
            write(completion(programs / name, shell), share / places[shell].format(name))


def install_licences(folder: pathlib.Path, build: pathlib.Path) -> None:
    """Those of the Swift packages that the programs are linked with, and of the toolchain."""
    modules = set()
    for name in PROGRAMS:
        list_of_objects = build / f"{name}.product/Objects.LinkFileList"
        if not list_of_objects.is_file():
            fail(f"{build} is not a build directory: {list_of_objects} is missing")
        modules |= set(re.findall(r"/([^/]+)\.build/", list_of_objects.read_text()))
    for package in sorted((build.resolve().parents[1] / "checkouts").iterdir()):
        if any((package / "Sources" / module).is_dir() for module in modules):
            for file in package.iterdir():
                if re.match(r"LICENSE|NOTICE", file.name):
                    install(file, folder / package.name / file.name)
    toolchain = pathlib.Path(shutil.which("swiftc") or fail("swiftc not found")).resolve().parents[1]
    install(toolchain / "share/swift/LICENSE.txt", folder / "swift/LICENSE.txt")
