"""A pod's condition leads from a mistake to its remedy."""

import backups
import pytest
from support.kube import fixtures as kube
from support.kube.release import Release

pytestmark = [pytest.mark.packaging, pytest.mark.exhaustive]

kubernetes = kube.kubernetes


def test_a_paused_backup_a_wrong_mode_and_a_missing_secret(kubernetes, tmp_path):
    target = tmp_path / "backup"
    release = Release(
        kubernetes, replicaCount=1, extraArgs=[*kube.SHORT_OUTAGE, "--setting-dirs=/backup"],
        **kube.backup_volume(target)).apply(wait=False)
    kubernetes.wait("readiness", lambda: kubernetes.is_rolled_out(release.set_name))
    assert release.client_secret()["tls.crt"]
    release.ctl("put", "greeting", "hello")
    release.ctl("setting", "set", "backup-url", "file:///backup")
    kubernetes.wait("the backup", lambda: backups.latest_revision(target) >= 2
                    and b"history-" in kubernetes.objects.secret("demo-etcd-state")["state.json"])

    release.lose_volumes(0)
    release.apply(wait=False, recover=release.offer(0, "VolumesLost", "backup-"))
    kubernetes.wait("the warning", lambda: kubernetes.condition("demo-etcd-0").get("reason") == "BackupPaused")
    assert "hello" in release.ctl("get", "greeting")
    release.ctl("setting", "set", "backup-url", "file:///backup")
    release.wait_for_reason(0, "Serving")

    with release.stopped(0):
        release.apply(wait=False, managed=False)
    release.wait_for_reason(0, "Failed", "Set managed=true")

    kubernetes.objects.delete("secrets", "demo-etcd-state")
    release.lose_volumes(0)
    release.wait_for_reason(0, "Failed", "the Secret demo-etcd-state does not exist")


def test_swapped_volumes_and_a_loss_after_scaling_down(kubernetes, tmp_path):
    release = Release(kubernetes, managed=False, extraArgs=kube.SHORT_OUTAGE).apply()
    before = release.members()
    with release.stopped(1, 2):
        release.volume(1).rename(tmp_path / "swapped")
        release.volume(2).rename(release.volume(1))
        (tmp_path / "swapped").rename(release.volume(2))
    kubernetes.wait("the corrected URL", lambda: f"{before[2]:x}, started, demo-etcd-1, http://demo-etcd-1."
                    in release.ctl("member", "list"))
    release.wait_until_complete()
    release.apply(replicaCount=1)
    release.lose_volumes(0)
    assert "replicaCount" not in release.wait_for_reason(0, "VolumesLost")


def test_a_fence_that_cannot_be_updated(kubernetes):
    release = Release(kubernetes, replicaCount=1).apply()
    with release.stopped(0):
        obstacle = next(release.volume(0).rglob("POD")).parent / "FENCED/obstacle"
        obstacle.mkdir(parents=True)
    release.wait_for_reason(0, "Serving", "cannot write to its volume")
