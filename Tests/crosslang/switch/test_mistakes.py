"""Mistakes during the switch lose no write, and are named with a remedy that works."""

import json
import os
import pathlib
import subprocess

import pytest
from cluster_load import eventually
from harness import START_SECONDS, Member, etcdctl
from member_tools import wait_for_log
from support import starts
from support.etcd_recovery import data_of
from support.hung_disk import HungDisk, build_library
from support.repairs import FLAGS, keys, martletutl, put
from support.switching import BACK, FORWARD, SwitchedCluster

pytestmark = pytest.mark.slow


def expect(cluster, members, health: str, summary: str) -> None:
    def attempt() -> bool:
        urls = ",".join(member.old_url for member in members)
        text = cluster.shell(members[0], f"ETCDCTL_ENDPOINTS={urls} martletctl status -w json || true")
        report = json.loads(text)
        assert [each["summary"] for each in report["problems"] if each["severity"] != "note"] == [summary], text
        assert report["health"] == health and "one member at a time" not in text and "recover" not in text, text
        return True
    eventually(summary, attempt, pause=0.3)


@pytest.mark.exhaustive
@pytest.mark.parametrize("security", ["own", "plain"])
def test_one_member_at_a_time_and_one_forgotten(security):
    with SwitchedCluster(security) as cluster:
        a, b, c = cluster.old
        cluster.run("martlet", [a], wait=False)
        eventually("a write", lambda: cluster.shell(b, "etcdctl put etcd v"))
        expect(cluster, [a], "unavailable", "b and c still run etcd")
        expect(cluster, [a, b, c], "degraded", "b and c still run etcd")
        cluster.run("martlet", [b])
        eventually("a write", lambda: cluster.shell(b, "etcdctl put martlet v"))
        for members in ([a], [a, b, c]):
            expect(cluster, members, "degraded", "c still runs etcd")
        wait_for_log(b, "a member of this cluster is still etcd")
        cluster.run("martlet", [c])
        eventually("Healthy", lambda: cluster.shell(c, "martletctl status"), pause=0.3)
        assert cluster.shell(c, "etcdctl get '' --prefix --keys-only").split() == ["etcd", "martlet"]


@pytest.mark.exhaustive
def test_a_trial_is_reverted_only_without_a_loss():
    with SwitchedCluster() as cluster:
        cluster.enable_authentication()
        with cluster.clients("120s"):
            member = cluster.old[0]
            member.kill()
            before = starts.content(member.data)
            cluster.run("martlet", [member], wait=False)
            wait_for_log(member, "a member of this cluster is still etcd")
            member.kill()
            cluster.follow("Revert the take-over")
            assert starts.content(member.data) == before
            cluster.run("etcd", [member])
            cluster.follow(*FORWARD)
            member.kill()
            assert "may lack acknowledged writes" in martletutl(member, "migrate", "revert", check=False).stderr
            member.start()


@pytest.mark.exhaustive
def test_a_second_take_over_after_etcds_database_was_renamed_by_hand():
    with SwitchedCluster() as cluster:
        cluster.follow(*FORWARD)
        for member in cluster.old:
            member.kill()
            cluster.shell(member, "mv data/member/snap/db.taken-over data/member/snap/db")
        cluster.run("etcd", cluster.old)
        cluster.enable_authentication()
        with cluster.clients("120s"):
            cluster.run("martlet", cluster.old, wait=False)
            for member in cluster.old:
                wait_for_log(member, "If etcd has served the clients last, remove member/IDENTITY")
                (member.data / "member/IDENTITY").unlink()
            cluster.run("martlet", cluster.old)


@pytest.mark.exhaustive
def test_watchers_get_an_error_after_a_return_to_the_first_snapshot():
    with SwitchedCluster() as cluster:
        cluster.enable_authentication()
        with pytest.raises(AssertionError, match="has been compacted"), cluster.clients("120s"):
            cluster.follow(*FORWARD)
            for member in cluster.old:
                member.kill()
                cluster.shell(member, "rm -r data; etcdutl snapshot restore $SHARED/before.db --data-dir data --name $NAME "
                                      "--initial-cluster $MEMBERS --initial-advertise-peer-urls $PEER_URL "
                                      "--bump-revision 1000000000 --mark-compacted")
            cluster.run("etcd", cluster.old)


@pytest.mark.exhaustive
def test_a_revert_with_the_log_of_another_member_changes_nothing():
    with SwitchedCluster("plain") as cluster:
        a, _, c = cluster.old
        for member in cluster.old:
            member.kill()
        for member in (a, c):
            cluster.shell(member, "mv data/member/wal wal; touch -d 2020-01-01 wal/*; "
                                  "martletutl migrate take-over --data-dir data --wal-dir wal")
        before = starts.content(a.data), starts.content(c.data.with_name("wal"))
        printed = cluster.shell(a, f"! martletutl migrate revert --data-dir data --wal-dir {c.directory}/wal 2>&1")
        assert "belongs to another member" in printed
        assert (starts.content(a.data), starts.content(c.data.with_name("wal"))) == before


@pytest.mark.exhaustive
def test_v2_keys_from_before_a_return_are_not_served():
    with SwitchedCluster("plain", ("--enable-v2",)) as cluster:
        def v2(options=""):
            return cluster.shell(cluster.old[0], f"curl -s $ETCDCTL_ENDPOINTS/v2/keys/a {options}")
        v2("-XPUT -d value=old")
        cluster.run("martlet", cluster.old)
        assert '"old"' in v2()
        cluster.follow(BACK)
        v2("-XPUT -d value=new")
        cluster.run("martlet", cluster.old)
        assert '"old"' not in v2()
        remedy = "martletctl del --prefix _etcd/v2/"
        wait_for_log(cluster.old[0], remedy)
        cluster.shell(cluster.old[0], remedy)
        eventually("the import", lambda: '"new"' in v2())


@pytest.fixture
def member():
    """A killed etcd, whose next start is Martlet's."""
    with Member("etcd", FLAGS.copy(), release="3.5") as member:
        put(member, "k")
        member.etcd, member.kind = member.command(), "martlet"
        assert "disable its service" in subprocess.run(member.command(), capture_output=True, text=True, check=False).stderr
        member.kill()
        yield member


def test_etcd_is_started_again_during_the_conversion(member, tmp_path):
    with HungDisk(member, build_library(tmp_path)) as disk:
        disk.wanted = lambda site: site.call == "rename" and site.file.endswith("/IDENTITY")
        member.start(wait=False)
        with disk.hanging.get(timeout=START_SECONDS)[1]:
            done = subprocess.run(member.etcd, capture_output=True, text=True, timeout=START_SECONDS, check=False)
            assert "address already in use" in done.stderr
        member.wait_until_healthy()
    assert keys(member) == ["k"]


@pytest.mark.parametrize("file", ["store.mdb", "IDENTITY", "db.taken-over", "snap/db"])
def test_etcd_is_started_again_after_a_kill_during_the_conversion(file, member, tmp_path):
    with HungDisk(member, build_library(tmp_path)) as disk:
        disk.wanted = lambda site: site.file.endswith(f"/{file}")
        member.start(wait=False)
        with disk.hanging.get(timeout=START_SECONDS)[1]:
            member.kill()
    member.command = member.etcd.copy
    put(member.start(), "later")
    member.kill()
    del member.command
    if starts.attempt(member) == "refused":
        assert "remove member/IDENTITY" in member.log()
        (data_of(member) / "member/IDENTITY").unlink()
        member.start()
    assert keys(member) == ["k", "later"]


@pytest.mark.root
@pytest.mark.parametrize("free", [pytest.param(1, marks=pytest.mark.exhaustive), 6], ids=["foreseen", "during the conversion"])
def test_a_full_disk(free, tmp_path):
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "none", tmp_path], check=True)
    try:
        with Member("etcd", FLAGS.copy(), str(tmp_path), release="3.5") as member:
            for number in range(16):
                etcdctl(member, "put", f"k{number}", stdin=os.urandom(1 << 19).hex())
            member.stop()
            member.kind, space = "martlet", os.statvfs(tmp_path)
            filler = pathlib.Path(tmp_path, "filler")
            subprocess.run(["fallocate", "-l", str(space.f_bavail * space.f_frsize - (free << 20)), filler], check=True)
            assert "MiB free" in str(starts.check(member))
            assert "no space left on device" in starts.refusal(member).lower()
            filler.unlink()
            assert len(keys(member.start())) == 16
    finally:
        subprocess.run(["umount", "--lazy", tmp_path], check=True)
