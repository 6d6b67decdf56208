"""A history is bound to one target and one writer: missing mounts, unshared and older directories, and copies of a member."""
# ruff: noqa: F811

import re
import shutil
import subprocess

import backups
import pytest
from cluster_load import eventually
from harness import STEADY, Cluster, Member
from member_tools import martletctl, succeed
from support.sites import site, wait_for_value  # noqa: F401
from support.status import Operator, remedy

pytestmark = pytest.mark.slow

FAILS = "the backup fails"


@pytest.mark.parametrize("event", ["restart", pytest.param("setting", marks=pytest.mark.exhaustive)])
def test_nothing_is_written_below_a_mount_point(site, event):
    member, mount = site.begin(), site.target.parent
    away = mount.rename(site.folder / "away")
    mount.mkdir()
    if event == "restart":
        member.stop()
        member.start()
    else:
        succeed(member, "setting", "set", "backup-retention", "3d")
    succeed(member, "put", "key", "unmounted")
    # The rename fails unless the mount point is still empty.
    remedy(member, FAILS, {"must be mounted": lambda _: away.rename(mount)})
    backups.wait_for_backup(member, site.target)
    backups.backup("verify", f"--from={site.url}")


@pytest.mark.exhaustive
def test_a_lost_directory_is_replaced_only_on_request(site):
    member = site.begin()
    site.target.rename(site.folder / "lost")
    site.target.mkdir()
    mark = eventually("the mark's name", lambda: re.search(r"lacks the file (target-\w+)", str(Operator(member).status())))
    remedy(member, FAILS, {"lost for good": lambda _: (site.target / mark[1]).touch()})
    backups.wait_for_backup(member, site.target)


@pytest.mark.exhaustive
def test_an_idle_member_notices_an_older_copy_of_its_target(site):
    member = site.begin()
    member.stop()
    older = shutil.copytree(site.target, site.folder / "older")
    member.start()
    site.put("newer")
    site.target.rename(site.folder / "newer")
    older.rename(site.target)
    backups.wait_for_backup(member, site.target)


@pytest.mark.exhaustive
def test_members_that_have_the_directory_on_their_own_disks(tmp_path):
    cluster = Cluster("martlet", flags=["--backup-url=file:///proc/self/cwd/backup", STEADY])
    for member in cluster.members:
        (tmp_path / member.name).mkdir()
        member.command = lambda member=member: ["env", "-C", str(tmp_path / member.name), *Member.command(member)]
    with cluster:
        operator = Operator(cluster)
        eventually("a verification", lambda: operator.status().get("backup", {}).get("verified"), pause=0.3)
        first = cluster.leader()
        others = [member for member in cluster.members if member is not first]
        for member in [*others, first]:
            eventually("the next leader", lambda member=member: martletctl(
                cluster.leader(), "move-leader", cluster.id_of(member)) and cluster.leader() is member)
            succeed(member, "put", "key", member.name)
            operator.wait_for_problem("cannot use the backup's target" if member is first else FAILS)

        def share(_) -> None:
            for member in others:
                assert not backups.objects(tmp_path / member.name)
                shutil.rmtree(tmp_path / member.name / "backup", ignore_errors=True)
                (tmp_path / member.name / "backup").symlink_to(tmp_path / first.name / "backup")
        remedy(operator, "cannot use the backup's target", {"the same for all members": share})


@pytest.mark.parametrize("by", ["setting", pytest.param("flag", marks=pytest.mark.exhaustive)])
def test_a_copy_leaves_the_history_of_its_stopped_original_alone(site, by):
    original, standby = site.begin(by), site.standby()
    original.stop()
    history = site.target / backups.objects(site.target)[0].history
    before, in_history = site.files(), set(history.rglob("*"))
    copy = site.member(*original.flags, "--backup-retention=1s")
    subprocess.run(["cp", "-a", "--sparse=always", f"{original.directory}/data", copy.directory], check=True)
    succeed(copy.start(), "put", "key", "drill")
    if by == "setting":
        Operator(copy).wait_for_problem("the backup is paused")
        succeed(copy, "setting", "set", "backup-url", (site.folder / "drill").as_uri())
    backups.wait_for_backup(copy, site.folder / "drill" if by == "setting" else site.target)
    copy.stop()
    assert set(history.rglob("*")) == in_history and (by == "flag" or site.files() == before)
    succeed(original.start(), "put", "key", "original")
    wait_for_value(standby, "original")


@pytest.mark.exhaustive
def test_a_restart_without_the_initial_flags_is_no_move(site):
    member = site.begin()
    member.stop()
    member.command = [word for word in member.command() if not word.startswith("--initial-")].copy
    member.start()
    site.put("restarted")
    assert "may be a clone" not in member.whole_log()


@pytest.mark.exhaustive
@pytest.mark.parametrize("move", ["mv $0 $1", "cp -a $0 $1; rm -r $0"], ids=["same disk", "other disk"])
def test_a_moved_member_continues_its_history(site, move):
    site.begin().stop()
    moved = site.member()
    subprocess.run(["sh", "-ec", move, f"{site.primary.directory}/data", moved.directory], check=True)
    succeed(moved.start(), "put", "key", "moved")
    succeed(moved, "member", "update", moved.name, f"--peer-urls={moved.peer_url}")
    remedy(moved, FAILS, {"Wait a minute": lambda _: eventually(
        "the upload", lambda: "works again" in moved.whole_log(), seconds=120, pause=1)})
    backups.wait_for_backup(moved, site.target)
    assert len({item.history for item in backups.objects(site.target)}) == 1
