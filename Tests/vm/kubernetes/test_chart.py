"""The Helm chart under a real kubelet. Each test has its own namespace, with the Pod Security level `restricted`."""

import contextlib
import itertools
import json
import time

import assembled_images
import bitnami
import pytest
import yaml
from guide_blocks import section_blocks
from harness import ROOT
from installation import MEMBERS, SLOW_MACHINE, WAIT, Installation
from kubectl import is_ready, manifest, wait_for
from managed import program
from node import CTR
from split_cluster import NODE_NAME, SplitCluster
from support.artifacts import only, output
from support.chart import CHART

GUIDES = ROOT / "Sources/Guides"


@pytest.fixture(scope="module")
def cluster(release, tmp_path_factory):
    with contextlib.ExitStack() as cleanup:
        cluster = SplitCluster(tmp_path_factory.mktemp("cluster"), cleanup)
        cluster.start()
        image = cluster.node.load_image(only(release, "martlet-*[0-9]-image-amd64.tar").read_bytes())
        cluster.node.run(f"{CTR} images tag {image} localhost/martlet:next")
        cluster.node.load_image(assembled_images.writer())
        cluster.node.load_image(assembled_images.etcd())
        # The guides' commands name the chart by its path in the repository.
        (cluster.folder / "Sources").symlink_to(ROOT / "Sources")
        yield cluster


@contextlib.contextmanager
def namespace(cluster, session):
    name, failures = f"test-{time.time_ns() // 10**6}", session.testsfailed
    kubectl = cluster.create_namespace(name)
    yield kubectl
    if session.testsfailed > failures:
        for command in (["get", "pods,pvc"], ["events", "--types=Warning"],
                        ["logs", f"--selector={MEMBERS}", "--prefix", "--tail=60"]):
            print(kubectl.run("kubectl", *command, check=False).stdout)
    # In this order, so that no pod is created again and takes the next test's processor.
    kubectl("delete", "statefulsets,jobs", "--all")
    kubectl("delete", "pods", "--all", "--now", "--ignore-not-found")
    kubectl("delete", "namespace", name, "--wait=false")


@pytest.fixture
def kubectl(cluster, request):
    cluster.kubectl("uncordon", NODE_NAME)
    # The preallocated files of earlier tests would fill the node's disk.
    cluster.node.run("rm -rf /volumes/*/data*", check=False)
    with namespace(cluster, request.session) as kubectl:
        yield kubectl


@pytest.fixture
def drill(cluster, request):
    with namespace(cluster, request.session) as kubectl:
        yield Installation(kubectl, is_managed=False)


@pytest.fixture
def demo(kubectl):
    return Installation(kubectl)


def test_the_guides_first_commands(demo, kubectl):
    installation, status = section_blocks(GUIDES / "helm.md", "Install")
    kubectl.run("bash", "-ec", "REGISTRY=localhost\n" + installation.text)
    assert demo.ctl("get", "greeting").split() == ["greeting", "hello"]
    kubectl.run("helm", "test", "demo")
    wait_for("the status", lambda: "Healthy: 3 of 3" in kubectl.run("bash", "-ec", status.text).stdout)
    assert "Authentication Status: true" in demo.ctl("auth", "status")
    demo.wait_until_serving()


def test_a_plain_cluster_and_its_copy(cluster, kubectl, drill):
    demo = Installation(kubectl, is_managed=False)
    demo.install(managed=False)
    kubectl.run("helm", "test", "demo")
    demo.ctl("put", "owner", "original")
    demo.scale(0)
    cluster.copy_claims(kubectl, drill.kubectl)
    drill.install(wait=False, managed=False)
    demo.scale(3)
    with demo.writer() as writer:
        with writer.case("run a copy in another namespace while pod 2 is down"):
            assert [drill.offered_recovery(ordinal, "CopiedVolume") for ordinal in range(3)] == ["copy"] * 3
            kubectl("cordon", NODE_NAME)
            kubectl("delete", "pod", "demo-etcd-2")
            writer.wait_for_writes()
            assert "opened the data directory" not in drill.kubectl("logs", "demo-etcd-2")
            drill.upgrade("recover=copy")
            drill.wait_until_serving()
            assert "original" in drill.ctl("put", "owner", "copy", "--prev-kv")
            drill.kubectl.run("helm", "uninstall", "demo")
            kubectl("uncordon", NODE_NAME)
            demo.wait_until_serving()
            assert demo.ctl("get", "owner").split() == ["owner", "original"]
        with writer.case("plain cluster: lose the volume of pod 0"):
            demo.lose_volumes(0)
            demo.wait_until_serving()


def test_scaling(demo):
    demo.install(replicaCount=1)
    with demo.writer() as writer:
        # The last step reuses the volumes of removed members.
        for before, after in itertools.pairwise([1, 3, 5, 3, 1, 3]):
            with writer.case(f"scale from {before} to {after}"):
                demo.scale(after)
        with writer.case("scale to 0 and back"):
            demo.scale(0)
            demo.scale(3)


def test_restarts(demo, kubectl):
    demo.install()
    voters = demo.voters()
    with demo.writer() as writer:
        with writer.case("no disruption"):
            wait_for("50 writes", lambda: len(writer.acknowledged()) > 50)
        with writer.case("delete the leader's pod"):
            leader = json.loads(demo.ctl("endpoint", "status", "--write-out=json"))[0]["Status"]["leader"]
            kubectl("delete", "pod", next(name for name in voters if voters[name] == leader))
            demo.wait_until_serving()
        with writer.case("delete all pods"):
            addresses = {pod["status"]["podIP"] for pod in demo.pods()}
            kubectl("delete", "pods", f"--selector={MEMBERS}")
            demo.wait_until_serving()
            assert addresses.isdisjoint(pod["status"]["podIP"] for pod in demo.pods())
    assert demo.voters() == voters


def test_upgrade_while_a_pod_is_down(demo, kubectl):
    def is_observed():
        found = kubectl.get("statefulset", "demo-etcd")
        return found["status"]["observedGeneration"] == found["metadata"]["generation"]

    def others():
        return [(pod["metadata"]["uid"], pod["metadata"].get("deletionTimestamp"))
                for pod in kubectl.get("pods", "demo-etcd-1", "demo-etcd-2")["items"]]

    demo.install()
    with demo.writer() as writer, writer.case("upgrade while pod 0 is down"):
        before = others()
        kubectl("cordon", NODE_NAME)
        kubectl("delete", "pod", "demo-etcd-0")
        writer.wait_for_writes()
        wait_for("two ready pods", lambda: [is_ready(pod) for pod in demo.pods()] == [False, True, True])
        notes = kubectl.run("helm", "upgrade", "demo", CHART, "--reuse-values", "--set=image.tag=next").stdout
        wait_for("the controller", is_observed)
        assert others() == before and "on hold" in notes
        writer.wait_for_writes()
        kubectl("uncordon", NODE_NAME)
        demo.wait_until_serving()
        demo.upgrade("image.tag=next")
        demo.wait_until_serving()
        assert {pod["spec"]["containers"][0]["image"] for pod in demo.pods()} == {"localhost/martlet:next"}


def test_drain(demo, kubectl):
    """All members are on one node, so the budget must stop the drain after the first eviction."""
    demo.install()
    voters = demo.voters()
    with demo.writer() as writer, writer.case("drain the node"):
        drain = kubectl.run("kubectl", "drain", NODE_NAME, f"--pod-selector={MEMBERS}",
                            "--delete-emptydir-data", "--timeout=30s", check=False)
        assert drain.returncode != 0 and "disruption budget" in drain.stderr, drain
        wait_for("one eviction", lambda: sorted(pod["status"]["phase"] for pod in demo.pods())
                 == ["Pending", "Running", "Running"])
        writer.wait_for_writes()
        kubectl("uncordon", NODE_NAME)
        demo.wait_until_serving()
    assert demo.voters() == voters


def test_reinstallation(demo, kubectl):
    demo.install()
    voters = demo.voters()
    with demo.writer() as writer, writer.case("uninstall and reinstall"):
        kubectl.run("helm", "uninstall", "demo", *WAIT)
        demo.wait_until_serving(0)
        demo.install()
        demo.wait_until_serving()
    assert demo.voters() == voters
    kubectl.run("helm", "test", "demo")  # with the new client Secret


def test_lost_volume_and_lost_quorum(demo):
    demo.install()
    voters = demo.voters()
    with demo.writer() as writer:
        with writer.case("lose the volume of pod 0"):
            demo.lose_volumes(0)
            demo.wait_until_serving()
            assert [name for name, _ in voters.items() - demo.voters().items()] == ["demo-etcd-0"]
        with writer.case("lose two volumes, and recover", may_lose_writes=True):
            demo.lose_volumes(0, 2)
            value = demo.offered_recovery(1, "QuorumLost")
            assert value.startswith("pod-1-") and not any(map(is_ready, demo.pods()))
            demo.upgrade(f"recover={value}")
            demo.wait_until_serving()


def test_restore_of_an_encrypted_backup(demo, kubectl, tmp_path):
    output(program("martletutl"), "key", "generate", tmp_path / "key")
    kubectl("create", "secret", "generic", "demo-key", f"--from-file={tmp_path}/key")
    kubectl.create(manifest("PersistentVolumeClaim", "backup", spec={
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}))
    demo.install(backup={"url": "file:///backup/demo"}, encryption={"existingSecret": "demo-key"},
                 extraVolumes=[{"name": "backup", "persistentVolumeClaim": {"claimName": "backup"}}],
                 extraVolumeMounts=[{"name": "backup", "mountPath": "/backup"}])
    with demo.writer() as writer:
        early = writer.acknowledged()
        wait_for("50 more writes", lambda: len(writer.acknowledged()) > len(early) + 50)
        demo.lose_volumes(0, 1, 2)
        start = time.monotonic()
        value = demo.offered_recovery(0, "VolumesLost")
        assert value.startswith("backup-") and not any(map(is_ready, demo.pods()))
        acknowledged = writer.acknowledged()
    demo.upgrade(f"recover={value}")
    # The restored cluster has new authorities, so the application restarts.
    with demo.writer():
        pause = time.monotonic() - start
    demo.wait_until_serving()
    missing = writer.missing(acknowledged)
    print(f"\nlose all volumes, and restore: {len(acknowledged)} writes, {len(missing)} lost, pause {pause:.0f} s")
    # The upload is asynchronous, so the last writes may be lost.
    assert missing.isdisjoint(early)


def test_leaving_bitnami(cluster, kubectl, tmp_path):
    bitnami.write_chart(tmp_path)
    kubectl.run("helm", "install", "demo", tmp_path, *WAIT)
    demo = Installation(kubectl, is_managed=False)
    demo.ctl("user", "add", f"root:{bitnami.PASSWORD}")
    demo.ctl("auth", "enable")
    demo.user = f"root:{bitnami.PASSWORD}"
    voters = demo.voters()
    values, = section_blocks(GUIDES / "bitnami.md", "Adapt the values")
    values = yaml.safe_load(values.text)
    values["image"]["registry"] = "localhost"
    (cluster.folder / "values.yaml").write_text(json.dumps(SLOW_MACHINE | values))
    with demo.writer() as writer, writer.case("take over from etcd"):
        for block in section_blocks(GUIDES / "bitnami.md", "Switch"):
            kubectl.run("bash", "-ec", block.text)
        demo.wait_until_serving()
    assert all(pod["spec"]["containers"][0]["args"][0] == "pod" for pod in demo.pods())
    assert demo.voters() == voters
    assert "Authentication Status: true" in demo.ctl("auth", "status")
