"""Take-overs of etcd directories with missing parts, and etcd's view of a snapshot with a raised revision."""

import json
import shlex
import shutil
import subprocess

import pytest
import stores
from harness import Member
from member_tools import succeed

pytestmark = pytest.mark.etcd


def stopped_etcd(folder, *flags: str) -> Member:
    """Returns the member that would take over from an etcd with the keys k0 to k9."""
    with Member("etcd", list(flags), data_dir=str(folder), release="3.5") as member:
        for number in range(10):
            succeed(member, "put", f"k{number}", "1")
        member.stop()
    member.kind = "martlet"
    return member


def refusal(member: Member) -> str:
    done = subprocess.run(member.command(), capture_output=True, text=True, timeout=20, check=False)
    assert done.returncode == 1, done
    return done.stderr


def assert_has_the_keys(member: Member) -> None:
    with member:
        assert len(succeed(member, "get", "k", "--prefix", "--keys-only").stdout.split()) == 10


@pytest.mark.parametrize("is_log_elsewhere", [False, True])
def test_a_whole_log_replaces_the_snapshot_directory(is_log_elsewhere, tmp_path):
    member = stopped_etcd(tmp_path, *([f"--wal-dir={tmp_path}/wal"] if is_log_elsewhere else []))
    shutil.rmtree(tmp_path / "data/member/snap")
    assert_has_the_keys(member)
    assert_has_the_keys(member)


def test_a_deleted_snapshot_directory_is_reported_like_a_deleted_database(tmp_path):
    member = stopped_etcd(tmp_path, "--snapshot-count=3")
    (tmp_path / "data/member/snap/db").unlink()
    words = ["migrate", "take-over", f"--data-dir={tmp_path}/data"]
    expected = stores.martletutl(*words, check=False).stderr
    assert "is missing, empty or older" in expected and "snapshot restore" in expected
    shutil.rmtree(tmp_path / "data/member/snap")
    assert stores.martletutl(*words, check=False).stderr == expected
    assert "is missing, empty or older" in refusal(member)


def test_a_lost_log_and_links_without_a_target(tmp_path):
    member = stopped_etcd(tmp_path)
    folder = tmp_path / "data/member"
    shutil.rmtree(folder / "wal")
    for _ in ("missing", "empty"):
        message = refusal(member)
        assert "no write-ahead log found" in message and "--skip-hash-check" in message
        (folder / "wal").mkdir(exist_ok=True)
    restored = Member("martlet", data_dir=str(tmp_path / "restored"))
    stores.martletutl(*shlex.split(message.split("`")[1])[1:], *stores.founding(restored))
    assert_has_the_keys(restored)

    for name in ("snap", "wal"):
        shutil.rmtree(folder / name)
        (folder / name).symlink_to(tmp_path / "unmounted" / name)
    assert "if it is a link" in refusal(member)


def test_etcd_sees_a_raised_revision(tmp_path):
    def revision(name: str) -> int:
        return json.loads(stores.offline("3.5", "snapshot", "status", tmp_path / name, "-w", "json").stdout)["revision"]

    with Member("martlet") as member:
        succeed(member, "put", "k", "1")
        stores.save(member, tmp_path / "first")
    bump = ["--bump-revision=1000", "--mark-compacted"]
    member = Member("martlet", data_dir=str(tmp_path / "martlet"))
    stores.martletutl("snapshot", "restore", tmp_path / "first", *bump, *stores.founding(member))
    with member:
        stores.save(member, tmp_path / "second")
    assert revision("second") == revision("first") + 1000

    etcd = Member("etcd", data_dir=str(tmp_path / "etcd"), release="3.5")
    stores.offline("3.5", "snapshot", "restore", tmp_path / "second", *bump, *stores.founding(etcd))
    with etcd:
        found = json.loads(succeed(etcd, "get", "", "--prefix", "-w", "json").stdout)
    assert (found["header"]["revision"], found["count"]) == (revision("first") + 2000, 1)
