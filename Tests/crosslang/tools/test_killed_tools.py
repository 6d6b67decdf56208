"""Offline commands that are killed between their writes never lead to a member without the data."""

import itertools
import os
import pathlib
import shutil
import subprocess
from collections.abc import Iterator

import backups
import pytest
import stores
from cluster_load import eventually
from harness import Cluster, Member, martlet_binary
from member_tools import rows, succeed, tool
from support.hung_disk import HungDisk, build_library

pytestmark = pytest.mark.slow

# The short form kills at every seventh kind of write.
STRIDE = 1 if os.environ.get("MARTLET_LONG") == "1" else 7


@pytest.fixture(scope="module")
def library(tmp_path_factory) -> pathlib.Path:
    return build_library(tmp_path_factory.mktemp("library"))


@pytest.fixture(scope="module")
def saved(tmp_path_factory) -> pathlib.Path:
    """A directory with a snapshot and a backup of the key `k`."""
    folder = tmp_path_factory.mktemp("saved")
    with Member("martlet", [f"--backup-url=file://{folder}/backup"]) as member:
        succeed(member, "put", "k", "1")
        backups.wait_for_backup(member, folder / "backup")
        succeed(member, "snapshot", "save", f"{folder}/snapshot")
    return folder


def kill_at(number: int, member: Member, words: list[str], library: pathlib.Path) -> bool:
    """Kills martletutl before its nth kind of write in the member's directory. False if it ends earlier."""
    runner = Member("martlet", data_dir=member.directory)
    runner.command = lambda: [tool("martletutl"), *words]
    with HungDisk(runner, library) as disk:
        disk.wanted = lambda _: True
        runner.start(wait=False)
        try:
            for count in itertools.count():
                eventually("a write", lambda: not disk.hanging.empty() or runner.process.poll() is not None,
                           pause=0.002)
                if disk.hanging.empty():
                    assert runner.process.returncode == 0, runner.log()
                    return False
                with disk.hanging.get()[1]:
                    if count == number:
                        runner.kill()
                        break
        finally:
            runner.close()
    return True


def kills(member: Member, original: pathlib.Path | None, words: list[str], library) -> Iterator[None]:
    """Yields after each kill. Every run begins with a copy of `original` as the data directory."""
    for number in itertools.count(0, STRIDE):
        for path in pathlib.Path(member.directory).glob("data*"):
            shutil.rmtree(path)
        if original:
            shutil.copytree(original, f"{member.directory}/data")
        if not kill_at(number, member, words, library):
            assert number > 0
            return
        yield


def assert_serves_the_key(member: Member) -> None:
    member.start()
    assert succeed(member, "get", "k").stdout == "k\n1\n"
    assert len(rows(member)) == 1
    member.kill()


@pytest.mark.parametrize("command, exists", [("backup restore", False), ("backup restore", True),
                                             ("snapshot restore", False), ("snapshot restore", True)])
def test_no_member_starts_on_an_unfinished_restore(command, exists, saved, library, tmp_path):
    member = Member("martlet", data_dir=str(tmp_path))
    source = {"backup restore": f"--from=file://{saved}/backup", "snapshot restore": f"{saved}/snapshot"}[command]
    words = [*command.split(), source, *stores.founding(member)]
    (tmp_path / "empty").mkdir()
    setup = [martlet_binary(), "init", f"--data-dir={tmp_path}/data", "--address=127.0.0.1",
             f"--client-port={member.port}", f"--peer-port={member.peer_port}", f"--admin-config={tmp_path}/admin"]
    try:
        for count, _ in enumerate(kills(member, tmp_path / "empty" if exists else None, words, library)):
            if (tmp_path / "data/member/IDENTITY").exists():
                assert_serves_the_key(member)
                continue
            for start in (member.command(), setup, [*setup, "--keep-data"])[:1 if count else 3]:
                done = subprocess.run(start, capture_output=True, text=True, timeout=20, check=False)
                assert done.returncode != 0 and "the restore of" in done.stderr, done
            stores.martletutl(*words)
            assert not list(tmp_path.glob("**/*.martletutl-*"))
        assert_serves_the_key(member)
    finally:
        member.close()


@pytest.mark.etcd
@pytest.mark.exhaustive
def test_a_killed_take_over_is_repeated(library, tmp_path):
    with Member("etcd", data_dir=str(tmp_path), release="3.5") as member:
        succeed(member, "put", "k", "1")
        member.stop()
        original = (tmp_path / "data").rename(tmp_path / "original")
        member.kind = "martlet"
        for _ in kills(member, original, ["migrate", "take-over", f"--data-dir={tmp_path}/data"], library):
            assert_serves_the_key(member)


def test_a_killed_recovery_is_repeated(library, tmp_path):
    with Cluster("martlet", size=2) as cluster:
        member = cluster.members[0]
        succeed(member, "put", "k", "1")
        for each in cluster.members:
            each.kill()
        original = shutil.copytree(f"{member.directory}/data", tmp_path / "original")
        words = ["recover", f"--data-dir={member.directory}/data", "--yes"]
        for _ in kills(member, original, words, library):
            stores.martletutl(*words)
            assert_serves_the_key(member)
