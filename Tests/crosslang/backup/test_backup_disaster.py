"""A cluster under load loses its leaders, its backup target and finally all its disks."""

import os
import random
import shutil
import time

import backups
import pytest
import seeds
from cluster_load import Load, eventually, leader_among
from harness import Cluster, Member
from member_tools import martletctl, succeed
from support import fixtures
from support.status import Operator, remedy

pytestmark = pytest.mark.slow

IS_LONG = os.environ.get("MARTLET_LONG") == "1"
OUTAGE_SECONDS = 60 if IS_LONG else 2

api = fixtures.api


def replace_leader(api, cluster, load):
    leader = leader_among(api, cluster.members)
    leader.kill()
    leader_among(api, [member for member in cluster.members if member is not leader])
    leader.start()
    load.wait_for_progress()


def put_with_lease(member, key, seconds):
    succeed(member, "put", key, "v", f"--ttl={seconds}")


@pytest.mark.seeded
@pytest.mark.lengthy
def test_everything_is_restored_after_the_loss_of_all_members(api, tmp_path):
    share = tmp_path / "share"
    share.mkdir()
    target = share / "backup"
    url = f"file://{target}"
    with Cluster("martlet", flags=[f"--backup-url={url}"]) as cluster:
        member = cluster.members[0]
        put_with_lease(member, "lasting", 3600)
        succeed(member, "role", "add", "reader")
        first = backups.wait_for_backup(member, target)

        with Load(api, cluster.members, clients=3) as load:
            put_with_lease(member, "expiring", 2)
            replace_leader(api, cluster, load)
            share.rename(tmp_path / "unmounted")
            outage_end = time.monotonic() + OUTAGE_SECONDS
            # Every member may have restarted before the target returns.
            for _ in range(3):
                replace_leader(api, cluster, load)
            time.sleep(max(0, outage_end - time.monotonic()))
            load.wait_for_progress()
            remedy(cluster, "the backup fails", {"Check the target": lambda _: (tmp_path / "unmounted").rename(share)})
            replace_leader(api, cluster, load)
        eventually("the expiry", lambda: not succeed(member, "get", "expiring").stdout)
        succeed(member, "put", "last", "word")
        last = backups.wait_for_backup(member, target)
        chosen = random.Random(seeds.make_seed()).choices(range(first, last), k=20)
        hashes = {revision: backups.hash_at(member, revision) for revision in chosen}

        for lost in cluster.members:
            lost.kill()
        for lost in cluster.members:
            shutil.rmtree(f"{lost.directory}/data")
        assert len({item.history for item in backups.objects(target)}) == 1
        backups.backup("verify", f"--from={url}")
        for revision, expected in hashes.items():
            copy = Member("martlet")
            backups.restore(copy, url, f"--rev={revision}", "--keep-revision")
            with copy:
                assert backups.hash_at(copy, revision) == expected, revision

        # The restored cluster runs with the same flags, and so continues under the same URL.
        for lost in cluster.members:
            token = next(flag for flag in lost.flags if flag.startswith("--initial-cluster-token"))
            backups.restore(lost, url, token)
        cluster.start()
        assert succeed(member, "get", "last").stdout == "last\nword\n"
        assert backups.revision(member) > last
        assert "compacted" in martletctl(member, "get", "last", f"--rev={last}", check=False).stderr
        assert succeed(member, "role", "list").stdout == "reader\n"
        assert "expires in" in succeed(member, "get", "lasting", "--ttl").stdout
        backups.wait_for_backup(member, target)
        assert len({item.history for item in backups.objects(target)}) == 2
        Operator(cluster).wait_until_healthy()
