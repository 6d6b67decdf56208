"""The certificates, join tokens and recovery keys of the last release work with this one, and the reverse."""

import subprocess

import pytest
from managed import ManagedCluster, ManagedMember, program
from support.credentials import add_user, issue, wait_until_rejected
from support.releases import run_release

# The last release can join only a cluster at its own level.
HOLD = "--max-feature-level=8"


def start(member: ManagedMember, is_released: bool) -> ManagedMember:
    return (run_release(member) if is_released else member).start()


@pytest.mark.release
@pytest.mark.parametrize("is_founder_released", [True, False])
def test_a_mixed_cluster_and_its_restore(tmp_path, is_founder_released):
    key, snapshot = tmp_path / "recovery.key", tmp_path / "snapshot.db"
    with ManagedCluster(0) as cluster:
        first = start(cluster.member("a", flags=[HOLD]), is_founder_released)
        add_user(cluster, "app")
        clients = [issue(cluster, "app", tmp_path / "a")]
        cluster.ctl("authority", "recovery-key", str(key))
        second = start(cluster.member("b", cluster.invite()), not is_founder_released)
        clients.append(issue(cluster, "app", tmp_path / "b", f"--endpoints={second.endpoint}"))
        for files in clients:
            for member in (first, second):
                cluster.eventually(*files.flags, "put", "load", "v", at=member)
        cluster.ctl("snapshot", "save", str(snapshot), at=first)
    with ManagedCluster(0) as cluster:
        member = cluster.member("a", flags=["--keep-data", f"--recovery-key-file={key}"])
        subprocess.run([program("martletutl"), "snapshot", "restore", snapshot, f"--data-dir={member.data}"], check=True)
        start(member, not is_founder_released)
        for files in clients:
            assert cluster.ctl(*files.flags, "get", "load", at=member).stdout == "load\nv\n"


@pytest.mark.release
@pytest.mark.parametrize("is_released", [True, False])
def test_a_restore_keeps_all_successors_of_a_certificate_revoked(tmp_path, is_released):
    key, snapshot = tmp_path / "recovery.key", tmp_path / "snapshot.db"
    with ManagedCluster(1) as cluster:
        add_user(cluster, "app")
        cluster.ctl("authority", "recovery-key", str(key))
        kept, stolen = (issue(cluster, "app", tmp_path / name) for name in ("kept", "stolen"))
        kept_successor, successor = kept.copy(tmp_path / "kept-successor"), stolen.copy(tmp_path / "successor")
        for files in (kept_successor, successor):
            cluster.eventually(*files.flags, "certificate", "renew", "--force", at=cluster.members[0])
        cluster.ctl("certificate", "revoke", f"--file={stolen.certificate}", "--yes")
        later = issue(cluster, "app", tmp_path / "later")
        cluster.ctl("snapshot", "save", str(snapshot))
    if is_released:
        # Only the server of the last release is built. Its martletutl would ignore this record.
        snapshot.write_bytes(snapshot.read_bytes().replace(b"martletCredentials9", b"martletCredentials?"))
    with ManagedCluster(0) as cluster:
        member = cluster.member("a", flags=["--keep-data", f"--recovery-key-file={key}"])
        subprocess.run([program("martletutl"), "snapshot", "restore", snapshot, f"--data-dir={member.data}", "--skip-hash-check"],
                       check=True)
        start(member, is_released)
        for files in (stolen, successor):
            wait_until_rejected(files, member)
        assert kept.is_accepted(member) and later.is_accepted(member)
        assert is_released or kept_successor.is_accepted(member)
