"""The migration guide's commands, on a control plane that `kubeadm init` has created in the machine."""

import re

import assembled_images
import pytest
import yaml
from guide_blocks import section_blocks
from harness import ROOT, free_port
from kubectl import ConfigMapWriter, Kubectl, wait_for
from node import ADDRESS, CTR, KUBELET, PROGRAMS, Node
from support.artifacts import only, output

GUIDE = ROOT / "Sources/Guides/migrating.md"


def initialize(node: Node) -> None:
    version = output(PROGRAMS / "kubeadm", "version", "--output=short").strip()
    node.load_image(assembled_images.etcd())
    # Importing an image is slow, so these pods mount their programs into the smallest one.
    node.run(f"{CTR} images tag {assembled_images.PAUSE} "
             f"localhost/kube-{{apiserver,controller-manager,scheduler}}:{version}")
    mounted = {"extraVolumes": [
        {"name": "programs", "hostPath": str(PROGRAMS), "mountPath": "/usr/local/bin", "readOnly": True}]}
    # The unit of kubeadm's package.
    node.write("/etc/systemd/system/kubelet.service", "\n".join([
        "[Service]", "Restart=always", "EnvironmentFile=/var/lib/kubelet/kubeadm-flags.env",
        (f"ExecStart={PROGRAMS}/kubelet --config=/var/lib/kubelet/config.yaml "
         "--kubeconfig=/etc/kubernetes/kubelet.conf $KUBELET_KUBEADM_ARGS")]))
    api = {"apiVersion": "kubeadm.k8s.io/v1beta4"}
    node.write("kubeadm.yaml", yaml.safe_dump_all([
        api | {"kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": ADDRESS},
               "nodeRegistration": {"imagePullPolicy": "Never", "taints": []}, "skipPhases": ["addon"],
               "timeouts": {"controlPlaneComponentHealthCheck": "15m", "kubernetesAPICall": "5m"}},
        api | {"kind": "ClusterConfiguration", "kubernetesVersion": version, "imageRepository": "localhost",
               "encryptionAlgorithm": "ECDSA-P256", "apiServer": mounted | {"certSANs": ["127.0.0.1"]},
               "controllerManager": mounted, "scheduler": mounted,
               "etcd": {"local": {"imageTag": assembled_images.ETCD.split(":")[1]}}},
        KUBELET]))
    node.run(f"ln -s {PROGRAMS}/kube* /usr/local/bin && kubeadm init --config=kubeadm.yaml", timeout=1800)


@pytest.fixture
def control_plane(tmp_path):
    port = free_port()
    with Node(f"hostfwd=tcp:127.0.0.1:{port}-:6443") as node:
        node.start_runtime()
        initialize(node)
        kubectl = Kubectl(tmp_path / "admin.conf")
        kubectl.config.write_text(
            node.output("cat /etc/kubernetes/admin.conf").replace(f"{ADDRESS}:6443", f"127.0.0.1:{port}"))
        yield node, kubectl


def scale_application(kubectl: Kubectl, count: int) -> set[str]:
    """This needs the controller manager, the scheduler and the kubelet. Returns the containers' IDs."""
    wait_for("scaling", lambda: kubectl("scale", "deployment/app", f"--replicas={count}"))
    wait_for("the pods", lambda: kubectl.get("deployment/app")["status"].get("readyReplicas") == count)
    return set(kubectl("get", "pods", "--output=jsonpath={..containerStatuses[0].containerID}").split())


def wait_for_store(node: Node, kubectl: Kubectl, is_martlet: bool) -> None:
    metrics = "exec 3<>/dev/tcp/127.0.0.1/2381; printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3"
    wait_for("the store", lambda: ("\nmartlet_" in node.output(metrics)) == is_martlet)
    wait_for("the API server", lambda: kubectl("get", "--raw", "/readyz/etcd") == "ok")


def test_switch_and_return(release, control_plane):
    node, kubectl = control_plane
    image = node.load_image(only(release, "martlet-*-etcd-image-amd64.tar").read_bytes())
    variables = f"IMAGE={image}\n"
    preparation, switch = (block.text for block in section_blocks(GUIDE, "Kubernetes with kubeadm"))
    definitions = variables + re.sub(r"(?m)^(cp|kubectl) .*\n", "", preparation)
    kubectl("create", "deployment", "app", f"--image={assembled_images.PAUSE}")
    on_etcd = scale_application(kubectl, 1)

    node.run(variables + preparation)
    with ConfigMapWriter(kubectl, "switch"):
        node.run(definitions + switch)
        wait_for_store(node, kubectl, is_martlet=True)
        on_martlet = scale_application(kubectl, 2)
        assert on_etcd < on_martlet

    node.send(only(release, "martlet-*-linux-*.tar.gz"), "martlet.tar.gz")
    node.run("tar -xf martlet.tar.gz && install $(find . -path '*/bin/martletutl') /usr/local/bin")
    save, restore, verify = (block.text for block in section_blocks(GUIDE, "Return a control plane to etcd"))
    with ConfigMapWriter(kubectl, "return"):
        node.run(definitions + save + restore)
        wait_for_store(node, kubectl, is_martlet=False)
        node.run(definitions + save.splitlines(keepends=True)[0] + verify)
        assert on_martlet < scale_application(kubectl, 3)
