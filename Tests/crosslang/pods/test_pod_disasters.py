"""After the loss of the quorum or of all volumes, pods wait for the value that their status names."""

import os

import backups
import pytest
from seeds import IS_LONG
from support import fixtures
from support.kube import fixtures as kube
from support.kube.application import Application
from support.kube.release import Release

pytestmark = [pytest.mark.packaging, pytest.mark.exhaustive]

api, kubernetes = fixtures.api, kube.kubernetes


def write_everywhere(app: Application) -> int:
    """Returns the revision. A recovery may lose the writes that its source has not received."""
    with app.writing():
        app.wait_for_writes()
    app.verify()
    return app.call("KV.Range", key=b"app/").header.revision


@kube.modes("plain")
def test_a_lost_quorum(api, kubernetes, managed):
    release = Release(kubernetes, managed=managed, extraArgs=kube.SHORT_OUTAGE).apply()
    app = Application(api, release)

    write_everywhere(app)
    release.lose_volumes(0, 1)
    first = release.offer(2, "QuorumLost", "pod-2-")
    assert release.offer(0, "QuorumLost", "pod-2-") == first
    kubernetes.wait("a warning", lambda: any(event["type"] == "Warning" and first in event["message"]
                                             for event in kubernetes.objects.all("events")))
    release.assert_not_serving(0, 1, 2)
    with app.case("recover from the only volume", is_available=False):
        release.apply(recover=first)

    # The first value is still set, and names the same survivor.
    write_everywhere(app)
    dropped = release.members()
    release.stop(0, 1, force=True)
    second = release.offer(2, "QuorumLost", "pod-2-")
    assert second != first
    release.assert_not_serving(2)
    with app.case("recover while two pods are down; they return with their data", is_available=False):
        release.apply(wait=False, recover=second)
        app.wait_for_writes()
        # Together they are a quorum of the old cluster.
        release.start(0, 1)
    for ordinal in (0, 1):
        assert release.members()[ordinal] != dropped[ordinal]
        assert any((folder / "member/db/store.mdb").exists() for folder in release.set_aside(ordinal))
        log = release.pods[ordinal].log()
        assert log.index("set aside the data") < log.index("opened the data directory")

    if IS_LONG:
        release.isolate(0, 1, 2)
        third = release.offer(0, "QuorumLost", "pod-")
        with app.case("recover during a partition, while the dropped members run", is_available=False):
            release.apply(wait=False, recover=third)
            app.wait_for_writes()
            kubernetes.wait("the fence", lambda: sum(len(release.set_aside(each)) for each in dropped) >= 4)
            release.isolate()


@kube.modes("managed")
def test_lost_volumes_and_an_encrypted_backup(api, kubernetes, managed, tmp_path):
    target = tmp_path / "backup"
    kubernetes.objects.put_secret("encryption", {"key": os.urandom(32).hex()})
    release = Release(
        kubernetes, managed=managed, replicaCount=1, extraArgs=kube.SHORT_OUTAGE,
        backup={"url": "file:///backup"}, encryption={"existingSecret": "encryption"},
        **kube.backup_volume(target)).apply()
    app = Application(api, release)

    def back_up() -> str:
        """Returns the URL of the cluster's history."""
        revision = write_everywhere(app)
        kubernetes.wait("the backup", lambda: backups.latest_revision(target) >= revision)
        history = max(backups.objects(target), key=lambda item: item.revision).history
        kubernetes.wait("the history in the state", lambda: history.encode() in
                        kubernetes.objects.secret(f"{release.set_name}-state")["state.json"])
        return f"file:///backup/{history}"

    back_up()
    release.uninstall()
    release.delete_claims(0)
    with app.case("restore into a new installation", is_available=False):
        release.apply(recover="backup", replicaCount=3)

    # `recover=backup` is still set, and the backup has two histories.
    back_up()
    release.lose_volumes(0, 1, 2)
    value = release.offer(0, "VolumesLost", "backup-")
    release.assert_not_serving(0, 1, 2)
    with app.case("restore after the loss of all volumes", is_available=False):
        release.apply(recover=value)

    history = back_up()
    release.stop(0, 1, 2, force=True)
    files = [*(item.path for item in backups.objects(target)), *kubernetes.claims.rglob("store.mdb")]
    assert not [file for file in files if app.acknowledged[0] in file.read_bytes()]
    release.uninstall()
    release.delete_claims(0, 1, 2)
    release.apply(wait=False, recover="backup", replicaCount=1).start(0)
    assert "restoreFrom" in release.wait_for_reason(0, "Failed", history)
    with app.case("restore one of several histories into a new installation", is_available=False):
        release.apply(restoreFrom=history)

    release.lose_volumes(0)
    value = release.offer(0, "VolumesLost", "backup-").replace("backup", "empty")
    release.wait_for_reason(0, "VolumesLost", f"recover={value}")
    release.apply(recover=value)
    assert not app.keys()
