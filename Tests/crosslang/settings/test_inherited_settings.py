"""Settings survive restores, recoveries and promotions, but the new cluster leaves the original's backup alone."""

import contextlib
import pathlib
import shutil
import subprocess

import backups
import pytest
from cluster_load import eventually
from harness import Member
from managed import ManagedCluster
from member_tools import fail, succeed, tool
from support.settings import audit_lines, audit_path, parse, values
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.slow

PAUSED = "the backup is paused"


@pytest.fixture
def primary(tmp_path):
    with Member("martlet", [f"--setting-dirs={tmp_path}"]) as member:
        for name, value in [("backup-url", f"file://{tmp_path}/backup"), ("audit-log", "audit.log"),
                            ("quota-backend-bytes", "1GiB")]:
            succeed(member, "setting", "set", name, value)
        succeed(member, "put", "k", "v")
        backups.wait_for_backup(member, tmp_path / "backup")
        yield member


def contents(directory: pathlib.Path) -> dict[str, int]:
    return {str(path): path.stat().st_mtime_ns for path in directory.rglob("*")}


def from_snapshot(primary: Member, copy: Member, tmp_path: pathlib.Path) -> None:
    succeed(primary, "snapshot", "save", f"{tmp_path}/snapshot.db")
    subprocess.run([tool("martletutl"), "snapshot", "restore", f"{tmp_path}/snapshot.db", f"--name={copy.name}",
                    f"--data-dir={copy.directory}/data", f"--initial-cluster={copy.name}={copy.peer_url}",
                    f"--initial-advertise-peer-urls={copy.peer_url}"], check=True, capture_output=True)
    primary.stop()


def from_backup(primary: Member, copy: Member, tmp_path: pathlib.Path) -> None:
    primary.stop()
    backups.restore(copy, f"file://{tmp_path}/backup")


def from_directory(primary: Member, copy: Member, _: pathlib.Path) -> None:
    primary.stop()
    shutil.copytree(f"{primary.directory}/data", f"{copy.directory}/data", symlinks=True)
    copy.flags.append("--force-new-cluster")


@pytest.mark.parametrize("make", [from_snapshot, from_backup, from_directory])
def test_a_copy_has_the_settings_and_a_paused_backup(primary, tmp_path, make):
    with contextlib.closing(Member("martlet", [f"--setting-dirs={tmp_path}"])) as copy:
        make(primary, copy, tmp_path)
        before = contents(tmp_path / "backup")
        copy.start()
        assert values(copy, "quota-backend-bytes") == {"m1": ("1073741824", "setting")}
        assert values(copy, "backup-url") == {"m1": ("", "default")}
        # It would prune everything, if it could.
        succeed(copy, "setting", "set", "backup-retention", "1s", "--force")
        succeed(copy, "put", "copied", "v")
        eventually("the line", lambda: any(line.get("key") == "copied" for line in audit_lines(copy)))
        Operator(copy).wait_for_problem(PAUSED)
        copy.stop()
        copy.start()
        succeed(copy, "setting", "set", "backup-url", f"file://{tmp_path}/copy")
        backups.wait_for_backup(copy, tmp_path / "copy")
        assert contents(tmp_path / "backup") == before


def test_a_standby_waits_for_its_promotion(primary, tmp_path):
    url = f"file://{tmp_path}/backup"
    with Member("martlet", [f"--standby-of={url}", f"--setting-dirs={tmp_path}"], name="standby") as standby:
        succeed(primary, "setting", "set", "quota-backend-bytes", "3GiB")
        eventually("the setting", lambda: "3221225472" in succeed(standby, "setting", "list").stdout)
        assert values(standby, "quota-backend-bytes") == {"standby": ("0", "default")}
        fail(standby, "read-only standby", "setting", "unset", "backup-url")
        assert not audit_path(standby).exists()
        primary.stop()
        before = contents(tmp_path / "backup")
        succeed(standby, "standby", "promote", "--yes")
        succeed(standby, "put", "promoted", "v")
        assert values(standby, "quota-backend-bytes") == {"standby": ("3221225472", "setting")}
        eventually("the line", lambda: any(line.get("key") == "promoted" for line in audit_lines(standby)))
        Operator(standby).wait_for_problem(PAUSED)
        assert contents(tmp_path / "backup") == before


@pytest.mark.exhaustive
def test_the_backup_resumes_after_a_disaster(primary, tmp_path):
    primary.kill()
    with ManagedCluster(0, flags=[f"--setting-dirs={tmp_path}"]) as cluster:
        member = cluster.member("a", flags=["--keep-data"])
        backups.backup("restore", f"--from=file://{tmp_path}/backup", f"--data-dir={member.data}")
        member.start()
        remedy(cluster, PAUSED, {"If the original cluster is gone": Step.run})
        assert " ago, at revision" in cluster.ctl("status").stdout
        assert len({item.history for item in backups.objects(tmp_path / "backup")}) == 2
        # The log begins after the restore, so these get the settings in a snapshot.
        cluster.join("b")
        cluster.join("r", "--read-replica")
        listing = cluster.eventually("setting", "list", "-w", "json")
        used = (f"file://{tmp_path}/backup", "setting")
        assert parse(listing, "backup-url") == {"a": used, "b": used, "r": ("", "default")}
        assert parse(listing, "audit-log") == dict.fromkeys("abr", ("audit.log", "setting"))
