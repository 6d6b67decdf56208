"""Mistakes and kills during `martlet adopt` lose nothing."""

import shutil

import pytest
from cluster_load import eventually
from harness import martlet_binary
from managed import ManagedCluster
from support.adoption import OldCluster, OldMember

pytestmark = pytest.mark.slow


def kill_during_start(member: OldMember) -> None:
    """As soon as it answers its peers."""
    member.kill()
    member.start(wait=False)
    eventually("the peer port", lambda: member.answers_plainly(member.peer_port) or member.is_healthy(), pause=0)
    member.kill()
    member.start()


@pytest.mark.exhaustive
def test_mistakes_and_kills(tmp_path):
    with OldCluster() as cluster, ManagedCluster(1) as other:
        a, b, c = cluster.old
        cluster.old_ctl("put", "key", "kept")
        assert "Check --data-dir" in a.adopt_fails(f"--data-dir={tmp_path}/missing")
        assert "already managed" in a.adopt_fails(f"--data-dir={other.members[0].data}")
        assert "has not been adopted" in a.adopt_fails("--finish")
        assert "truncated" in b.adopt_fails(other.invite()[:-5])
        assert "has no such member" in b.adopt_fails(other.invite())
        (a.data / "tls").mkdir()
        assert "was left unchanged" in a.adopt_fails()
        (a.data / "tls").rmdir()
        assert not (tmp_path / "missing").exists() and a.stage is b.stage is None

        # The state after a kill before the last write. A later repetition keeps the authorities.
        a.adopt()
        (a.data / "settings").unlink()
        a.adopt()
        authority = (a.data / "tls/peer-ca.pem").read_text()
        a.adopt()
        assert (a.data / "tls/peer-ca.pem").read_text() == authority
        assert "restart member a first" in a.adopt_fails("--finish")

        # Two members as the first.
        b.adopt()
        kill_during_start(a)
        b.stop()
        assert "member a has been adopted first" in b.fails()
        assert b.stage is None
        b.start()

        token = cluster.invite()
        assert "until `martlet adopt` is finished" in cluster.member("d", token).fails()
        assert "until `martlet adopt` is finished" in cluster.ctl("authority", "rotate", check=False).stderr
        # An old client gets no credentials, although authentication is disabled.
        assert "permission denied" in cluster.old_ctl("member", "invite", check=False).stderr
        assert "for a read replica" in b.adopt_fails(cluster.invite("--read-replica"))
        b.adopt(token)
        b.adopt(token)
        kill_during_start(b)
        assert "used or revoked" in c.adopt_fails(token)
        eventually("the saved stage", lambda: a.stage == b.stage == "started")
        assert "\n  c: " in a.adopt_fails("--finish") and a.stage == "started"
        assert "is converting" in a.fails(command=[martlet_binary(), "init", f"--data-dir={a.data}"])

        c.adopt(cluster.invite())
        c.restart()
        for member in cluster.old:
            member.adopt("--finish")
            member.adopt("--finish")
            kill_during_start(member)
        # A kill counts as a crash if the member was already serving.
        cluster.wait_until_managed(tolerated="repeated-restarts")
        assert cluster.ctl("get", "key", "--print-value-only").stdout == "kept\n"
        eventually("the saved stage", lambda: c.stage == "finished")
        assert "already managed" in c.adopt("--finish")


@pytest.mark.exhaustive
def test_authorities_of_a_lost_member_are_replaced():
    with OldCluster() as cluster:
        a = cluster.old[0]
        a.adopt()
        a.restart()
        a.stop()
        shutil.rmtree(a.data / "tls")
        (a.data / "settings").unlink()
        cluster.admin_config.unlink()
        a.start()
        cluster.convert()
