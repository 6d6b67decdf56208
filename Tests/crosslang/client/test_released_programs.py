"""The Swift programs that the last release documents compile unchanged."""

import pathlib
import re
import subprocess
import textwrap

import pytest
from harness import ROOT, martlet_binary
from runner.releases import COMMIT
from support.git import git

pytestmark = pytest.mark.slow

# The tests of each release check that its README, guides and articles show the passages in this folder.
SAMPLES = "Tests/Client/MartletClientTests"


def passages(source: str) -> set[str]:
    return {textwrap.dedent(text) for text in re.findall(r"^ *// begin\n(.*?)^ *// end$", source, re.MULTILINE | re.DOTALL)}


def type_check(program: str, folder: pathlib.Path) -> subprocess.CompletedProcess:
    build = pathlib.Path(martlet_binary()).resolve().parent
    folders = [*build.glob("*.build"), ROOT / "Sources/Support/C", *build.glob("../../checkouts/*/Sources")]
    maps = [file for each in folders if not each.name.endswith("-tool.build") for file in each.rglob("module.modulemap")]
    options = [word for file in maps for word in ("-Xcc", f"-fmodule-map-file={file}", "-Xcc", f"-I{file.parent}")]
    (folder / "main.swift").write_text(program)
    return subprocess.run(["swiftc", "-typecheck", "-swift-version", "6", "-I", build / "Modules", *options, folder / "main.swift"],
                          capture_output=True, text=True, check=False)


def test_the_tests_still_compile_every_passage():
    """If a page changes its program, keep the former passage in a file other than `*Article.swift` until the next release."""
    files = git(ROOT, "grep", "-l", "// begin", COMMIT, "--", SAMPLES).splitlines()
    released = set().union(*(passages(git(ROOT, "show", file)) for file in files))
    current = set().union(*(passages(file.read_text()) for file in (ROOT / SAMPLES).rglob("*.swift")))
    assert len(released) > 40
    assert released - current == set()


@pytest.mark.parametrize("name", ["job-queue", "rate-limiter"])
def test_an_example_compiles(name, tmp_path):
    done = type_check(git(ROOT, "show", f"{COMMIT}:Sources/Client/Examples/{name}/main.swift"), tmp_path)
    assert done.returncode == 0, done.stderr
