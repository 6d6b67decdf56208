"""A pytest plugin that orders the files for the workers of xdist, so that all workers finish at about the same time.

xdist's own order is by the number of tests. It would start a file with a single lengthy test last."""

import collections

import pytest


# After the tests of other parts have been deselected.
@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Function]) -> None:
    if hasattr(config, "workerinput"):
        counts = collections.Counter(item.path for item in items)
        lengthy = {item.path for item in items if item.get_closest_marker("lengthy")}
        items.sort(key=lambda item: (item.path not in lengthy, -counts[item.path]))
