"""`edit` asks before it saves a value that was valid JSON or YAML, and no longer is."""

import os
import pathlib
import pty
import subprocess

import pytest
from harness import Member
from member_tools import tool
from support.unlinted import SECONDS_MAX, Store

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def member():
    with Member("martlet") as running:
        yield running


@pytest.fixture
def store(member, tmp_path):
    store = Store(member, tmp_path)
    store("put", "config", '{"port": 80}')
    return store


def editor(folder: pathlib.Path, *texts: str) -> str:
    """A program that saves the next text each time it runs."""
    (folder / "texts").write_text("".join(f"{text}\n" for text in texts))
    path = folder / "editor"
    path.write_text(f'#!/bin/sh\nhead -n 1 {folder}/texts > "$1" && sed -i 1d {folder}/texts\n')
    path.chmod(0o755)
    return str(path)


def test_a_script_needs_yes(store):
    refusal = store.refused("edit", "config", EDITOR=editor(store.folder, '{"port": 81'))
    assert "was valid JSON" in refusal and "--yes" in refusal
    assert pathlib.Path(refusal.split("your changes are saved in ")[1].strip()).read_text() == '{"port": 81\n'
    assert store.all() == {"config": '{"port": 80}'}
    store("edit", "config", EDITOR=editor(store.folder, '{"port": 81}'))
    store("edit", "config", "--yes", EDITOR=editor(store.folder, "[broken"))
    store("edit", "config", EDITOR=editor(store.folder, "[still broken"))
    assert store.all() == {"config": "[still broken"}


@pytest.mark.parametrize(("typed", "stored"), [("y\n", "{broken"), ("n\ny\n", "{}"), ("\n\n", '{"port": 80}')])
def test_a_person_can_save_edit_again_or_give_up(store, typed, stored):
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, typed.encode())
        environment = {"EDITOR": editor(store.folder, "{broken", "{}"), "PATH": os.defpath, "TMPDIR": str(store.folder)}
        done = subprocess.run([tool("martletctl"), f"--endpoints={store.member.endpoint}", "--command-timeout=30s", "edit", "config"],
                              stdin=terminal, env=environment, capture_output=True, text=True, timeout=SECONDS_MAX, check=False)
    finally:
        os.close(keyboard)
        os.close(terminal)
    assert "Save it anyway? [y/N]" in done.stderr
    assert (done.returncode, store.all()) == (3 if typed == "\n\n" else 0, {"config": stored})
