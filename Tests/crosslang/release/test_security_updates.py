"""Packaging warns of a pending security update for a library that it links statically."""

import importlib
import os

import pytest
from harness import ROOT

pytestmark = pytest.mark.packaging

SECURITY = "http://mirror/debian-security bookworm-security/main amd64 Packages"
MAIN = "http://mirror/debian bookworm/main amd64 Packages"


@pytest.mark.parametrize(("rows", "expected"), [
    ([("3.0.10-1", SECURITY), ("3.0.9-1", MAIN)], ["libssl-dev 3.0.9-1 has the security update 3.0.10-1"]),
    ([("3.0.10-1", MAIN), ("3.0.9-1", SECURITY), ("3.0.8-1", SECURITY)], []),
    ([], ["apt has no package lists, so pending security updates are unknown"]),
], ids=["pending", "installed", "unknown"])
def test_the_warning(monkeypatch, tmp_path, rows, expected):
    lines = "".join(f"echo 'libssl-dev | {version} | {origin}'\n" for version, origin in rows)
    (tmp_path / "apt-cache").write_text(f"#!/bin/sh\n{lines}")
    (tmp_path / "apt-cache").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.syspath_prepend(ROOT / "Sources/Packaging")
    components = importlib.import_module("components")
    warnings = components.security_warnings([components.Component("libssl-dev", "3.0.9-1", "", "", [])])
    assert [warning.partition(";")[0] for warning in warnings] == expected
