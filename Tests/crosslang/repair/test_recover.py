"""`martletutl recover` turns a survivor into a cluster of one."""

import json
import os
import pathlib
import pty
import shutil
import subprocess

import damage
import pytest
from cluster_load import eventually
from harness import Cluster, Member
from member_tools import add_replica, martletctl, rows, succeed, tool
from support.status import Step, remedy

pytestmark = pytest.mark.slow

LENIENT = ["--strict-reconfig-check=false"]


def recover(member: Member, *flags: str, typed: str | None = None) -> subprocess.CompletedProcess:
    """With `typed`, standard input is a terminal."""
    ours, theirs = pty.openpty() if typed else os.pipe()[::-1]
    try:
        os.write(ours, (typed or "yes\n").encode())
        return subprocess.run([tool("martletutl"), "recover", f"--data-dir={member.directory}/data",
                               *flags], stdin=theirs, capture_output=True, text=True, timeout=120,
                              check=False)
    finally:
        os.close(ours)
        os.close(theirs)


def refusal(member: Member, *flags: str, typed: str | None = None) -> str:
    done = recover(member, *flags, typed=typed)
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stderr


def test_a_survivor_continues_alone():
    with Cluster("martlet", flags=LENIENT) as cluster:
        survivor, *lost = cluster.members
        succeed(survivor, "put", "k", "1")
        assert "in use by another process" in refusal(survivor, "--yes")
        for member in lost:
            member.kill()

        def recover_survivor(step: Step) -> None:
            survivor.kill()
            shown = refusal(survivor)
            assert "use --yes" in shown and "must stay down" in shown
            assert all(f'To remove:   "{m.name}"' in shown and m.peer_url in shown for m in lost)
            assert "not confirmed" in refusal(survivor, typed="y\n")
            assert "is now a cluster of one" in step.run(typed="yes\n")
            assert "nothing to do" in recover(survivor).stdout
            survivor.start()
        remedy(survivor, "m1 cannot reach m2 and m3", {"As a last resort": recover_survivor})
        assert succeed(survivor, "get", "k").stdout == "k\n1\n"
        succeed(survivor, "put", "k", "2")
        assert [row[2] for row in rows(survivor)] == ["m1"]
        # An old member that returns learns of its removal.
        lost[0].start(wait=False).process.wait(60)
        assert "permanently removed" in pathlib.Path(lost[0].log_path).read_text()

        # The recovery does not act again.
        cluster.members[1:] = []
        try:
            replica = add_replica(cluster, survivor).start()
        finally:
            cluster.members += lost
        survivor.stop()
        survivor.start()
        assert succeed(replica, "get", "k").stdout == "k\n2\n"


def test_an_encrypted_read_replica_with_its_log_elsewhere(tmp_path):
    subprocess.run([tool("martletutl"), "key", "generate", tmp_path / "key"], check=True,
                   capture_output=True)
    key, log = f"--encryption-key-file={tmp_path}/key", f"--wal-dir={tmp_path}/log"
    with Cluster("martlet", size=1) as cluster:
        voter, = cluster.members
        replica = add_replica(cluster, voter, [key, log]).start()
        succeed(replica, "put", "k", "1")
        voter.kill()

        def recover_replica(step: Step) -> None:
            replica.kill()
            assert "--encryption-key-file" in refusal(replica, "--yes", log)
            assert "specify --wal-dir" in refusal(replica, "--yes", key)
            step.run(typed="yes\n")
            assert "read replica will become a voter" in step.stderr
            replica.start()
        remedy(replica, "m2 cannot reach m1", {"As a last resort": recover_replica})
        succeed(replica, "put", "j", "2")
        assert succeed(replica, "get", "k").stdout == "k\n1\n"
        assert [row[5:] for row in rows(replica)] == [["false"]]


def test_an_uncommitted_removal_is_completed():
    """The log is as after a recovery that wrote its entries, but not the commit index."""
    with Cluster("martlet", size=2, flags=LENIENT) as cluster:
        def log_a_removal() -> Member | None:
            survivor = cluster.leader()
            other, = (member for member in cluster.members if member is not survivor)
            succeed(survivor, "put", "k", "1")
            other.kill()
            martletctl(survivor, "member", "remove", other.name, "--command-timeout=1s", check=False)
            survivor.kill()
            log = subprocess.run([tool("martletutl"), "log", f"--data-dir={survivor.directory}/data"],
                                 capture_output=True, text=True, check=True).stdout
            if "configuration" in log:
                return survivor
            cluster.start()
            return None

        survivor = eventually("a removal in the log", log_a_removal, seconds=180)
        done = recover(survivor, "--yes", "-w", "json")
        assert json.loads(done.stdout)["removedMembers"] == 1
        assert "To remove:" in done.stderr and "uncommitted entries will take effect" in done.stderr
        survivor.start()
        assert len(rows(survivor)) == 1


def test_unusable_directories():
    with Member("martlet") as member:
        member.stop()
        (damage.folder(member) / "REPAIR").touch()
        assert "awaits repair" in refusal(member, "--yes")
        (damage.folder(member) / "REPAIR").unlink()
        damage.ruin(damage.store(member))
        assert "store.mdb" in refusal(member, "--yes")
        shutil.rmtree(f"{member.directory}/data")
        assert "not a Martlet data directory" in refusal(member, "--yes")


@pytest.mark.root
def test_a_directory_of_another_user():
    with Member("martlet") as member:
        member.stop()
        shutil.chown(damage.folder(member), "nobody")
        assert "sudo -u nobody" in refusal(member, "--yes")
