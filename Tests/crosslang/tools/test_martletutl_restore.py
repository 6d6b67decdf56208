"""`snapshot restore` into directories that exist, and what follows a restore."""

import json
import os
import pathlib
import subprocess

import pytest
from harness import Member, etcdctl, martlet_binary
from stores import RUN_SECONDS, founding, martletutl, save, served

pytestmark = pytest.mark.slow

TOOL = str(pathlib.Path(martlet_binary()).parent / "martletutl")


@pytest.fixture(scope="module")
def snapshot(tmp_path_factory):
    with Member("martlet") as member:
        etcdctl(member, "put", "k", "v")
        return save(member, tmp_path_factory.mktemp("snapshot") / "s.db")


def keys(directory) -> str:
    return martletutl("db", "keys", f"--data-dir={directory}").stdout


def identity(path: pathlib.Path) -> tuple[int, ...]:
    status = path.stat()
    return status.st_ino, status.st_mode, status.st_uid, status.st_gid


@pytest.mark.parametrize("name", ["parent/data", "link", "."])
def test_an_empty_directory_and_its_parent_are_left_alone(snapshot, tmp_path, name):
    data = tmp_path / "parent/data"
    data.mkdir(parents=True, mode=0o750)
    (tmp_path / "link").symlink_to(data)
    os.utime(data.parent, ns=(0, 0))
    before = identity(data)
    done = subprocess.run([TOOL, "snapshot", "restore", snapshot, f"--data-dir={name}"], text=True,
                          cwd=data if name == "." else tmp_path, capture_output=True,
                          timeout=RUN_SECONDS, check=False)
    assert done.returncode == 0, done.stderr
    assert identity(data) == before and (tmp_path / "link").is_symlink()
    assert data.parent.stat().st_mtime_ns == 0, "the parent was written to"
    assert os.listdir(data) == ["member"] and keys(data) == "k\nv\n"


@pytest.mark.root
def test_mount_points_below_a_read_only_parent(snapshot, tmp_path):
    script = """mount -t tmpfs none "$1"; cd "$1"; mkdir data wal; mount -o remount,ro "$1"
        for d in data wal; do mount -t tmpfs none $d; mkdir $d/lost+found; done
        "$2" snapshot restore "$3" --data-dir data --wal-dir wal >&2
        "$2" db keys --data-dir data; ls -A data"""
    user = [] if os.geteuid() == 0 else ["--map-root-user"]
    done = subprocess.run(["unshare", *user, "--mount", "sh", "-ec", script, "sh", tmp_path, TOOL,
                           snapshot], capture_output=True, text=True, timeout=RUN_SECONDS, check=False)
    assert (done.returncode, done.stdout) == (0, "k\nv\nlost+found\nmember\n"), done.stderr


def test_a_log_inside_an_existing_directory_after_a_killed_restore(snapshot, tmp_path):
    (tmp_path / ".martletutl-1234/member/db").mkdir(parents=True)
    martletutl("snapshot", "restore", snapshot, f"--data-dir={tmp_path}",
               f"--wal-dir={tmp_path}/logs/wal")
    assert sorted(os.listdir(tmp_path)) == ["logs", "member"] and keys(tmp_path) == "k\nv\n"


@pytest.mark.root
def test_a_failed_restore_leaves_existing_directories_empty(snapshot, tmp_path):
    for name in ("data", "wal"):
        (tmp_path / name).mkdir()
    script = 'mount -t tmpfs -o size=16k none data; "$@" 2>&1 && exit 9; ls -A data wal'
    user = [] if os.geteuid() == 0 else ["--map-root-user"]
    done = subprocess.run(["unshare", *user, "--mount", "sh", "-ec", script, "sh", TOOL, "snapshot",
                           "restore", snapshot, "--data-dir=data", "--wal-dir=wal"], cwd=tmp_path,
                          capture_output=True, text=True, timeout=RUN_SECONDS, check=False)
    assert done.returncode == 0 and "space left" in done.stdout, done
    assert done.stdout.endswith("\ndata:\n\nwal:\n"), done.stdout


def test_the_status_of_a_backup_has_the_bumped_revision(snapshot, tmp_path):
    member = served("martlet", tmp_path / "m")
    martletutl("snapshot", "restore", snapshot, *founding(member), "--bump-revision=1000",
               "--mark-compacted")
    with member:
        backup = save(member, tmp_path / "backup.db")
    status = json.loads(martletutl("snapshot", "status", backup, "-w", "json").stdout)
    assert status["revision"] == 1002


def test_an_old_log_beside_a_restored_store_is_explained(snapshot, tmp_path):
    """The restore lacks the --wal-dir that the member has."""
    member = served("martlet", tmp_path / "m")
    member.flags.append(f"--wal-dir={tmp_path}/wal")
    with member:
        for value in range(3):
            etcdctl(member, "put", "k", str(value))
        newer = save(member, tmp_path / "newer.db")
        assert member.stop() == 0
    data = tmp_path / "m/data"
    data.rename(tmp_path / "first")
    (tmp_path / "wal").rename(tmp_path / "first-wal")
    martletutl("snapshot", "restore", newer, *founding(member), f"--wal-dir={tmp_path}/wal")
    data.rename(tmp_path / "second")
    martletutl("snapshot", "restore", snapshot, *founding(member))
    try:
        assert member.start(wait=False).process.wait(RUN_SECONDS) == 1
    finally:
        member.close()
    assert "the log begins at entry" in member.log(), member.log()
    assert "the same --wal-dir as the restore" in member.log() and "truncated or replaced" in member.log()
