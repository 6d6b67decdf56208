"""Pods whose volumes are empty, belong to another release, or have the data of etcd."""

import pytest
from seeds import IS_LONG
from support import chart, fixtures
from support.kube import bitnami
from support.kube import fixtures as kube
from support.kube.application import Application
from support.kube.release import Release

pytestmark = [pytest.mark.packaging, pytest.mark.exhaustive]

api, kubernetes = fixtures.api, kube.kubernetes


def assert_stays_empty(release: Release, ordinal: int) -> None:
    release.assert_not_serving(ordinal)
    assert not list(release.volume(ordinal).rglob("store.mdb"))


@kube.modes("plain")
def test_a_lost_volume_is_replaced(api, kubernetes, managed):
    release = Release(kubernetes, managed=managed, extraArgs=kube.SHORT_OUTAGE).apply()
    app, before = Application(api, release), release.members()

    for ordinal in (2, 0):
        with app.case(f"lose the volume of pod {ordinal}"):
            release.lose_volumes(ordinal)
        assert release.members()[ordinal] != before[ordinal]

    with app.case("lose the volume of pod 0 while the others are unreachable"):
        release.isolate(0, 1, 2)
        release.lose_volumes(0)
        release.wait_for_reason(0, "QuorumLost")
        assert_stays_empty(release, 0)
        release.isolate()

    with app.case("reinstall without the volume of pod 0, which starts first"):
        release.uninstall()
        release.delete_claims(0)
        release.stop(1, 2)
        # Only the retained claims show that there is a cluster.
        release.apply(wait=False, replicaCount=1)
        release.wait_for_reason(0, "QuorumLost", "replicaCount=3")
        release.apply(wait=False, replicaCount=3)
        release.wait_for_reason(0, "WaitingForPods")
        assert_stays_empty(release, 0)
        release.start(1, 2)
    assert release.members()[1] == before[1]


@kube.modes("managed")
def test_another_release_cannot_join(api, kubernetes, managed):
    other = Release(kubernetes, "other", managed=managed, replicaCount=1).apply(wait=False)
    release = Release(kubernetes, managed=managed).apply()
    other.wait_until_complete()
    other.ctl("put", "owner", "other")
    app, members = Application(api, release), release.members()

    def swap_volumes() -> None:
        spare = release.volume(0).rename(kubernetes.claims / "spare")
        other.volume(0).rename(release.volume(0))
        spare.rename(other.volume(0))

    with app.case("a pod gets the volume of another release"), other.stopped(0):
        with release.stopped(0):
            swap_volumes()
        release.wait_for_reason(0, "ForeignVolume")
        release.assert_not_serving(0)
        with release.stopped(0):
            swap_volumes()
    assert other.ctl("get", "owner", "--print-value-only") == "other\n"
    assert release.ctl("get", "owner") == ""

    # Its Role does not cover this release's state.
    kubernetes.api.expects_refusals = True
    objects = chart.render({"managed": managed, "replicaCount": 1}, "stray")
    chart.member_container(objects)["args"] = release.pods[0].spec["containers"][0]["args"]
    stray = Release(kubernetes, "stray")
    stray.apply_objects(objects)
    stray.start(0)
    assert_stays_empty(stray, 0)
    assert release.members() == members


@pytest.mark.parametrize("replicas", [3, pytest.param(1, marks=pytest.mark.long)])
def test_the_volumes_of_bitnamis_chart_are_taken_over(api, kubernetes, replicas):
    release = Release(kubernetes, managed=False, replicaCount=replicas)
    bitnami.install(release, replicas)
    anonymous = Application(api, release)
    members = {int(member.name[-1]): member.ID for member in anonymous.call("Cluster.MemberList").members}
    lease = anonymous.call("Lease.LeaseGrant", TTL=3600).ID
    anonymous.call("KV.Put", key=b"app/leased", lease=lease)
    for command in ("user add root:old", "user add shop:secret", "role add shop", "user grant-role shop shop",
                    "role grant-permission shop readwrite app/ --prefix", "role add root",
                    "user grant-role root root", "auth enable"):
        bitnami.etcdctl(release, "--user=root:old", *command.split())

    app = Application(api, release, login=("shop", "secret"))
    release.ctl_flags = ["--user=root:old"]
    with app.case(f"take over the volumes of etcd, {replicas} in all"):
        release.uninstall()
        for ordinal, member in members.items():
            bitnami.add_files_of_scripts(release.volume(ordinal), member)
        if IS_LONG:
            release.apply(wait=False, managed=True)
            release.wait_for_reason(0, "Failed", "managed")
            release.uninstall()
        release.apply(managed=False, auth={"rbac": {"rootPassword": "ignored"},
                                           "token": {"privateKey": {"existingSecret": bitnami.TOKEN_SECRET}}})
    assert release.members() == members
    with app.case(f"scale from {replicas} to {replicas + 2} after the take-over"):
        release.apply(replicaCount=replicas + 2)
    with app.case("lose the volume of pod 0 after the take-over"):
        release.lose_volumes(0)
    assert app.call("Lease.LeaseTimeToLive", 0, ID=lease, keys=True).keys == [b"app/leased"]
    app.assert_refused("permission denied", "KV.Put", key=b"other")
    anonymous.assert_refused("user name is empty", "KV.Put", key=b"app/key")
