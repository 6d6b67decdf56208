"""Shared fixtures. A test module takes one with an assignment, such as `api = fixtures.api`."""

import pytest
from cluster_load import API

from support import slow_sync


@pytest.fixture(scope="session")
def api(stubs) -> API:
    return API()


@pytest.fixture(scope="session")
def sync_program(tmp_path_factory) -> str:
    """For `FaultyDisk`."""
    return slow_sync.build(tmp_path_factory.mktemp("slow-sync"))
