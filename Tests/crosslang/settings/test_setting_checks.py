"""`setting set` tries a value on the members, and no value leads outside what a machine's owner has allowed."""

import json
import pathlib
import shutil
import subprocess

import backups
import pytest
import s3_servers
from cluster_load import eventually
from harness import Cluster, Member
from member_tools import fail, martletctl, succeed, tool
from support import mock_bucket
from support.settings import audit_lines, audit_path, values
from support.status import Operator, remedy

pytestmark = pytest.mark.slow


def files(directory: pathlib.Path) -> list[str]:
    return sorted(str(path.relative_to(directory)) for path in directory.rglob("*"))


def test_every_reachable_member_is_asked(tmp_path):
    allowed = tmp_path / "allowed"
    allowed.mkdir()
    cluster = Cluster("martlet", 3, [f"--setting-dirs={allowed}"])
    first, _, third = cluster.members
    third.flags.append(f"--setting-dirs={tmp_path}/other")
    url = f"file://{allowed}/backup"
    with cluster:
        fail(first, "backup-url was not changed: at m3: the path is outside", "setting", "set", "backup-url", url)
        assert values(first, "backup-url")["m1"] == ("", "default")
        assert files(allowed / "backup") == []
        third.stop()
        assert "member m3 is not included" in succeed(first, "setting", "set", "backup-url", url).stderr
        third.start()

        def allow(_) -> None:
            third.stop()
            third.flags.pop()
            third.start()
        remedy(cluster, "the setting backup-url is not in effect at m3", {"Remove the cause": allow})


@pytest.mark.exhaustive
def test_paths_are_confined(tmp_path):
    allowed, outside, later = tmp_path / "allowed", tmp_path / "outside", tmp_path / "later"
    (allowed / "member").mkdir(parents=True)
    outside.mkdir()
    (allowed / "link").symlink_to(outside)
    (allowed / "dangling").symlink_to(outside / "new")
    with Member("martlet", [f"--setting-dirs={allowed},{later}"], data_dir=str(allowed / "member")) as member:
        for path, reason in [(f"{outside}/x", "outside the directories"), (f"{allowed}/../outside/x", "'..'"),
                             (f"{allowed}-2", "outside the directories"), (f"{allowed}/link/x", "symbolic link"),
                             (f"{allowed}/dangling", "broken link"), (f"{allowed}/member/data/x", "member's data")]:
            for name, value in [("audit-log", path), ("backup-url", f"file://{path}")]:
                fail(member, reason, "setting", "set", name, value)
                assert reason in succeed(member, "setting", "set", "--force", name, value).stderr
        fail(member, "'..'", "setting", "set", "backup-url", f"file://{allowed}/%2e%2e/outside/x")
        fail(member, "expected a file name", "setting", "set", "--force", "audit-log", "../member/lock")
        (allowed / "config.yaml").write_text("key: secret\n")
        fail(member, "is not an audit log", "setting", "set", "audit-log", f"{allowed}/config.yaml")
        for name in ("backup-key-file", "backup-instance-role", "setting-dirs"):
            fail(member, "a flag of each member", "setting", "set", name, "true")
        member.kill()
        member.start()
        succeed(member, "put", "k", "v")
        assert files(outside) == [] and not (allowed / "member/data/x").exists()

        # A member retries by itself, as when a share is mounted late.
        succeed(member, "setting", "unset", "audit-log")
        assert "does not exist" in succeed(member, "setting", "set", "--force", "backup-url", f"file://{later}/b").stderr
        later.mkdir()
        backups.wait_for_backup(member, later / "b")

        succeed(member, "setting", "set", "backup-url", f"file://{allowed}/moved")
        succeed(member, "put", "k", "moved")
        revision = backups.wait_for_backup(member, allowed / "moved")
        assert backups.latest_revision(later / "b") < revision
        Operator(member).wait_until_healthy()
        succeed(member, "setting", "unset", "backup-url")
        eventually("the closing entry", lambda: member.whole_log().count("closed the former backup") == 2)
        shutil.rmtree(allowed / "moved")
        succeed(member, "put", "k", "unsaved")
        assert Operator(member).status()["health"] == "healthy" and member.stop() == 0
        assert not (allowed / "moved").exists()


def test_a_bucket_is_tried_and_secrets_stay_out():
    bucket = mock_bucket.MockBucket()
    with bucket.serve() as relay, s3_servers.S3Member(relay.environment()) as member:
        succeed(member, "setting", "set", "audit-log", "audit.log")
        printed = ""
        for words in (["backup-url", "s3://id:hunter2@bucket/x"], ["backup-url", "s3://bucket?key=hunter2"],
                      ["backup-url", "https://id:hunter2@127.0.0.1:1/x"], ["backup-url", "s3://127.0.0.1:1/hunter2"],
                      ["backup-url=s3://id:hunter2@bucket"], ["AWS_SECRET_ACCESS_KEY", "hunter2"]):
            done = martletctl(member, "setting", "set", "--force", *words, check=False)
            assert done.returncode != 0, words
            printed += done.stdout + done.stderr

        mock_bucket.before_bucket(relay, s3_servers.error(403, "AccessDenied"), lambda sent: sent.command == "PUT")
        printed += fail(member, "AccessDenied", "setting", "set", "backup-url", mock_bucket.URL).stderr
        with relay.lock:
            relay.rules.pop(0)
        succeed(member, "setting", "set", "backup-url", mock_bucket.URL)
        mock_bucket.put(member, relay.environment(), "stored")
        assert bucket.names("check-") == []

        changes = [line for line in audit_lines(member) if line.get("setting") == "backup-url"]
        eventually("the line", lambda: any(line.get("value") == mock_bucket.URL for line in audit_lines(member)))
        assert len(changes) >= 5
        printed += succeed(member, "setting", "list", "-w", "json").stdout + str(Operator(member).status())
        printed += member.whole_log() + audit_path(member).read_text()
        assert "hunter2" not in printed and mock_bucket.ACCOUNT.secret not in printed


@pytest.mark.exhaustive
def test_a_hung_target_blocks_neither_a_start_nor_its_correction():
    bucket = mock_bucket.MockBucket()
    with bucket.serve() as relay, s3_servers.S3Member(relay.environment()) as member:
        mock_bucket.before_bucket(relay, s3_servers.stall, lambda sent: "hung" in sent.path)
        fail(member, "does not respond", "setting", "set", "backup-url", f"{mock_bucket.URL}/hung")
        succeed(member, "setting", "set", "--force", "backup-url", f"{mock_bucket.URL}/hung")
        member.kill()
        member.start()
        url = f"{mock_bucket.URL}/working"
        succeed(member, "setting", "set", "backup-url", url)
        mock_bucket.put(member, relay.environment(), "stored", url)


def test_a_change_or_a_crash_leaves_no_gap(tmp_path):
    url = f"file://{tmp_path}/backup"
    with Member("martlet", [f"--setting-dirs={tmp_path}"]) as member:
        succeed(member, "setting", "set", "backup-url", url)
        backups.wait_for_backup(member, tmp_path / "backup")
        succeed(member, "setting", "set", "backup-upload-interval", "30s")
        for value in "123":
            succeed(member, "put", "k", value)
        member.kill()
        member.start()
        succeed(member, "put", "k", "4")
        succeed(member, "setting", "set", "backup-upload-interval", "100ms")
        backups.wait_for_backup(member, tmp_path / "backup")
        assert "the backup has a gap" not in member.whole_log()
        assert backups.backup("get", "k", f"--from={url}", "--rev=4").stdout == "k\n3\n"
        backups.backup("verify", f"--from={url}")


def test_completion_offers_the_settings_of_the_server():
    with Member("martlet") as member:
        listed = json.loads(succeed(member, "setting", "list", "-w", "json").stdout)
    offered = subprocess.run([tool("martletctl"), "__complete", "setting", "set", ""], capture_output=True,
                             text=True, check=True).stdout.splitlines()[:-1]
    assert offered == [setting["name"] for setting in listed]
