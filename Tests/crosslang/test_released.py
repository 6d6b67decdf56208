"""What released versions wrote (Tests/released) opens whole, and can be written on."""

import gzip
import json
import os
import pathlib
import subprocess

import pytest

from harness import ROOT, Member, etcdctl, martlet_binary
from support.archives import extract

FOLDERS = sorted(path.parent for path in (ROOT / "Tests/released").glob("*/member-clean.tar.gz"))
ROOT_LOGIN, READER_LOGIN = "--user=root:rootpw", "--user=ann:annpw"


def answer(member: Member, *arguments: str) -> dict:
    return json.loads(etcdctl(member, *arguments, "-w", "json").stdout)


def without_leases(pairs: list[dict]) -> list[dict]:
    """The server chose the lease's number, another one for each of the files."""
    return [{**pair, "lease": "lease" in pair} for pair in pairs]


def check_pairs(member: Member, folder: pathlib.Path, *login: str) -> None:
    """Every pair with all that is known of it, an old revision, and the end of the history."""
    with gzip.open(folder / "expected.json.gz") as file:
        expected = json.load(file)
    found = answer(member, *login, "get", "", "--from-key")
    assert without_leases(found["kvs"]) == without_leases(expected["kvs"])
    assert len(found["kvs"]) == found["count"] == expected["count"]
    assert found["header"]["revision"] == expected["header"]["revision"]
    before = json.loads((folder / "k9-at-100.json").read_text())
    assert answer(member, *login, "get", "k9", "--rev=100")["kvs"] == before["kvs"]
    refused = etcdctl(member, *login, "get", "k9", "--rev=59", check=False)
    assert "required revision has been compacted" in refused.stderr


def check_lease(member: Member, *login: str) -> None:
    """It is there, has its key, and takes it along."""
    lease, = answer(member, *login, "lease", "list")["leases"]
    assert answer(member, *login, "get", "leased")["kvs"][0]["lease"] == lease["id"]
    shown = answer(member, *login, "lease", "timetolive", f"{lease['id']:x}", "--keys")
    assert shown["granted-ttl"] == 360_000_000 and 0 < shown["ttl"] <= 360_000_000
    assert shown["keys"] == ["bGVhc2Vk"]
    etcdctl(member, *login, "lease", "revoke", f"{lease['id']:x}")
    assert etcdctl(member, *login, "get", "leased").stdout == ""


@pytest.mark.parametrize("end", ["clean", "killed"])
@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)
def test_data_directory(folder, end, tmp_path):
    extract(folder / f"member-{end}.tar.gz", tmp_path)
    made, = tmp_path.iterdir()
    made.rename(tmp_path / "data")
    with Member("martlet", data_dir=str(tmp_path)) as member:
        check_pairs(member, folder, ROOT_LOGIN)
        # Users, what they may do, and their passwords.
        assert etcdctl(member, READER_LOGIN, "get", "k9", "--print-value-only").stdout
        for words, reason in ((["put", "k9", "x"], "permission denied"),
                              (["get", "leased"], "permission denied")):
            assert reason in etcdctl(member, READER_LOGIN, *words, check=False).stderr
        assert "authentication failed" in etcdctl(
            member, "--user=ann:other", "get", "k9", check=False).stderr
        check_lease(member, ROOT_LOGIN)
        etcdctl(member, ROOT_LOGIN, "put", "after", "the release")
        member.kill()
        member.start()
        assert etcdctl(member, ROOT_LOGIN, "get", "after", "--print-value-only").stdout \
            == "the release\n"
        assert member.stop() == 0


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)
def test_snapshot(folder, tmp_path):
    saved = tmp_path / "snap.db"
    saved.write_bytes(gzip.decompress((folder / "snap.db.gz").read_bytes()))
    program = os.path.join(os.path.dirname(martlet_binary()), "martletutl")
    member = Member("martlet", data_dir=str(tmp_path))
    subprocess.run([program, "snapshot", "restore", saved, "--keep-revision", f"--data-dir={tmp_path}/data",
                    f"--name={member.name}", f"--initial-cluster={member.name}={member.peer_url}",
                    f"--initial-advertise-peer-urls={member.peer_url}"],
                   check=True, capture_output=True)
    with member:
        check_pairs(member, folder)
        check_lease(member)
