"""An application gets the client as this checkout builds it, and none of the server."""

import json
import pathlib
import shutil
import subprocess

import pytest
from harness import ROOT

pytestmark = pytest.mark.slow


def targets_in(folder: pathlib.Path) -> dict[str, dict]:
    folder.mkdir(parents=True)
    shutil.copy(ROOT / "Package.swift", folder)
    manifest = json.loads(subprocess.check_output(["swift", "package", "dump-package"], cwd=folder))
    return {target["name"]: target for target in manifest["targets"]}


@pytest.fixture(scope="module")
def targets(tmp_path_factory):
    return targets_in(tmp_path_factory.mktemp("clone") / "martlet")


@pytest.mark.exhaustive
def test_the_manifest_is_the_same_in_any_folder(targets, tmp_path):
    assert targets_in(tmp_path / "checkouts/martlet") == targets


def test_the_client_needs_only_these_targets(targets):
    def needs(name: str) -> set[str]:
        local = [each.get("target") or each.get("byName") for each in targets[name]["dependencies"]]
        return {name.replace("Martlet", "")}.union(*(needs(each[0]) for each in local if each))

    assert needs("MartletClient") == {
        "Client", "Base", "Crypto", "Discovery", "Events", "Files", "HTTP2", "Proto", "RPC", "Sockets", "TLS", "X509",
        "URLs", "CProto", "COpenSSLExit", "CResolver",
        # The system libraries that the client's guide names.
        "CLibcrypto", "CNghttp2", "CProtobufC", "CZlib"}
