"""The programs that people install, and how they are built and called."""

import functools
import pathlib
import re
import subprocess
import sys

ROOM = pathlib.Path(__file__).resolve().parent
ROOT = ROOM.parents[1]
SUMMARIES = {"martlet": "etcd v3 server", "martletctl": "command-line client for Martlet and etcd",
             "martletutl": "offline tool for snapshots and data directories"}
PROGRAMS = list(SUMMARIES)
# What the package calls the programs besides.
ETCD_NAMES = {"martlet": "etcd", "martletctl": "etcdctl", "martletutl": "etcdutl"}


def fail(reason: str):
    sys.exit(f"{pathlib.Path(sys.argv[0]).name}: {reason}")


def output(*command, folder: str | None = None) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False, cwd=folder)
    if done.returncode != 0:
        fail(f"{' '.join(map(str, command))}: {done.stdout}{done.stderr}")
    return done.stdout


def build(*options, root: pathlib.Path = ROOT) -> pathlib.Path:
    """Builds the programs; returns the directory that they are in."""
    command = ["swift", "build", "-c", "release", "--package-path", root, *options]
    for program in PROGRAMS:
        if subprocess.run([*command, "--product", program], check=False).returncode != 0:
            fail(f"{program} failed to build")
    return pathlib.Path(output(*command, "--show-bin-path").strip())


@functools.cache
def release(name: str) -> str:
    text = (ROOT / "Sources/Support/Base/Release.swift").read_text()
    return re.search(rf'static let {name} = "([^"]+)"', text)[1]


def version() -> str:
    return release("martlet")


def etcd_version() -> str:
    """The release of etcd that Martlet is like."""
    return release("etcdCompatible")
