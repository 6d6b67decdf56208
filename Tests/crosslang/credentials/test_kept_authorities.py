"""A restore and a standby keep the authorities, so that clients keep their files."""

import json
import pathlib
import subprocess

import managed
import pytest
from cluster_load import eventually
from managed import ManagedCluster, ManagedMember
from support.credentials import add_user, authority_secrets, files_with, issue, wait_until_rejected
from support.status import Operator

pytestmark = pytest.mark.slow


def utl(*arguments: object) -> str:
    done = subprocess.run([managed.program("martletutl"), *map(str, arguments)], capture_output=True, text=True,
                          check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def revision(cluster: ManagedCluster, *put: str) -> int:
    return json.loads(cluster.ctl("put", *put, "-w=json").stdout)["header"]["revision"]


def wait_for_backup(backup: pathlib.Path, wanted: int) -> None:
    eventually("the backup", lambda: utl("backup", "verify", f"--from=file://{backup}", f"--rev={wanted}"), pause=0.2)


@pytest.mark.exhaustive
def test_all_machines_are_lost(tmp_path):
    backup, key = tmp_path / "backup", tmp_path / "recovery.key"
    backup.mkdir()
    with ManagedCluster(3, flags=[f"--backup-url=file://{backup}"]) as lost:
        add_user(lost, "app")
        app, revoked = issue(lost, "app", tmp_path / "app"), issue(lost, "app", tmp_path / "revoked")
        used = lost.members[2].token
        assert "does not contain the certificate authorities" in lost.eventually("status")
        early = revision(lost, "load", "early")
        assert "Created" in lost.ctl("authority", "recovery-key", str(key)).stdout
        lost.ctl("certificate", "revoke", f"--file={revoked.certificate}", "--yes")
        wait_for_backup(backup, revision(lost, "load", "late"))
        lost.ctl("snapshot", "save", str(tmp_path / "snapshot.db"), at=lost.members[0])
        assert not files_with(authority_secrets(lost.members[0]), tmp_path / "snapshot.db", lost.members[0].data / "member")
        port = lost.members[0].port

    def restored(cluster: ManagedCluster, *source: object) -> ManagedMember:
        member = cluster.member("a", flags=["--keep-data", f"--recovery-key-file={key}"])
        member.port = port
        utl(*source, f"--data-dir={member.data}")
        return member

    def check(cluster: ManagedCluster, value: str) -> None:
        member = cluster.members[0]
        assert cluster.ctl(*app.flags, "get", "load", at=member).stdout == f"load\n{value}\n"
        assert not revoked.is_accepted(member)

    # A point before the recovery key and the revocation.
    with ManagedCluster(0) as cluster:
        restored(cluster, "backup", "restore", f"--from=file://{backup}", f"--rev={early}").start()
        check(cluster, "early")
    with ManagedCluster(0) as cluster:
        member = restored(cluster, "snapshot", "restore", tmp_path / "snapshot.db")
        (tmp_path / "wrong.key").write_text("12" * 32)
        assert "does not have the recovery key" in member.fails(f"--recovery-key-file={tmp_path}/wrong.key")
        member.start()
        check(cluster, "late")
    with ManagedCluster(0) as cluster:
        member = restored(cluster, "snapshot", "restore", tmp_path / "snapshot.db")
        member.flags = ["--keep-data"]
        member.start()
        assert not app.is_accepted(member) and issue(cluster, "app", tmp_path / "other").is_accepted(member)
    with ManagedCluster(0, flags=[f"--backup-url=file://{backup}"]) as cluster:
        member = restored(cluster, "backup", "restore", f"--from=file://{backup}").start()
        check(cluster, "late")
        key.unlink()
        member.stop()
        member.start(command=member.plain_command())
        cluster.join("b")
        assert "has been revoked" in cluster.member("c", used).fails()
        cluster.members.pop().close()
        Operator(cluster).wait_until_healthy()
        eventually("a verified backup", lambda: "verified" in cluster.ctl("status").stdout)


@pytest.mark.exhaustive
def test_a_standby_follows_revocations_and_rotations_and_is_promoted(tmp_path):
    backup, key = tmp_path / "backup", tmp_path / "recovery.key"
    backup.mkdir()
    with ManagedCluster(1, flags=[f"--backup-url=file://{backup}"]) as primary, ManagedCluster(0) as site:
        add_user(primary, "app")
        old, revoked = issue(primary, "app", tmp_path / "old"), issue(primary, "app", tmp_path / "revoked")
        wait_for_backup(backup, revision(primary, "load", "v"))
        standby = site.member("s", flags=[f"--standby-of=file://{backup}"])
        assert "--recovery-key-file" in standby.fails()
        primary.ctl("authority", "recovery-key", str(key))
        wait_for_backup(backup, revision(primary, "load", "v"))
        standby.flags.append(f"--recovery-key-file={key}")
        standby.start()
        assert site.ctl(*old.flags, "get", "load", "--consistency=s", at=standby).stdout == "load\nv\n"

        assert revoked.is_accepted(standby)
        primary.ctl("certificate", "revoke", f"--file={revoked.certificate}", "--yes")
        wait_until_rejected(revoked, standby)
        primary.ctl("authority", "rotate")
        new = issue(primary, "app", tmp_path / "new")
        primary.ctl("authority", "retire", "--yes")
        wait_until_rejected(old, standby)
        primary.members[0].kill()
        standby.stop()
        standby.start()
        site.eventually("standby", "status")
        site.ctl("standby", "promote", "--yes")
        site.ctl(*new.flags, "put", "load", "promoted", at=standby)
        assert not old.is_accepted(standby)
        site.join("t")
        Operator(site).wait_until_healthy()


def test_a_standby_replaces_its_administrators_revoked_certificate(tmp_path):
    backup, key = tmp_path / "backup", tmp_path / "recovery.key"
    backup.mkdir()
    with ManagedCluster(1, flags=[f"--backup-url=file://{backup}"]) as primary, ManagedCluster(0) as site:
        primary.ctl("authority", "recovery-key", str(key))
        stolen = issue(primary, "root", tmp_path / "stolen")
        wait_for_backup(backup, revision(primary, "load", "v"))
        standby = site.member("s", flags=[f"--standby-of=file://{backup}", f"--recovery-key-file={key}"]).start()
        assert stolen.is_accepted(standby)
        primary.ctl("certificate", "revoke", "--user=root", "--yes")
        wait_until_rejected(stolen, standby)
        primary.members[0].kill()
        site.eventually("standby", "status")
        site.ctl("standby", "promote", "--yes")
        site.ctl("put", "load", "promoted")
        assert not stolen.is_accepted(standby)
