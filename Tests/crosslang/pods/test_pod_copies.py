"""A copy of the volumes or of the state Secret never speaks for its original."""

import backups
import pytest
from support import fixtures
from support.artifacts import output
from support.kube import bitnami
from support.kube import fixtures as kube
from support.kube.application import Application
from support.kube.release import Release

pytestmark = [pytest.mark.packaging, pytest.mark.exhaustive]

api, kubernetes = fixtures.api, kube.kubernetes


def assert_no_member_starts(release: Release, *ordinals: int) -> None:
    for ordinal in ordinals:
        release.kubernetes.wait("a verdict or a start", lambda pod=release.pods[ordinal]: any(
            text in pod.log() for text in ("CopiedVolume", "opened the data directory")))
        assert "opened the data directory" not in release.pods[ordinal].log()


def cluster_id(app: Application) -> int:
    return app.call("KV.Range", key=b"app/").header.cluster_id


@pytest.mark.parametrize("managed, with_secrets, is_labelled", [
    pytest.param(True, True, True, id="managed-secrets"),
    pytest.param(False, False, False, id="plain-unlabelled"),
    pytest.param(True, False, False, id="managed-unlabelled"),
    pytest.param(False, True, True, id="plain-secrets", marks=pytest.mark.long)])
def test_a_drill_in_another_namespace(api, kubernetes, tmp_path, managed, with_secrets, is_labelled):
    target = tmp_path / "backup"
    release = Release(kubernetes, managed=managed, extraArgs=kube.SHORT_OUTAGE,
                      backup={"url": "file:///backup"}, **kube.backup_volume(target)).apply()
    app, members = Application(api, release), release.members()
    kubernetes.wait("the backup", lambda: b"history-" in kubernetes.objects.secret("demo-etcd-state")["state.json"])
    release.ctl("put", "owner", "original")
    copy = release.copy_to(kubernetes.add_namespace("drill"), with_secrets)
    for ordinal in [] if is_labelled else members:
        # Only the member list then shows where the volume comes from.
        label, = copy.volume(ordinal).glob("*/POD")
        label.unlink()

    with app.case("run a copy while pod 2 is down"), release.stopped(2):
        copy.apply(wait=False).start(0, 1, 2)
        assert_no_member_starts(copy, 0, 1, 2)
        copy.wait_for_reason(0, "CopiedVolume", "Set recover=copy ")
    with pytest.raises(AssertionError):
        copy.pods[0].exec("martletctl", "--command-timeout=1s", "put", "owner", "copy")
    if managed and with_secrets:
        kubernetes.wait("the copy's endpoint", lambda: b".drill." in copy.client_secret()["endpoints"])

    copy.apply(wait=False, recover="copy")
    for ordinal in members:
        copy.kubernetes.wait("the paused backup", lambda name=f"demo-etcd-{ordinal}":
                             copy.kubernetes.condition(name).get("reason") == "BackupPaused")
    assert "original" in copy.ctl("put", "owner", "copy", "--prev-kv")
    assert cluster_id(Application(api, copy)) != cluster_id(app)
    assert all(map(copy.set_aside, members))
    assert len({item.history for item in backups.objects(target)}) == 1
    copy.uninstall()

    assert "original" in release.ctl("get", "owner")
    assert release.members() == members and "drill" not in release.ctl("member", "list")
    app.verify()


def test_a_rehearsal_of_the_take_over(kubernetes):
    release = Release(kubernetes, managed=False, replicaCount=2, extraArgs=kube.SHORT_OUTAGE)
    bitnami.install(release, 2)
    bitnami.etcdctl(release, "put", "greeting", "hello")
    copy = release.copy_to(kubernetes.add_namespace("drill")).apply(wait=False)
    copy.start(0, 1)
    assert_no_member_starts(copy, 0, 1)
    assert "hello" in copy.apply(recover="copy").ctl("get", "greeting")


def test_a_clone_of_another_pods_volume(kubernetes):
    release = Release(kubernetes, managed=False, replicaCount=1).apply()
    with release.stopped(0):
        output("cp", "-a", release.volume(0), release.volume(1))
        release.apply(wait=False, replicaCount=2).start(1)
        assert_no_member_starts(release, 1)
    release.lose_volumes(1)
    release.wait_until_complete()


def test_a_state_secret_that_goes_back(kubernetes, tmp_path):
    def state() -> str:
        return kubernetes.objects.secret("demo-etcd-state")["state.json"].decode()

    def assert_survives(old: str) -> None:
        kubernetes.objects.put_secret("demo-etcd-state", {"state.json": old})
        kubernetes.wait("a report", lambda: state() != old or "closing" in release.pods[0].log())
        polls = kubernetes.api.polls["demo-etcd-0"]
        kubernetes.wait("further polls", lambda: kubernetes.api.polls["demo-etcd-0"] > polls + 3)
        assert "closing" not in release.pods[0].log()
        assert "hello" in release.ctl("get", "greeting")

    release = Release(kubernetes, managed=False, replicaCount=1, extraArgs=kube.SHORT_OUTAGE,
                      backup={"url": "file:///backup"}, **kube.backup_volume(tmp_path / "backup")).apply()
    release.ctl("put", "greeting", "hello")
    kubernetes.wait("the backup", lambda: backups.latest_revision(tmp_path / "backup") >= 2 and "history-" in state())
    first = state()
    release.lose_volumes(0)
    value = release.offer(0, "VolumesLost", "backup-")
    during_the_outage = state()
    release.apply(recover=value)
    assert_survives(first)
    assert_survives(during_the_outage)

    # It has a higher generation than a new installation.
    restored = state()
    release.uninstall()
    release.delete_claims(0)
    release.apply().ctl("put", "greeting", "hello")
    assert_survives(restored)
