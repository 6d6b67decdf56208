"""Builds Go programs without a network, with the compiler and the sources in .build/newer-go.

The sources are Debian's. A directory offers them as modules, so that `go mod tidy` works as it does for a user."""

import collections
import fcntl
import functools
import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import zipfile

from runner.steps import ROOT

FOLDER = ROOT / ".build/newer-go"
GOROOT = FOLDER / "usr/lib/go-1.24"
GOPATH = FOLDER / "usr/share/gocode"
# A program can import these packages and their dependencies.
PACKAGES = (
    "go.etcd.io/etcd/client/v3/concurrency",
    "go.etcd.io/etcd/client/v3/naming/endpoints",
    "go.etcd.io/etcd/client/v3/naming/resolver",
    "go.etcd.io/etcd/client/pkg/v3/transport",
)
# Go never reads a module's version twice, so another list needs another directory.
MODULES = FOLDER / f"modules-{hashlib.sha256(repr(PACKAGES).encode()).hexdigest()[:8]}"
VARIABLES = {
    "GOROOT": str(GOROOT), "GOTOOLCHAIN": "local", "GOENV": "off", "GOWORK": "off", "CGO_ENABLED": "0",
    "GO111MODULE": "on", "GOPROXY": (MODULES / "proxy").as_uri(), "GOSUMDB": "off",
    "GOMODCACHE": str(MODULES / "cache"), "GOCACHE": str(FOLDER / "cache"),
    # With -trimpath, builds in different directories share the cache. Optimizing would only slow the tests.
    "GOFLAGS": "-trimpath -modcacherw -buildvcs=false -ldflags=-s '-gcflags=all=-N -l -dwarf=false'",
}


def module_of(file: pathlib.Path) -> tuple[str, pathlib.Path]:
    """The name and the directory of a file's module. Without a go.mod, its package counts as one."""
    for folder in file.parents:
        if (folder / "go.mod").exists():
            return re.search(r"^module (\S+)", (folder / "go.mod").read_text(), re.MULTILINE)[1], folder
    return str(file.parent.relative_to(GOPATH / "src")), file.parent


def module_files() -> dict[tuple[str, pathlib.Path], list[pathlib.Path]]:
    """The sources of PACKAGES and their dependencies, by module."""
    template = "{{if not .Standard}}" + "".join(
        "{{range ." + kind + "}}{{$.Dir}}/{{.}}\n{{end}}" for kind in ("GoFiles", "SFiles", "EmbedFiles")) + "{{end}}"
    # On the command line, only a module's directory is understood, which may lack the major version.
    packages = [package.replace("/pkg/v3/", "/pkg/") for package in PACKAGES]
    listed = subprocess.check_output(
        [GOROOT / "bin/go", "list", "-deps", "-f", template, *packages], text=True,
        env={**VARIABLES, "GO111MODULE": "off", "GOPATH": str(GOPATH)})
    modules = collections.defaultdict(list)
    for file in map(pathlib.Path, listed.splitlines()):
        modules[module_of(file)].append(file)
    return modules


def publish(name: str, module: pathlib.Path, files: list[pathlib.Path]) -> None:
    """Writes a module in the layout of GOPROXY, without its requirements, whose versions Debian lacks."""
    major = re.search(r"/(v\d+)$", name)
    version = f"{major[1] if major else 'v1'}.0.0"
    folder = MODULES / "proxy" / name / "@v"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "list").write_text(f"{version}\n")
    (folder / f"{version}.info").write_text(f'{{"Version": "{version}"}}')
    (folder / f"{version}.mod").write_text(f"module {name}\ngo 1.22\n")
    with zipfile.ZipFile(folder / f"{version}.zip", "w") as archive:
        for file in files:
            archive.writestr(f"{name}@{version}/{file.relative_to(module)}", file.read_bytes())


@functools.cache
def publish_modules() -> None:
    assert GOROOT.exists(), "Go is missing: run Tests/install --tests"
    with open(FOLDER / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (MODULES / "complete").exists():
            for module, files in module_files().items():
                publish(*module, files)
            (MODULES / "complete").touch()


def environment() -> dict[str, str]:
    """This process's environment, with `go`, its protoc plugins and a build cache that all tests share."""
    publish_modules()
    return {**os.environ, **VARIABLES, "PATH": f"{GOROOT}/bin:{FOLDER}/usr/bin:{os.environ['PATH']}"}


def run(folder: pathlib.Path, *arguments: str) -> None:
    done = subprocess.run(["go", *arguments], cwd=folder, env=environment(), capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"go {' '.join(arguments)}: {done.stdout}{done.stderr}"


def build(source: pathlib.Path, folder: pathlib.Path, optimized: bool = False) -> pathlib.Path:
    """Builds the file `source` as the module `example` in `folder`, and returns the program."""
    folder.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, folder / "main.go")
    run(folder, "mod", "init", "example")
    run(folder, "mod", "tidy")
    run(folder, "build", *(["-gcflags=all=-dwarf=false"] if optimized else []))
    return folder / "example"


def compile_packages() -> None:
    """Fills the build cache, after which a test's program is built in seconds."""
    with tempfile.TemporaryDirectory() as name:
        source = pathlib.Path(name, "imports.go")
        imports = "".join(f'import _ "{package}"\n' for package in PACKAGES)
        source.write_text(f"package main\n{imports}func main() {{}}\n")
        build(source, source.with_name("module"))


if __name__ == "__main__":
    compile_packages()
