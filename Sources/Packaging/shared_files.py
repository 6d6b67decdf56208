"""What every package has beside the programs: manual pages, completions, texts, monitoring files and licences."""

import pathlib
import shutil

from completions import SHELLS, completion
from components import Component, notices, swift_components
from documents import linked_documents
from manual import manual
from programs import PROGRAMS, ROOT

# Where each shell looks, below `share`.
COMPLETIONS = {"bash": "bash-completion/completions/{}", "zsh": "zsh/site-functions/_{}",
               "fish": "fish/vendor_completions.d/{}.fish", "powershell": "martlet/{}.ps1"}
# The definitions, buf.yaml, openapi.json and the examples. The README is installed with the documents.
PROTO_SUFFIXES = {".proto", ".yaml", ".json", ".cc", ".go", ".java", ".py", ".rb"}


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
    for file in (ROOT / "proto").rglob("*"):
        if file.suffix in PROTO_SUFFIXES:
            install(file, share / "martlet" / file.relative_to(ROOT))
    for file in (ROOT / "Sources/Packaging/monitoring").iterdir():
        install(file, share / "martlet/monitoring" / file.name)
    install_licences(share, swift_components(build))
    places = {**COMPLETIONS, "zsh": zsh}
    for name in PROGRAMS:
        write(manual(programs / name), share / f"man/man1/{name}.1.gz")
        for shell in SHELLS[name]:
            write(completion(programs / name, shell), share / places[shell].format(name))


def install_licences(share: pathlib.Path, components: list[Component]) -> None:
    for name, file in notices(components).items():
        install(file, share / name)
