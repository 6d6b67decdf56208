"""The target does not hold what a member expects: it is ahead of a rolled-back directory, or it is not shared."""

import pathlib
import shutil

import pytest
from backups import objects, wait_for_backup
from cluster_load import eventually
from harness import STEADY, Cluster, Member
from support.repairs import put
from support.status import Operator

pytestmark = pytest.mark.slow


def test_a_rollback_begins_a_new_history_although_the_key_has_changed(tmp_path):
    target, key = tmp_path / "backup", tmp_path / "key"
    key.write_text("1a" * 32)
    with Member("martlet", [f"--backup-url=file://{target}", f"--backup-key-file={key}"]) as member:
        data = pathlib.Path(member.directory, "data")
        Operator(member).wait_until_healthy()
        member.stop()
        shutil.copytree(data, tmp_path / "copy")
        member.start()
        put(member, "abandoned")
        abandoned = wait_for_backup(member, target)
        shutil.copy(key, tmp_path / "old")
        member.stop()
        shutil.rmtree(data)
        shutil.move(tmp_path / "copy", data)
        key.write_text("2b" * 32)
        # During an outage, the log overtakes the backup.
        target.rename(tmp_path / "away")
        target.symlink_to(key)
        member.start()
        for number in range(15):
            put(member, f"new{number}")
        (tmp_path / "link").symlink_to(tmp_path / "away")
        (tmp_path / "link").replace(target)
        eventually("a second history", lambda: len({item.history for item in objects(target)}) == 2)
        operator = Operator(member)
        operator.wait_until_healthy()
        undo = (f"martletctl undo a --dry-run --rev {abandoned} --command-timeout 60s "
                f"--backup-key-file {key},{tmp_path}/old --from file://{target}")
        assert "only in an earlier history" in operator.run(undo).stderr


@pytest.mark.root
def test_a_follower_that_does_not_share_the_directory(tmp_path):
    target = tmp_path / "backup"
    with Cluster("martlet", flags=[f"--backup-url=file://{target}", STEADY]) as cluster:
        operator = Operator(cluster)
        operator.wait_until_healthy()
        leader = cluster.leader()
        follower = next(member for member in cluster.members if member is not leader)
        put(follower, "key")
        follower.stop()
        hidden = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount -t tmpfs none "$0" && exec "$@"',
                  str(target), *follower.command()]
        follower.command = lambda: hidden
        follower.start()
        assert "do not share" in operator.wait_for_problem("cannot use the backup's target")["cause"]
        follower.stop()
        del follower.command
        follower.start()
        operator.wait_until_healthy()
