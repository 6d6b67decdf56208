"""The chart's pods are scaled, replaced and reinstalled under load. `pytest -s` prints the pauses in writes."""

import itertools

import damage
import pytest
from support import fixtures
from support.kube import fixtures as kube
from support.kube.application import Application
from support.kube.release import Release

pytestmark = [pytest.mark.packaging, pytest.mark.exhaustive]

api, kubernetes = fixtures.api, kube.kubernetes


@kube.modes("managed")
def test_scaling(api, kubernetes, managed):
    release = Release(kubernetes, managed=managed, replicaCount=1).apply()
    app = Application(api, release)

    def scale(replicas: int, remark: str = "") -> None:
        before = release.members()
        with app.case(f"scale from {len(before)} to {replicas}{remark}"):
            release.apply(replicaCount=replicas)
        after = release.members()
        assert all(before[ordinal] == after[ordinal] for ordinal in before.keys() & after.keys())

    scale(3)
    scale(5)
    with app.case("lose two of five volumes"):
        release.lose_volumes(0, 1)
    scale(3)
    members = release.members()
    with app.case("scale from 3 to 0 and back"):
        release.apply(replicaCount=0)
        release.apply(replicaCount=3)
    assert release.members() == members
    kubernetes.wait("pod 2 as the leader", lambda: (leader := release.leader()) == 2
                    or release.pods[leader].exec("martletctl", "move-leader", f"{members[2]:x}"))
    scale(1, ", without the leader")
    with app.case("scale from 1 to 0 and back"):
        release.apply(replicaCount=0)
        release.apply(replicaCount=1)
    scale(3, ", over retained volumes")
    kubernetes.wait("the removal of redundant data", lambda: not release.set_aside(1) + release.set_aside(2))


@kube.modes("managed")
def test_pods_that_keep_their_volumes_keep_their_members(api, kubernetes, managed):
    release = Release(kubernetes, managed=managed).apply()
    app, members = Application(api, release), release.members()

    with app.case("rolling update"):
        release.apply(image={"tag": "next"})
    with app.case("drain the leader's node"), release.stopped(release.leader()):
        app.wait_for_writes()
    with app.case("delete the leader's pod by force"):
        release.delete(release.leader(), force=True)
    with app.case("kill a container"):
        release.pods[1].kill()
    with app.case("delete all pods"):
        release.delete(0, 1, 2)
    with app.case("kill all pods; they return in reverse order with late DNS"):
        # Pod 1 keeps its old record, and the others have none.
        kubernetes.late_dns = release.names(1)
        release.stop(0, 1, 2, force=True)
        with kubernetes.lock:
            kubernetes.late_dns = release.names(0, 1, 2)
        release.start(2)
        release.start(1)
        release.assert_not_serving(1, 2)
        kubernetes.late_dns = release.names(0)
        app.wait_for_writes()
        release.start(0)
        kubernetes.wait("pod 0's status", lambda: kubernetes.condition(release.pods[0].name))
        kubernetes.late_dns = set()
    with app.case("uninstall and reinstall"):
        release.uninstall()
        release.apply()
    assert release.members() == members
    assert not any(map(release.set_aside, members))


@kube.modes("plain")
def test_an_api_outage_and_a_repair(api, kubernetes, managed):
    release = Release(kubernetes, managed=managed).apply()
    app, members = Application(api, release), release.members()

    with app.case("kill all pods and lose a volume without the API"):
        kubernetes.api.is_available = False
        with release.stopped(0, 1, 2, force=True):
            release.delete_claims(0)
        app.wait_for_writes()
        release.assert_not_serving(0)
        kubernetes.api.is_available = True

    with app.case("repair a damaged store"):
        with release.stopped(2):
            damage.ruin(release.volume(2) / "data/member/db/store.mdb")
            # The repair lasts until the other members can reach the pod.
            with kubernetes.lock:
                kubernetes.late_dns = release.names(2)
        pod = release.pods[2]
        kubernetes.wait("the repair", lambda: "repair" in pod.log())
        probes = pod.passed_liveness_probes
        kubernetes.wait("liveness probes", lambda: pod.passed_liveness_probes > probes + 6)
        assert not pod.is_ready
        kubernetes.late_dns = set()
    assert release.members()[2] == members[2]


def test_scaling_down_while_the_api_throttles(kubernetes):
    def readings() -> list[float]:
        return [time for pod, path, time in kubernetes.api.throttled if pod == "demo-etcd-2" and path.endswith("-state")]

    release = Release(kubernetes, managed=False).apply()
    kubernetes.api.retry_after = 2
    release.apply(wait=False, replicaCount=1)
    kubernetes.wait("five attempts", lambda: len(readings()) >= 5 or len(release.pods) < 3)
    assert len(release.pods) == 3
    assert all(later - earlier >= 2 for earlier, later in itertools.pairwise(readings()))
    kubernetes.api.retry_after = None
    release.wait_until_complete()
