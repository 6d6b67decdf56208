"""One namespace of a Kubernetes cluster: its API, its DNS and a controller for parallel StatefulSets."""

import contextlib
import pathlib
import shutil
import tempfile
import threading
import traceback

from cluster_load import eventually
from typing_extensions import Self

from support.kube.api_server import APIServer
from support.kube.kubelet import Pod
from support.kube.network import Network, Sandbox
from support.kube.objects import NAMESPACE, Objects, merged


class Kubernetes:
    """`folder` gets a directory with a log for every pod. The volumes are removed at the end."""

    def __init__(self, folder: pathlib.Path, namespace: str = NAMESPACE, network: Network | None = None):
        self.folder, self.namespace, self.objects = folder, namespace, Objects(namespace)
        self._shared_network = network
        self.pods: dict[str, Pod] = {}
        # Names of pods that are not scheduled; whose DNS records keep their state; that start isolated.
        self.pending: set[str] = set()
        self.late_dns: set[str] = set()
        self.isolated: set[str] = set()
        # Any entry fails the test.
        self.faults: list[str] = []
        # Holding it pauses the controller.
        self.lock = threading.RLock()
        self._templates: dict[str, dict] = {}
        self._has_ended = threading.Event()

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as stack:
            self.claims = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir=self.folder)))
            self.network = self._shared_network or stack.enter_context(Network(self.folder))
            self.control_plane = Sandbox(self.network, "control-plane")
            stack.callback(self.control_plane.close)
            self.api = APIServer(self.control_plane, self.objects, self.faults)
            stack.callback(self.api.close)
            self._controller = threading.Thread(target=self._control, daemon=True)
            self._controller.start()
            stack.callback(self._stop)
            self.cleanup = stack.pop_all()
        return self

    def __exit__(self, error_type, *_) -> None:
        self.cleanup.close()
        if not error_type:
            self.check()

    def add_namespace(self, name: str) -> "Kubernetes":
        """It shares the network, the DNS and the faults with this one, and ends with it."""
        other = Kubernetes(self.folder, name, self.network)
        other.faults = self.faults
        return self.cleanup.enter_context(other)

    def check(self) -> None:
        if self.faults:
            # Not an AssertionError, which `eventually` would retry.
            raise RuntimeError(self.faults[0])

    def wait(self, what: str, condition):
        """Like `eventually`, but a fault ends it, and a timeout describes the pods."""
        try:
            return eventually(what, lambda: self.check() or condition(), pause=0.1)
        except AssertionError as error:
            raise RuntimeError(f"{error}\n{self.describe()}") from None

    def condition(self, name: str) -> dict:
        """A pod's condition MartletMember; empty until it has reported one."""
        conditions = (self.objects.get("pods", name) or {}).get("status", {}).get("conditions", [])
        return next((each for each in conditions if each["type"] == "MartletMember"), {})

    def describe(self) -> str:
        return "\n".join(f"== {pod.sandbox.folder}/log: {self.condition(name)}\n{pod.log()[-2000:]}"
                         for name, pod in sorted(self.pods.copy().items()))

    def pods_of(self, set_name: str) -> dict[int, Pod]:
        return {int(name.rpartition("-")[2]): pod for name, pod in sorted(self.pods.copy().items())
                if name.rpartition("-")[0] == set_name}

    def is_rolled_out(self, set_name: str) -> bool:
        with self.lock:
            spec = self.objects.get("statefulsets", set_name)["spec"]
            return self._is_complete(set_name, spec) and not self._outdated(set_name, spec)

    def delete_claim(self, name: str) -> None:
        with self.lock:
            self.objects.delete("persistentvolumeclaims", name)
            shutil.rmtree(self.claims / name)

    def _is_complete(self, set_name: str, spec: dict) -> bool:
        pods = self.pods_of(set_name)
        return list(pods) == list(range(spec["replicas"])) and all(
            pod.is_ready and not pod.is_deleted for pod in pods.values())

    def _outdated(self, set_name: str, spec: dict) -> list[Pod]:
        return [pod for pod in self.pods_of(set_name).values()
                if self._templates[pod.name] != spec["template"]]

    def _control(self) -> None:
        try:
            while not self._has_ended.wait(0.05):
                with self.lock:
                    self._reconcile()
                    self._publish_addresses()
        except Exception:  # noqa: BLE001
            self.faults.append(traceback.format_exc())

    def _reconcile(self) -> None:
        sets = {each["metadata"]["name"]: each["spec"] for each in self.objects.all("statefulsets")}
        wanted = {f"{name}-{ordinal}": spec for name, spec in sets.items()
                  for ordinal in range(spec["replicas"])}
        for name, pod in self.pods.copy().items():
            if not pod.thread.is_alive():
                self.pods.pop(name).sandbox.close()
            elif name not in wanted:
                pod.delete()
        for name in sorted(wanted.keys() - self.pods.keys() - self.pending):
            self._create(name, wanted[name])
        for name, spec in sets.items():
            if self._is_complete(name, spec) and (outdated := self._outdated(name, spec)):
                outdated[-1].delete()

    def _create(self, name: str, spec: dict) -> None:
        assert spec["podManagementPolicy"] == "Parallel"
        volumes = list(spec["template"]["spec"].get("volumes") or [])
        for template in spec.get("volumeClaimTemplates", []):
            volume = template["metadata"]["name"]
            claim = f"{volume}-{name}"
            self.objects.put({"kind": "PersistentVolumeClaim", "metadata": {"name": claim}})
            (self.claims / claim / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
            volumes.append({"name": volume, "persistentVolumeClaim": {"claimName": claim}})
        manifest = merged(spec["template"], {"kind": "Pod", "metadata": {"name": name},
                                             "spec": {"volumes": volumes, "subdomain": spec["serviceName"]}})
        self._templates[name] = spec["template"]
        sandbox = Sandbox(self.network, name, name in self.isolated)
        self.pods[name] = Pod(manifest, sandbox, self.api, self.claims)

    def _publish_addresses(self) -> None:
        records = {host: address for host, address in self.network.records.get(self.namespace, {}).items()
                   if host.partition(".")[0] in self.late_dns}
        for name, pod in self.pods.items():
            service = self.objects.get("services", pod.spec["subdomain"])
            is_published = service and (pod.is_ready or service["spec"].get("publishNotReadyAddresses"))
            if is_published and name not in self.late_dns:
                records[pod.host] = pod.sandbox.address
        self.network.records[self.namespace] = records

    def _stop(self) -> None:
        self._has_ended.set()
        self._controller.join()
        for pod in self.pods.values():
            pod.delete(force=True)
        for pod in self.pods.values():
            pod.thread.join()
            pod.sandbox.close()
