"""The flag of the packaging scripts removes an injected bug, and their check finds one that is left."""

import subprocess

import pytest
from harness import ROOT

pytestmark = pytest.mark.packaging

SITE = """\
import MartletInjection
if InjectedBug.lostVote.isOn { print("the wrong algorithm runs") }
"""


@pytest.mark.parametrize("is_packaged", [False, True])
def test_only_a_packaged_program_lacks_the_bug(tmp_path, monkeypatch, is_packaged):
    monkeypatch.syspath_prepend(ROOT / "Sources/Packaging")
    import programs

    (tmp_path / "main.swift").write_text(SITE)
    compiler = ["swiftc", "-O", "-wmo", "-package-name", "martlet", *[programs.WITHOUT_BUGS] * is_packaged]
    sources = (ROOT / "Sources/Support/Injection").glob("*.swift")
    for words in (["-c", "-emit-module", "-module-name", "MartletInjection", *sources],
                  ["-I.", "main.swift", "MartletInjection.o", "-o", "main"]):
        subprocess.run([*compiler, *words], cwd=tmp_path, check=True)
    found = programs.injected_bugs(tmp_path / "main")
    assert found == [] if is_packaged else {"lostVote", "InjectedBug"} <= set(found)
    assert (b"the wrong algorithm" in (tmp_path / "main").read_bytes()) != is_packaged
