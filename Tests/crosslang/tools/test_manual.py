"""The manual is complete and current. test_guides.py runs its commands."""

import pathlib
import re
import subprocess
import urllib.request

import pytest
from harness import ROOT, martlet_binary

pytestmark = pytest.mark.slow

GUIDES = ROOT / "Sources/Guides"


def listed(*sections: str) -> list[pathlib.Path]:
    """The guides that these sections of the index link to."""
    index = (GUIDES / "index.md").read_text()
    text = "".join(index.split(f"\n## {name}\n")[1].split("\n## ")[0] for name in sections)
    return [GUIDES / name for name in re.findall(r"\]\(([\w-]+\.md)\)", text)]


def test_the_index_lists_every_page_once():
    pages = [GUIDES / "index.md", *listed("Basics", "Tasks", "Reference")]
    assert sorted(pages) == sorted(GUIDES.glob("*.md"))
    assert "](Sources/Guides/index.md)" in (ROOT / "README.md").read_text()


def test_a_task_has_commands():
    assert [page.name for page in listed("Tasks") if "```" not in page.read_text()] == []


def test_only_the_upgrade_guide_mentions_feature_levels():
    pages = [page.name for page in listed("Basics", "Tasks")
             if re.search(r"feature[\s-]level", page.read_text(), re.IGNORECASE)]
    assert pages == ["upgrade.md"]


def test_the_generated_pages_are_current(tmp_path):
    programs = pathlib.Path(martlet_binary()).parent
    subprocess.run([ROOT / "codegen/make-reference", "--programs", programs, "--output", tmp_path],
                   check=True, timeout=300)
    references = [f"{name}-reference.md" for name in ("flag", "setting", "command", "metric", "problem")]
    for page in (*references, "cluster.schema.json"):
        is_current = (tmp_path / page).read_text() == (GUIDES / page).read_text()
        assert is_current, f"{page} is outdated: run codegen/make-reference"


def test_the_reference_has_every_metric_that_a_member_serves(martlet):
    with urllib.request.urlopen(f"http://{martlet.endpoint}/metrics", timeout=30) as response:
        served = set(re.findall(r"^# TYPE (\w+) (\w+)", response.read().decode(), re.MULTILINE))
    page = (GUIDES / "metric-reference.md").read_text()
    assert served and not served - set(re.findall(r"^\| `(\w+)` \| (\w+)", page, re.MULTILINE))
