"""The files of a release: those in MARTLET_RELEASE_DIR, or a draft that all test processes share."""

import fcntl
import os
import pathlib
import subprocess
from collections.abc import Callable

import pytest
from harness import ROOT, martlet_binary

RELEASE = ROOT / "Sources/Packaging/release"


def output(*command, **options) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=900, check=False, **options)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def only(folder: pathlib.Path, pattern: str) -> pathlib.Path:
    file, = folder.glob(pattern)
    return file


def build_release(folder: pathlib.Path, *flags: str, **options) -> None:
    binaries = pathlib.Path(martlet_binary()).parent
    output(RELEASE, "--binaries", binaries, "--output", folder, *flags, **options)


def _shared(factory: pytest.TempPathFactory, name: str, fill: Callable) -> pathlib.Path:
    """A directory that is filled once in a run, by the first process that needs it."""
    base = factory.getbasetemp()
    folder = (base.parent if "PYTEST_XDIST_WORKER" in os.environ else base) / name
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            unfinished = factory.mktemp(name)
            fill(unfinished)
            unfinished.rename(folder)
    return folder


@pytest.fixture(scope="session")
def release(tmp_path_factory) -> pathlib.Path:
    if given := os.environ.get("MARTLET_RELEASE_DIR"):
        return pathlib.Path(given).resolve()
    return _shared(tmp_path_factory, "draft", lambda folder: build_release(folder, "--draft"))


@pytest.fixture(scope="session")
def unpacked(release, tmp_path_factory) -> pathlib.Path:
    """The directory that the archive holds."""
    archive = only(release, "martlet-*-linux-*.tar.gz")
    return only(_shared(tmp_path_factory, "archive", lambda to: output("tar", "-xf", archive, "-C", to)), "*")


def install_debian(suite: str, folder: pathlib.Path) -> None:
    """Only its essential packages, from this machine's mirror."""
    mirrors = output("apt-get", "indextargets", "--format", "$(REPO_URI)", "Created-By: Packages",
                     "Label: Debian", "Component: main")
    output("debootstrap", "--variant=minbase", suite, folder, mirrors.splitlines()[0])
