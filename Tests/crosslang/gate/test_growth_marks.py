"""The benchmark at two sizes marks the right rows, and finds operations without a case."""

import sys

import pytest
from harness import ROOT

sys.path.append(str(ROOT / "Tests/compare"))
from growth import inventory
from growth.meter import Cost
from growth.report import Row, marks

pytestmark = pytest.mark.slow


def row(*cpu: float, is_own: bool = True, tool_cpu: float = 0) -> Row:
    return Row("", [Cost(seconds=each, server_cpu=each, tool_cpu=tool_cpu) for each in cpu], is_own=is_own)


@pytest.mark.parametrize("rows, expected", [
    ([row(0.1, 1.4)], [[]]),
    ([row(0.1, 1.6, tool_cpu=5)], [["grows"]]),
    ([row(0.001, 0.04)], [[]]),
    ([row(0.1, 1), row(0.1, 9, is_own=False)], [[], []]),
    ([row(0.1, 1), row(0.1, 9)], [[], ["grows"]]),
    ([row(0.1, 1), row(0.1, 0.8, is_own=False)], [["slower"], []]),
    ([row(0.02, 0.1), row(0.01, 0.1, is_own=False)], [[], []]),
    ([row(0.1, 1), Row("", failure="late", has_timed_out=True)], [[], []]),
    ([Row("", failure="late", has_timed_out=True, is_own=True), Row("", failure="wrong")], [["failed"], ["failed"]]),
])
def test_marks(rows, expected):
    assert [marks(each, rows) for each in rows] == expected


def test_an_operation_needs_a_case_or_a_reason():
    assert {"export", "martletutl backup get", "console level"} <= set(inventory.unaccounted(set()))
    missing = inventory.unaccounted({"martletctl export k/", "martletutl backup get k/", "console level"})
    assert not {"export", "martletutl backup get", "console level", "version", "setting set"} & set(missing)
    assert {"cluster export", "martletutl backup list", "console export"} <= set(missing)
