"""The programs that people install, and how they are built and called."""

import functools
import os
import pathlib
import re
import subprocess
import sys
import tempfile

ROOM = pathlib.Path(__file__).resolve().parent
ROOT = ROOM.parents[1]
SUMMARIES = {"martlet": "etcd v3 server", "martletctl": "command-line client for Martlet and etcd",
             "martletutl": "offline tool for snapshots and data directories"}
PROGRAMS = list(SUMMARIES)
# What the package calls the programs besides.
ETCD_NAMES = {"martlet": "etcd", "martletctl": "etcdctl", "martletutl": "etcdutl"}
WITHOUT_BUGS = "-DMARTLET_PACKAGED"


def fail(reason: str):
    sys.exit(f"{pathlib.Path(sys.argv[0]).name}: {reason}")


def output(*command, folder: str | None = None) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False, cwd=folder)
    if done.returncode != 0:
        fail(f"{' '.join(map(str, command))}: {done.stdout}{done.stderr}")
    return done.stdout


def commit() -> str:
    """Empty outside of a clone, and if tracked files have changed."""
    if not (ROOT / ".git").exists() or output("git", "-C", ROOT, "status", "--porcelain", "--untracked-files=no"):
        return ""
    return output("git", "-C", ROOT, "rev-parse", "HEAD")[:12]


def build(*options, root: pathlib.Path = ROOT) -> pathlib.Path:
    """Builds the programs without the simulator's injected bugs; returns the directory that they are in."""
    os.environ.setdefault("MARTLET_COMMIT", commit())
    # The checkout's own build has other flags, and would be compiled again.
    scratch = root / (".build/packaged" if root == ROOT else ".build")
    command = ["swift", "build", "-c", "release", "--build-system", "native", "--package-path", root,
               "--scratch-path", scratch, "-Xswiftc", WITHOUT_BUGS, *options]
    for program in PROGRAMS:
        if subprocess.run([*command, "--product", program], check=False).returncode != 0:
            fail(f"{program} failed to build")
    binaries = pathlib.Path(output(*command, "--show-bin-path").strip())
    for program in PROGRAMS:
        if names := injected_bugs(binaries / program):
            fail(f"{program} contains injected bugs: {', '.join(names)}")
    return binaries


def injected_bugs(program: pathlib.Path) -> list[str]:
    """The traces of the simulator's bugs in the symbols and the data of a program."""
    cases = re.findall(r"case (\w+)", (ROOT / "Sources/Support/Injection/InjectedBug.swift").read_text())
    # Without debug information, which names the files and the functions that were optimized away.
    with tempfile.NamedTemporaryFile() as copy:
        output("objcopy", "--strip-debug", program, copy.name)
        content = pathlib.Path(copy.name).read_bytes().decode("latin-1")
    algorithms = "".join(file.read_text() for file in ROOT.glob("Sources/**/*InjectedBugs.swift"))
    words = [*(f"\0{case}\0" for case in cases), "InjectedBug", *re.findall(r"(?:func|var) (inject\w+)", algorithms)]
    return [word.strip("\0") for word in words if word in content]


@functools.cache
def release(name: str) -> str:
    text = (ROOT / "Sources/Support/Base/Release.swift").read_text()
    return re.search(rf'static let {name} = "([^"]+)"', text)[1]


def version() -> str:
    return release("martlet")


def etcd_version() -> str:
    """The release of etcd that Martlet is like."""
    return release("etcdCompatible")
