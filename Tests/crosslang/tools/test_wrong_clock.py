"""After a leader's clock was wrong, a time selects the state at that time, or the command fails and names `--rev`."""

import datetime
import json
import pathlib

import backups
import pytest
from cluster_load import eventually
from console import Console, base64_of
from harness import Member
from member_tools import fail, succeed
from support.status import remedy
from support.wrong_clock import HOUR, ahead_by

pytestmark = pytest.mark.slow


class ClockedMember(Member):
    """A member that is backed up to a directory, and whose wall clock is `offset` seconds ahead."""

    def __init__(self, backup: pathlib.Path):
        super().__init__("martlet", [f"--backup-url=file://{backup}"])
        self.backup, self.offset = backup, 0

    def command(self) -> list[str]:
        return ahead_by(self.offset) + super().command()

    def restart(self, offset: int = 0) -> None:
        self.kill()
        self.offset = offset
        self.start()

    def put(self, key: str) -> str:
        """Returns a time after the write."""
        succeed(self, "put", key, "1")
        backups.wait_for_backup(self, self.backup)
        return datetime.datetime.now(datetime.UTC).isoformat()


@pytest.fixture
def member(tmp_path):
    with ClockedMember(tmp_path / "backup") as running:
        yield running


def settled_time(member: ClockedMember) -> str:
    """A time between two writes with the right clock, once revisions have times."""
    def time() -> str:
        between = member.put("app/old")
        member.put("other")
        assert "time" in json.loads(succeed(member, "history", "app/old", "-w", "json").stdout)[-1]
        return between
    return eventually("a revision with a time", time)


def assert_cluster_rejects(member: Member, time: str) -> None:
    for words in (["undo", "app/", "--yes"], ["get", "app/new"], ["history", "app/new"], ["export"],
                  ["watch", "app/new"]):
        fail(member, "--rev", *words, f"--at={time}")
    assert succeed(member, "get", "app/new").stdout == "app/new\n1\n"


def assert_backup_rejects(member: ClockedMember, time: str) -> None:
    target, source = member.backup.with_name("restored"), f"--from=file://{member.backup}"
    for words in (["restore", f"--data-dir={target}"], ["get", "app/"]):
        done = backups.backup(*words, source, f"--at={time}", check=False)
        assert done.returncode == 1 and "--rev" in done.stderr, done
    assert not target.exists()
    fail(member, "--rev", "undo", "app/", "--yes", source, f"--at={time}")


def test_a_clock_that_was_ahead(member):
    before = settled_time(member)
    member.restart(10 * HOUR)
    member.put("ahead")
    member.restart()
    time = member.put("app/new")
    member.put("later")
    assert_cluster_rejects(member, time)
    assert_backup_rejects(member, time)
    with Console(f"--endpoints={member.endpoint}") as console:
        status, answer = console.let_in().call("undoPreview", prefix=base64_of("app/"), time=time)
        assert status == 409 and "--rev" in answer["error"]

    # Earlier times are not affected.
    assert succeed(member, "get", "app/", "--prefix", f"--at={before}").stdout == "app/old\n1\n"
    source = f"--from=file://{member.backup}"
    assert backups.backup("get", "app/", source, f"--at={before}").stdout == "app/old\n1\n"

    # The clock passes the recorded time. The period stays unreliable.
    remedy(member, "the recorded time is", {"wait until": lambda _: member.restart(11 * HOUR)})
    fail(member, "recorded times are unreliable", "undo", "app/", "--yes", f"--at={time}")


def test_a_clock_that_is_still_ahead(member):
    settled_time(member)
    member.restart(10 * HOUR)
    time = member.put("app/new")
    assert_cluster_rejects(member, time)
    assert_backup_rejects(member, time)


def test_a_setback_is_remembered_when_no_time_is_in_the_future(member):
    """The write after `time` is stamped too early, and so gets the time of the write before it."""
    settled_time(member)
    time = member.put("app/new")
    member.restart(-10 * HOUR)
    member.put("app/later")
    member.restart()
    member.put("other")
    assert_cluster_rejects(member, time)
    assert_backup_rejects(member, time)
