"""The encrypted and the indexed stores in Tests/released open whole, and so do their backups."""

import hashlib
import json

import pytest
from backups import backup
from harness import ROOT, Member, etcdctl
from support.archives import extract

ARCHIVES = [pytest.param(path, id=f"{path.parent.name}-{name}", marks=marks)
            for name, marks in (("encrypted-and-backup", []), ("indexed", [pytest.mark.slow]))
            for path in sorted((ROOT / "Tests/released").glob(f"*/{name}.tar.gz"))]


@pytest.mark.parametrize("archive", ARCHIVES)
def test_all_pairs_are_there(archive, tmp_path):
    extract(archive, tmp_path)
    [files], [checksum], key = tmp_path.glob("*/member"), tmp_path.glob("*.sha256"), tmp_path / "test.key"
    files.parent.rename(tmp_path / "data")
    with Member("martlet", [f"--encryption-key-file={key}"] if key.exists() else [], data_dir=str(tmp_path)) as member:
        pairs = json.loads(etcdctl(member, "get", "", "--from-key", "-w", "json").stdout)["kvs"]
        etcdctl(member, "put", "after", "the release")
    text = json.dumps(pairs, separators=(",", ":")) + "\n"
    assert hashlib.sha256(text.encode()).hexdigest() == checksum.read_text().split()[0]
    if key.exists():
        restored = backup("get", "", f"--from=file://{tmp_path}/backup", f"--backup-key-file={key}", "-w", "json")
        assert json.loads(restored.stdout)["kvs"] == pairs
