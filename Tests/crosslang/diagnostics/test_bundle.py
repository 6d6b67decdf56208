"""`martletctl debug bundle`: what it contains, and what it must not."""

import base64
import json
import pathlib
import re
import tarfile

import pytest
from cluster_load import eventually
from harness import Member, free_port
from managed import ManagedCluster
from support.ctl import ctl
from support.status import Operator

pytestmark = pytest.mark.slow


def unpacked(file: pathlib.Path) -> dict[str, str]:
    with tarfile.open(file, "r:gz") as archive:
        return {entry.name.removeprefix("martlet-bundle/"): archive.extractfile(entry).read().decode() for entry in archive}


def found(secret: str, files: dict[str, str]) -> set[str]:
    forms = [secret, secret.encode().hex(), *(base64.b64encode(secret[skip:].encode())[:-4].decode() for skip in range(3))]
    return {name.split("/")[0] for name, text in files.items() if any(form in text for form in forms)}


def test_a_bundle_has_no_secrets_and_needs_no_quorum(tmp_path):
    file, key = tmp_path / "bundle.tar.gz", tmp_path / "data.key"
    key.write_text("5ec2e7" * 10 + "abcd")
    key.chmod(0o600)
    flags = ["--warning-unary-request-duration=1us", f"--encryption-key-file={key}", "--audit-log=/dev/null",
             "--audit-reads=/planted-name/"]
    with ManagedCluster(3, flags=flags) as cluster:
        first = cluster.members[0]

        def bundle(*flags: str) -> dict[str, str]:
            cluster.ctl("debug", "bundle", str(file), *flags, at=first)
            return unpacked(file)

        cluster.ctl("user", "add", "app:planted-password")
        cluster.ctl("limit", "set", "--prefix=/planted-name/", "--keys=1")
        cluster.ctl("setting", "set", "audit-reads", "/planted-name/other")
        secrets = ["planted-value", "planted-password", cluster.invite(), key.read_text(), "PRIVATE KEY"]
        secrets += re.findall(r"BEGIN.*PRIVATE KEY-+\s+(\S+)", "".join(path.read_text() for path in first.data.glob("tls/*key*")))
        cluster.ctl("put", "/planted-name/k", "planted-value")
        Operator(cluster).wait_for_code("limit-nearly-reached")

        def complete(*flags: str) -> dict[str, str]:
            return eventually("a bundle", lambda: "Missing" not in (files := bundle(*flags))["README.txt"] and files)

        plain, named = complete(), complete("--key-names")
        assert found("planted-name", named) >= {"status.txt", "status.json", "settings.txt", "slow.json"}
        assert found("planted-name", plain) == set() and "limit-nearly-reached" in plain["status.txt"]
        assert [secret for secret in secrets if found(secret, plain) or found(secret, named)] == []
        assert sum("martlet_memory_held_bytes" in text for text in plain.values()) == 3
        assert re.search(r"(?m)^a: \S+ warn\w* request stats \(\d+ times since", plain["warnings.txt"]), plain["warnings.txt"]
        assert file.stat().st_size < 100_000

        for member in cluster.members[1:]:
            member.kill()
        files = bundle()
        assert json.loads(files["status.json"])["has_quorum"] is False
        assert {"settings.txt", "slow.json", "load/client.json"} <= files.keys()
        assert re.findall(r"Missing: the metrics of (\w+)", files["README.txt"]) == [each.name for each in cluster.members[1:]]


def test_a_bundle_without_a_server_says_so(tmp_path):
    words = ["debug", "bundle", f"--endpoints=127.0.0.1:{free_port()}"]
    assert ctl(*words, str(tmp_path / "b")).returncode == 1
    assert "connection refused" in unpacked(tmp_path / "b")["README.txt"]
    assert "No such file" in ctl(*words, str(tmp_path / "missing/b")).stderr
    assert ctl(*words).returncode == 128


@pytest.mark.etcd
def test_a_bundle_of_etcd(tmp_path):
    with Member("etcd") as member:
        assert "does not report load" in ctl("debug", "bundle", f"--endpoints={member.endpoint}", str(tmp_path / "b")).stderr
    assert found("etcd_server_has_leader", unpacked(tmp_path / "b")) == {"metrics"}
