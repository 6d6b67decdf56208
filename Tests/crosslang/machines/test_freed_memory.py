"""The memory of a large key index that is no longer needed returns to the system."""

import subprocess

import damage
import pytest
from cluster_load import eventually, leader_among
from harness import STEADY, Cluster, Member
from member_tools import succeed, tool
from support import fixtures

api = fixtures.api
pytestmark = pytest.mark.long

KEYS = 1_000_000
# Half of the index.
SLACK_BYTES = 60 * KEYS


def write(member: Member, count: int) -> None:
    subprocess.run([tool("martlet-bench"), "put", f"--endpoints={member.endpoint}", "--clients=500", "--key-size=64",
                    f"--total={count}", f"--key-space-size={count}", "--sequential-keys"],
                   check=True, capture_output=True)


def wait_for_memory(member: Member, before: int) -> None:
    def has_returned() -> bool:
        assert member.anonymous_bytes() - before < SLACK_BYTES
        return True
    eventually("the memory", has_returned, seconds=60, pause=0.5)


def test_after_a_verification_of_the_backup(tmp_path):
    with Member("martlet", [f"--setting-dirs={tmp_path}"]) as member:
        write(member, KEYS)
        assert member.stop() == 0
        before = member.start().anonymous_bytes()
        succeed(member, "setting", "set", "backup-url", f"file://{tmp_path}/backup")
        eventually("the verification", lambda: damage.logged(member, "verified the backup"), seconds=300, pause=0.5)
        wait_for_memory(member, before)


def test_after_a_snapshot_from_the_leader(api):
    with Cluster("martlet", flags=[STEADY, "--snapshot-count=1000", "--snapshot-catchup-entries=100"]) as cluster:
        leader = leader_among(api, cluster.members)
        follower = next(member for member in cluster.members if member is not leader)
        write(leader, KEYS)
        assert follower.stop() == 0
        before = follower.start().anonymous_bytes()
        snapshots = len(damage.logged(follower, "applied snapshot"))
        assert follower.stop() == 0
        write(leader, 100_000)
        follower.start()
        eventually("a snapshot", lambda: len(damage.logged(follower, "applied snapshot")) > snapshots, seconds=300)
        # The next flush returns the memory.
        succeed(leader, "put", "next", "value")
        wait_for_memory(follower, before)
