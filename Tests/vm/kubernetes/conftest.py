import pytest
from node import PROGRAMS
from support.artifacts import release  # noqa: F401


@pytest.fixture(scope="session", autouse=True)
def installed():
    if not PROGRAMS.is_dir():
        pytest.skip("Tests/vm/run installs Kubernetes only if micromamba is installed")
