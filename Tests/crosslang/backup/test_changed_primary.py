"""Whatever is done to a primary, its standby follows, or says why it cannot."""
# ruff: noqa: F811

import json
import shutil
import subprocess
import urllib.request

import backups
import damage
import pytest
from cluster_load import eventually
from harness import free_port
from managed import ManagedCluster, program
from member_tools import martletctl, succeed
from s3_servers import S3Member
from support.adoption import OldCluster
from support.mock_bucket import URL, MockBucket
from support.sites import site, wait_for_value  # noqa: F401
from support.status import Operator, remedy

pytestmark = pytest.mark.slow

NOT_FOLLOWING = "the standby cannot follow the backup"
CLOSED = "stopped backing up to this URL"
PROMOTE = ("standby", "promote", "--yes")
WAYS = ["setting", pytest.param("flag", marks=pytest.mark.exhaustive)]


@pytest.mark.parametrize("by", WAYS)
def test_the_backup_moves(site, by):
    primary, moved = site.begin(by), site.folder / "moved"
    standby, forgotten = site.standby(), site.standby()
    site.set_url(moved.as_uri(), by)
    succeed(primary, "put", "key", "moved")
    assert CLOSED in Operator(forgotten).wait_for_problem(NOT_FOLLOWING)["cause"]
    assert damage.metrics(forgotten)["martlet_standby_following"] == 0
    done = martletctl(forgotten, *PROMOTE, "--allow-running-primary")
    assert CLOSED in done.stderr and "nothing" not in done.stdout
    assert CLOSED in backups.restore(site.member(), site.url).stderr

    def follow(_) -> None:
        standby.stop()
        standby.flags = [f"--standby-of={Operator(primary).wait_until_healthy()['backup']['url']}"]
        standby.start()
    remedy(standby, NOT_FOLLOWING, {"If the backup has moved": follow})
    wait_for_value(standby, "moved")


@pytest.mark.parametrize("by", WAYS)
def test_the_backup_ends_and_is_set_again(site, by):
    primary, standby = site.begin(by), site.standby()
    site.set_url("", by)
    succeed(primary, "put", "key", "meanwhile")
    assert CLOSED in Operator(standby).wait_for_problem(NOT_FOLLOWING)["cause"]
    remedy(standby, NOT_FOLLOWING, {"has a working backup": lambda _: site.set_url(site.url, by)})
    wait_for_value(standby, "meanwhile")
    Operator(primary).wait_until_healthy()
    assert CLOSED not in backups.restore(site.member(), site.url).stderr


@pytest.mark.exhaustive
def test_an_idle_primary_is_told_from_a_dead_one(site):
    site.begin()
    url = (site.folder / "other").as_uri()
    dead = site.member(f"--backup-url={url}").start()
    of_idle, of_dead = site.standby(), site.member(f"--standby-of={url}").start()
    dead.kill()
    eventually("the silence", lambda: "no heartbeat" in of_dead.whole_log(), seconds=150, pause=1)
    assert Operator(of_idle).status()["health"] == "healthy" and "no heartbeat" not in of_idle.whole_log()
    late = site.member(f"--standby-of={url}").start()
    assert "no heartbeat" in martletctl(late, *PROMOTE).stderr
    remedy(of_dead, NOT_FOLLOWING, {"that the primary runs": lambda _: dead.start()})


@pytest.mark.exhaustive
@pytest.mark.parametrize("event", ["recovery", "restore"])
def test_the_primary_begins_a_new_history(site, event):
    primary, standby = site.begin("flag"), site.standby()
    succeed(primary, "member", "add", "lost", f"--peer-urls=http://127.0.0.1:{free_port()}")
    primary.stop()
    data = f"{primary.directory}/data"
    if event == "recovery":
        subprocess.run([program("martletutl"), "recover", f"--data-dir={data}", "--yes"], check=True, capture_output=True)
    else:
        shutil.rmtree(data)
        backups.restore(primary, site.url)
    succeed(primary.start(), "put", "key", "afterwards")

    def reload(_) -> None:
        standby.stop()
        shutil.rmtree(f"{standby.directory}/data")
        standby.flags = [f"--standby-of={Operator(primary).wait_until_healthy()['backup']['url']}"]
        standby.start()
    remedy(standby, NOT_FOLLOWING, {"with an empty data directory": reload})
    wait_for_value(standby, "afterwards")


def test_a_corruption_alarm_ends_the_trust_in_earlier_base_snapshots(site):
    primary, standby = site.begin(), site.standby()
    last = backups.objects(site.target)[-1].index
    # The accused member has uploaded the base snapshot, for all that the cluster knows.
    for action in ("ACTIVATE", "DEACTIVATE"):
        body = json.dumps({"action": action, "memberID": "7", "alarm": "CORRUPT"}).encode()
        urllib.request.urlopen(f"http://{primary.endpoint}/v3/maintenance/alarm", body, timeout=60).close()
    Operator(primary).wait_until_healthy()
    assert any(item.start is None and item.index > last for item in backups.objects(site.target))
    site.put("later")
    wait_for_value(standby, "later")

    def reload(_) -> None:
        standby.stop()
        shutil.rmtree(f"{standby.directory}/data")
        standby.start()
    # It may have found the new base snapshot before the segments.
    if len(damage.logged(standby, "applied snapshot")) == 1:
        remedy(standby, NOT_FOLLOWING, {"with an empty data directory": reload})


@pytest.mark.exhaustive
def test_encryption_is_turned_on_and_its_key_replaced_during_a_restart(site):
    primary, standby = site.begin(), site.standby()
    standby.flags.append("--standby-unencrypted")
    key, old = site.folder / "key", site.folder / "old"
    for file in (key, old):
        file.write_text("1a" * 32)

    def restart_with_key(member) -> None:
        member.stop()
        member.flags.append(f"--backup-key-file={key}")
        member.start()
    restart_with_key(primary)
    remedy(standby, NOT_FOLLOWING, {"another key": lambda _: restart_with_key(standby)})
    Operator(primary).wait_until_healthy()

    away = site.target.parent.rename(site.folder / "away")
    succeed(primary, "put", "key", "not uploaded")
    revision = backups.revision(primary)
    succeed(primary, "put", "key", "last")
    primary.kill()
    key.write_text("2b" * 32)
    away.rename(site.target.parent)
    primary.start()
    site.put("rotated")
    wait_for_value(standby, "rotated")
    source = (f"--from={site.url}", f"--backup-key-file={key},{old}")
    assert "not uploaded" in backups.backup("get", "key", f"--rev={revision}", *source).stdout
    backups.backup("verify", *source)


@pytest.mark.exhaustive
def test_a_standby_is_restarted_before_it_has_read_the_new_recovery_key(site):
    old, new = site.folder / "old.key", site.folder / "new.key"
    with ManagedCluster(1, flags=[f"--backup-url={site.url}"]) as primary, ManagedCluster(0) as remote:
        primary.ctl("authority", "recovery-key", str(old))
        Operator(primary).wait_until_healthy()
        standby = remote.member("s", flags=[f"--standby-of={site.url}", f"--recovery-key-file={old}"]).start()
        primary.ctl("authority", "rotate", "--retire-now", "--yes")
        eventually("the rotation", lambda: "lacks credentials" in standby.whole_log())
        standby.stop()
        # The outage stands for a slow target.
        away = site.target.parent.rename(site.folder / "away")
        primary.ctl("authority", "recovery-key", str(new))
        standby.flags[-1] = f"--recovery-key-file={new}"
        waits = standby.whole_log().count("in the rest of the backup")
        standby.start(wait=False)
        eventually("the wait", lambda: standby.whole_log().count("in the rest of the backup") > waits
                   or standby.process.poll() is not None)
        away.rename(site.target.parent)
        standby.wait_until_healthy()
        Operator(remote).wait_until_healthy()
        remote.ctl(*PROMOTE, "--allow-running-primary")
        remote.ctl("put", "key", "promoted")


@pytest.mark.exhaustive
def test_a_plain_standby_of_an_adopted_cluster(site):
    with OldCluster(size=1, flags=(f"--backup-url={site.url}",)) as cluster:
        member, standby = cluster.old[0], site.standby()
        member.adopt()
        member.restart()
        advice = member.adopt("--finish")
        member.restart()
        problem = Operator(standby).wait_for_problem(standby.endpoint)
        assert "martletutl recover" not in str(problem)
        for command in ("martletctl user add NAME", "martletctl user grant-role NAME root"):
            assert command in advice and command in str(problem)
        cluster.ctl("user", "add", "operator:secret")
        cluster.ctl("user", "grant-role", "operator", "root")
        Operator(cluster).wait_until_healthy()
        succeed(standby, "--user=operator:secret", "standby", "status")
    martletctl(standby, "--user=operator:secret", *PROMOTE)
    succeed(standby, "--user=operator:secret", "put", "key", "promoted")


@pytest.mark.exhaustive
def test_a_bucket_is_closed():
    with MockBucket().serve() as relay, S3Member(relay.environment()) as primary:
        succeed(primary, "setting", "set", "backup-url", f"{URL}/old")
        with S3Member(relay.environment(), f"--standby-of={URL}/old") as standby:
            succeed(primary, "setting", "set", "backup-url", f"{URL}/new")
            assert CLOSED in Operator(standby).wait_for_problem(NOT_FOLLOWING)["cause"]
