"""The sources of a new generation, the checks before it, and the members that it drops."""

import json
import os

import backups
import pytest
from support.artifacts import output
from support.kube import bitnami, volumes
from support.kube import fixtures as kube
from support.kube.release import Release

pytestmark = [pytest.mark.packaging, pytest.mark.exhaustive]

kubernetes = kube.kubernetes


def state(release: Release) -> dict:
    return json.loads(release.kubernetes.objects.secret("demo-etcd-state")["state.json"])


def test_files_of_another_user(kubernetes):
    release = Release(kubernetes, replicaCount=2, extraArgs=kube.SHORT_OUTAGE).apply()
    release.ctl("put", "greeting", "hello")
    release.stop(0, 1)
    output("chown", "-R", "2002", release.volume(0))
    volumes.share(release.volume(0), 1001, 0o660)
    release.start(0)
    release.apply(wait=False, recover=release.offer(0, "QuorumLost", "pod-0-"))
    kubernetes.wait("the result", lambda: kubernetes.condition("demo-etcd-0")["reason"] in ("Serving", "Failed"))
    assert "another user" not in release.pods[0].log()
    # The member must replace its administrator's file.
    release.ctl("certificate", "revoke", "--user=root", "--yes")
    assert "hello" in release.ctl("get", "greeting")


def test_a_failed_recovery_drops_no_member(kubernetes):
    release = Release(kubernetes, managed=False, extraArgs=kube.SHORT_OUTAGE).apply()
    members = release.members()
    with release.stopped(1, 2):
        release.lose_volumes(0)
        value = release.offer(0, "QuorumLost", "empty-").replace("empty", "backup")
        release.apply(wait=False, recover=value, restoreFrom="file:///missing")
        release.wait_for_reason(0, "Failed", "file:///missing")
        assert state(release)["generation"] == 1
    release.wait_until_complete()
    assert release.members()[1] == members[1]


def test_dropped_members_without_the_api(kubernetes):
    def assert_none_starts() -> None:
        kubernetes.wait("a decision", lambda: all("status has changed" in release.pods[n].log() for n in (1, 2)))
        release.assert_not_serving(1, 2)
        assert not any("opened the data directory" in release.pods[n].log() for n in (1, 2))

    release = Release(kubernetes, managed=False, extraArgs=kube.SHORT_OUTAGE).apply()
    with release.stopped(1, 2):
        release.lose_volumes(0)
        release.apply(wait=False, recover=release.offer(0, "QuorumLost", "empty-"))
        release.wait_for_reason(0, "Serving")
        kubernetes.api.unreachable_for = release.names(1, 2)
    assert_none_starts()
    with release.stopped(0):
        release.delete(1, 2)
        assert_none_starts()
    kubernetes.api.unreachable_for = set()
    release.wait_until_complete()


def test_a_restore_keeps_the_authorities_after_a_key_rotation(kubernetes, tmp_path):
    old, new, recovery = (os.urandom(32).hex() for _ in range(3))
    kubernetes.objects.put_secret("keys", {"key": old, "new": new})
    kubernetes.objects.put_secret("recovery", {"key": recovery})
    release = Release(kubernetes, replicaCount=1, extraArgs=kube.SHORT_OUTAGE, backup={"url": "file:///backup"},
                      encryption={"existingSecret": "keys"}, recoveryKey={"existingSecret": "recovery"},
                      **kube.backup_volume(tmp_path / "backup")).apply()
    kubernetes.wait("the recovery key", lambda: "changed the recovery key" in release.pods[0].log())
    release.apply(encryption={"keyFilename": "new", "otherKeyFilename": "key"})
    release.ctl("put", "greeting", "hello")
    kubernetes.wait("the backup", lambda: backups.latest_revision(tmp_path / "backup") >= 2)
    secret = release.client_secret()

    kubernetes.objects.put_secret("recovery", {"key": old})
    release.lose_volumes(0)
    release.apply(wait=False, recover=release.offer(0, "VolumesLost", "backup-"))
    release.wait_for_reason(0, "Failed", "cannot keep the certificate authorities")
    kubernetes.objects.put_secret("recovery", {"key": recovery})
    release.delete(0)
    release.wait_until_complete()
    assert "hello" in release.ctl("get", "greeting")
    assert release.client_secret() == secret


def test_a_release_without_persistence_starts_empty(kubernetes):
    release = Release(kubernetes, replicaCount=1, persistence={"enabled": False}, extraArgs=kube.SHORT_OUTAGE).apply()
    release.ctl("put", "greeting", "hello")
    release.delete(0)
    kubernetes.wait("the result", lambda: kubernetes.condition("demo-etcd-0").get("reason") in ("Serving", "VolumesLost"))
    assert state(release)["generation"] == 2
    assert release.ctl("get", "greeting") == ""


@kube.modes("managed")
def test_a_release_starts_from_etcds_snapshot(kubernetes, tmp_path, managed):
    old = Release(kubernetes, "old")
    bitnami.install(old, 1)
    bitnami.etcdctl(old, "put", "greeting", "hello")
    bitnami.etcdctl(old, "snapshot", "save", "/bitnami/etcd/etcd.db")
    old.uninstall()
    values = kube.backup_volume(tmp_path / "backup")
    (old.volume(0) / "etcd.db").rename(tmp_path / "backup/etcd.db")
    release = Release(kubernetes, managed=managed, replicaCount=2, restoreFrom="/backup/etcd.db", **values).apply()
    assert "hello" in release.ctl("get", "greeting", ordinal=1)
