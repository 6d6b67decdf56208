"""A member that got a snapshot during an outage of the backup's target leaves no gap when it leads."""

import contextlib

import pytest
from backups import restore, revision, wait_for_backup
from cluster_load import change_members, eventually
from harness import Cluster, Member
from member_tools import catch_up, martletctl, succeed

pytestmark = pytest.mark.slow


def test_an_added_member_uploads_the_entries_of_its_peers(tmp_path):
    target = tmp_path / "mount" / "backup"
    target.mkdir(parents=True)
    flags = [f"--backup-url=file://{target}", "--strict-reconfig-check=false"]
    with Cluster("martlet", size=2, flags=flags) as cluster:
        first = cluster.members[0]
        succeed(first, "put", "before", "value")
        wait_for_backup(first, target)
        away = target.parent.rename(tmp_path / "away")
        succeed(first, "put", "during", "value")
        during = revision(first)
        succeed(first, "put", "during", "overwritten")
        added = cluster.joiner()
        change_members(first, "add", added.name, f"--peer-urls={added.peer_url}")
        cluster.wait_until_listed(added)
        added.start()
        catch_up(cluster.members)
        identifier = cluster.id_of(added)

        def leads() -> bool:
            martletctl(cluster.leader(), "move-leader", identifier, check=False)
            return cluster.leader() is added
        eventually("the added member leads", leads)
        succeed(added, "put", "after", "value")
        away.rename(target.parent)
        wait_for_backup(added, target)
        assert "the backup has a gap" not in added.whole_log()
        restored = Member("martlet")
        with contextlib.closing(restored):
            restore(restored, f"file://{target}", f"--rev={during}")
            assert succeed(restored.start(), "get", "during", "--print-value-only").stdout == "value\n"
