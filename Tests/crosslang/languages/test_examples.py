"""The commands of other-languages.md build the programs in proto/examples, and run them with and without TLS."""

import pytest
from guide_blocks import PAGES, blocks, section_blocks
from runner.steps import ROOT
from support.unlinted import run_page

pytestmark = [pytest.mark.root, pytest.mark.tools]

GUIDE = ROOT / "Sources/Guides/other-languages.md"


def check_guide(*part: str, languages: int) -> None:
    """The guide shows the output once, but every language must print it."""
    done = run_page(GUIDE, *part)
    assert done.returncode == 0, f"{done.stdout}{done.stderr}"
    plain = section_blocks(GUIDE, "Python")[0].output
    with_tls = "member a https://127.0.0.1:2379\n" + plain.partition("\n")[2]
    assert done.stdout.count(plain) == done.stdout.count(with_tls) == languages, done.stdout


def test_python_and_go():
    check_guide(languages=2)


@pytest.mark.languages
def test_all_languages():
    check_guide("languages", languages=5)


def test_no_block_is_in_a_part_that_does_not_run_it():
    parts = {(page, block.options["part"]) for page in PAGES for block in blocks(page) if "part" in block.options}
    assert parts == {(GUIDE, "languages")}
