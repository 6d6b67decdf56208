"""A Kubernetes cluster whose only node is the virtual machine. The control plane runs on the host's
loopback interface, where it is not emulated."""

import base64
import contextlib
import json
import pathlib
import subprocess

from certificates import Authority
from harness import Member, free_port
from kubectl import Kubectl, is_ready, manifest, wait_for
from node import ADDRESS, KUBELET, POD_NETWORK, PROGRAMS, Node

# The API server connects to the node's name, at a port that qemu forwards.
NODE_NAME = "localhost"
# The API server's address in the machine.
API_ADDRESS = "10.0.2.100"
VOLUME_COUNT = 100
COREFILE = f"""
.:53 {{
  bind {ADDRESS}
  kubernetes cluster.local in-addr.arpa {{
    kubeconfig /etc/kubernetes/admin.conf test
    ttl 30
  }}
}}
"""


class SplitCluster:
    def __init__(self, folder: pathlib.Path, cleanup: contextlib.ExitStack):
        self.folder, self.cleanup = folder, cleanup
        self.authority = Authority(folder)
        self.api_port, self.kubelet_port = free_port(), free_port()
        self.admin = self.authority.issue("admin", "admin/O=system:masters")
        self.kubectl = Kubectl(folder / "admin.conf")
        self.kubectl.config.write_text(self._kubeconfig("127.0.0.1", self.admin))
        self.node = Node(
            f"hostfwd=tcp:127.0.0.1:{self.kubelet_port}-:{self.kubelet_port}",
            f"guestfwd=tcp:{API_ADDRESS}:{self.api_port}-cmd:socat - TCP:127.0.0.1:{self.api_port},,nodelay")

    def start(self) -> None:
        store = self.cleanup.enter_context(Member("etcd", ["--unsafe-no-fsync"], release="3.5"))
        self.start_api_server(f"--etcd-servers=http://{store.endpoint}")
        self._start_controllers()
        self.cleanup.enter_context(self.node).start_runtime()
        self._start_node()
        self._create_volumes()
        wait_for("the node", lambda: is_ready(self.kubectl.get("node", NODE_NAME)))

    def create_namespace(self, name: str) -> Kubectl:
        self.kubectl.create(manifest(
            "Namespace", name, metadata={"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}))
        kubectl = Kubectl(self.folder / f"{name}.conf")
        kubectl.config.write_text(self.kubectl.config.read_text())
        kubectl("config", "set-context", "--current", f"--namespace={name}")
        wait_for("the service account", lambda: kubectl.get("serviceaccount", "default"))
        return kubectl

    def copy_claims(self, source: Kubectl, target: Kubectl) -> None:
        """Their pods must be stopped."""
        free = [volume["metadata"]["name"] for volume in self.kubectl.get("pv")["items"]
                if "claimRef" not in volume["spec"]]
        for claim, volume in zip(source.get("pvc")["items"], free):
            self.node.run(f"cp -a --sparse=always /volumes/{claim['spec']['volumeName']}/. /volumes/{volume}")
            target.create(manifest("PersistentVolumeClaim", claim["metadata"]["name"],
                                   spec=claim["spec"] | {"volumeName": volume}))

    def _kubeconfig(self, host: str, credentials: tuple[str, str]) -> str:
        authority, certificate, key = (base64.b64encode(pathlib.Path(file).read_bytes()).decode()
                                       for file in (self.authority.certificate, *credentials))
        entries = {"cluster": {"server": f"https://{host}:{self.api_port}", "certificate-authority-data": authority},
                   "user": {"client-certificate-data": certificate, "client-key-data": key},
                   "context": {"cluster": "test", "user": "test"}}
        return json.dumps({"apiVersion": "v1", "kind": "Config", "current-context": "test",
                           **{f"{kind}s": [{"name": "test", kind: entry}] for kind, entry in entries.items()}})

    def _start_program(self, program: str, *flags: str) -> None:
        with (self.folder / f"{program}.log").open("w") as log:
            process = subprocess.Popen([PROGRAMS / program, *flags], stdout=log, stderr=log, env={})
        self.cleanup.enter_context(process)
        self.cleanup.callback(process.kill)

    def start_api_server(self, *storage_flags: str) -> None:
        certificate, key = self.authority.issue("api", san=f"IP:127.0.0.1,IP:{API_ADDRESS},IP:10.96.0.1")
        self._start_program(
            "kube-apiserver", *storage_flags, "--bind-address=127.0.0.1",
            f"--secure-port={self.api_port}", f"--advertise-address={API_ADDRESS}",
            "--service-cluster-ip-range=10.96.0.0/16", "--authorization-mode=Node,RBAC",
            f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}",
            f"--client-ca-file={self.authority.certificate}", "--service-account-issuer=https://localhost",
            f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}",
            f"--kubelet-client-certificate={self.admin[0]}", f"--kubelet-client-key={self.admin[1]}",
            "--kubelet-preferred-address-types=Hostname")
        wait_for("the API server", lambda: self.kubectl("get", "--raw=/readyz"))

    def _start_controllers(self) -> None:
        common = [f"--kubeconfig={self.kubectl.config}", "--leader-elect=false", "--secure-port=0"]
        self._start_program("kube-scheduler", *common)
        self._start_program(
            "kube-controller-manager", *common, f"--root-ca-file={self.authority.certificate}",
            f"--flex-volume-plugin-dir={self.folder}/plugins", "--node-monitor-grace-period=1h")

    def _start_node(self) -> None:
        identity = self.authority.issue("node", f"system:node:{NODE_NAME}/O=system:nodes")
        files = {
            "ca.crt": pathlib.Path(self.authority.certificate).read_text(),
            "admin.conf": self._kubeconfig(API_ADDRESS, self.admin),
            "kubelet.conf": self._kubeconfig(API_ADDRESS, identity),
            "Corefile": COREFILE,
            "kubelet.json": json.dumps(KUBELET | {
                "port": self.kubelet_port, "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local",
                "authentication": {"x509": {"clientCAFile": "/etc/kubernetes/ca.crt"}}})}
        for name, text in files.items():
            self.node.write(f"/etc/kubernetes/{name}", text)
        self.node.start_service(
            "kubelet", "--config=/etc/kubernetes/kubelet.json", "--kubeconfig=/etc/kubernetes/kubelet.conf",
            f"--hostname-override={NODE_NAME}", f"--node-ip={ADDRESS}", "--housekeeping-interval=1m")
        self.node.start_service("kube-proxy", "--kubeconfig=/etc/kubernetes/admin.conf",
                                f"--hostname-override={NODE_NAME}", f"--cluster-cidr={POD_NETWORK}")
        self.node.start_service("coredns", "-conf=/etc/kubernetes/Corefile")

    def _create_volumes(self) -> None:
        """Each is bound only once, so a new claim always gets an empty volume."""
        self.node.run(f"mkdir -p /volumes/volume-{{1..{VOLUME_COUNT}}}/lost+found")
        affinity = {"required": {"nodeSelectorTerms": [{"matchExpressions": [
            {"key": "kubernetes.io/hostname", "operator": "In", "values": [NODE_NAME]}]}]}}
        self.kubectl.create(
            manifest("StorageClass", "local", "storage.k8s.io/v1", provisioner="kubernetes.io/no-provisioner",
                     volumeBindingMode="WaitForFirstConsumer",
                     metadata={"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}),
            *(manifest("PersistentVolume", f"volume-{number}", spec={
                "storageClassName": "local", "capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"],
                "local": {"path": f"/volumes/volume-{number}"}, "nodeAffinity": affinity})
              for number in range(1, VOLUME_COUNT + 1)))
