"""The list of mutations follows the sources."""

import sys

import pytest
from harness import ROOT
from support.artifacts import output


@pytest.mark.slow
def test_every_mutation_has_its_text_and_its_test():
    output(sys.executable, ROOT / "Tests/mutations/run", "--check")
