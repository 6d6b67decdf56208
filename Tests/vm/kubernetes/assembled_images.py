"""Images that other clusters pull from a registry, assembled from local programs."""

import os
import pathlib
import re
import subprocess
import sys
import tempfile

from harness import ETCD_FOLDERS, ROOT
from support.artifacts import only, output

sys.path.append(str(ROOT / "Sources/Packaging"))

from archives import Directory
from oci import Layer, image_archive

SOURCES = pathlib.Path(__file__).parent / "programs"
LOADER = "lib64/ld-linux-x86-64.so.2"
PAUSE = "localhost/pause:test"
WRITER = "localhost/writer:test"
ETCD = "localhost/etcd:3.5.16-0"


def assemble(name: str, *programs: pathlib.Path) -> bytes:
    """An archive with the programs and their libraries. The first program is the entry point."""
    # Kubernetes' programs need the loader, although ldd calls them static.
    files = {"tmp": Directory(0o1777), LOADER: pathlib.Path("/", LOADER).resolve()}
    for program in programs:
        files[f"usr/local/bin/{program.name}"] = program.resolve()
        libraries = subprocess.run(["ldd", program], capture_output=True, text=True, check=False).stdout
        files |= {path[1:]: pathlib.Path(path).resolve() for path in re.findall(r"(/\S+) \(", libraries)}
    settings = {"Entrypoint": [programs[0].name], "Env": ["PATH=/usr/local/bin"]}
    return image_archive(name, "amd64", settings, Layer.of(files, compression_level=0))


def pause() -> bytes:
    with tempfile.TemporaryDirectory() as folder:
        program = pathlib.Path(folder, "pause")
        output("cc", "-static", "-o", program, SOURCES / "pause.c")
        return assemble(PAUSE, program)


def writer() -> bytes:
    go = ROOT / ".build/go"
    compiler = only(go, "usr/lib/go-*/bin/go")
    environment = os.environ | {
        "GOROOT": str(compiler.parents[1]), "GOPATH": str(go / "usr/share/gocode"),
        "GOCACHE": str(go / "cache"), "GO111MODULE": "off"}
    with tempfile.TemporaryDirectory() as folder:
        program = pathlib.Path(folder, "writer")
        output(compiler, "build", "-ldflags=-s", "-o", program, SOURCES / "writer.go", env=environment)
        return assemble(WRITER, program)


def etcd() -> bytes:
    return assemble(ETCD, *(ETCD_FOLDERS["3.5"] / name for name in ("etcd", "etcdctl", "etcdutl")))
