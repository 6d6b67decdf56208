"""Runs one pod as the kubelet does, from its creation to its deletion."""

import contextlib
import http.client
import pathlib
import threading
import time
import traceback
import uuid

from support.kube import volumes
from support.kube.api_server import PORT, APIServer
from support.kube.container import ETCD_IMAGE, Container, environment
from support.kube.network import Sandbox

# Far more often than the manifest says, so that a short failure is noticed and the tests wait less.
PROBE_PERIOD_SECONDS = 0.2
PROBE_TIMEOUT_SECONDS = 20
ACCOUNT_FOLDER = "/var/run/secrets/kubernetes.io/serviceaccount"


class Pod:
    """A failed liveness probe, an exit of its own and an exceeded grace period are recorded as faults."""

    def __init__(self, manifest: dict, sandbox: Sandbox, api: APIServer, claims: pathlib.Path):
        self.sandbox, self.api, self.spec = sandbox, api, manifest["spec"]
        self.name = manifest["metadata"]["name"]
        self.host = f"{self.name}.{self.spec['subdomain']}.{api.objects.namespace}.svc.cluster.local"
        self.is_ready = self.is_deleted = self._is_killed = False
        self.passed_liveness_probes = 0
        self._token = uuid.uuid4().hex
        api.tokens[self._token] = self.name, self.spec.get("serviceAccountName", "default")
        manifest = api.objects.put(manifest | {"status": {"podIP": sandbox.address}})
        variables = {"KUBERNETES_SERVICE_HOST": api.address, "KUBERNETES_SERVICE_PORT": str(PORT),
                     "HOSTNAME": self.name, **environment(manifest, api.objects)}
        mounts = volumes.mounts(self.spec, api.objects, claims, sandbox.folder / "volumes")
        self.container = Container(manifest, sandbox.folder, variables, mounts + self._system_mounts())
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def delete(self, force: bool = False) -> None:
        self.is_deleted = True
        if force:
            self.kill()

    def kill(self) -> None:
        """The container restarts with the same address, unless the pod is deleted."""
        self._is_killed = True
        self.container.kill()
        self.is_ready = False

    def exec(self, *command: str) -> str:
        return self.sandbox.run(lambda: self.container.exec(*command))

    def log(self) -> str:
        path = self.sandbox.folder / "log"
        return path.read_text() if path.exists() else ""

    def _system_mounts(self) -> list[tuple[str, pathlib.Path, bool]]:
        hosts = self.sandbox.folder / "hosts"
        hosts.write_text(f"127.0.0.1 localhost\n{self.sandbox.address} {self.host} {self.name}\n")
        switch = self.sandbox.folder / "nsswitch.conf"
        switch.write_text("hosts: files dns\n")
        mounts = [(f"/etc/{file.name}", file, True) for file in (hosts, switch, self.sandbox.resolver)]
        if self.spec.get("automountServiceAccountToken", True):
            mounts.append((ACCOUNT_FOLDER, volumes.project(self.sandbox.folder / "account", {
                "token": self._token.encode(), "namespace": self.api.objects.namespace.encode(),
                "ca.crt": pathlib.Path(self.api.authority.certificate).read_bytes()}), True))
        return mounts

    def _fault(self, text: str) -> None:
        if not self._is_killed:
            self.api.faults.append(f"{self.name} {text}:\n{self.log()[-3000:]}")

    def _run(self) -> None:
        try:
            while not self.is_deleted:
                self._is_killed = False
                self.sandbox.run(self._run_container)
                if not self.is_deleted:
                    time.sleep(1)
        except Exception:  # noqa: BLE001
            self.api.faults.append(traceback.format_exc())
        finally:
            self.container.kill()
            del self.api.tokens[self._token]
            self.api.objects.delete("pods", self.name)

    def _run_container(self) -> None:
        self.container.start()
        process, has_started = self.container.process, False
        # Process 1 ignores SIGTERM until it has a handler, so a deletion waits for the start.
        while process.poll() is None and not (self.is_deleted and (has_started or self._is_killed)):
            status = self._probe("livenessProbe")
            if status == 200:
                has_started = True
                self.passed_liveness_probes += 1
            elif status or has_started:
                self._fault(f"failed its liveness probe with status {status}")
            self.is_ready = self._probe("readinessProbe") == 200 and not self._is_killed
            time.sleep(PROBE_PERIOD_SECONDS)
        self.is_ready = False
        if self.is_deleted:
            self._terminate()
        else:
            self._fault(f"exited with code {process.returncode}")

    def _terminate(self) -> None:
        spec, process = self.spec["containers"][0], self.container.process
        deadline = time.monotonic() + self.spec.get("terminationGracePeriodSeconds", 30)
        self.container.signal("TERM")
        while process.poll() is None and not self._is_killed and time.monotonic() < deadline:
            time.sleep(0.05)
        if process.returncode is None:
            self._fault("exceeded its grace period")
        elif process.returncode != 0 and spec["image"] != ETCD_IMAGE:
            self._fault(f"exited with code {process.returncode} after SIGTERM")

    def _probe(self, kind: str) -> int | None:
        """The HTTP status, or None without a response."""
        spec = self.spec["containers"][0]
        if kind not in spec:
            return 200
        target = spec[kind]["httpGet"]
        ports = {port["name"]: port["containerPort"] for port in spec.get("ports", [])}
        connection = http.client.HTTPConnection(
            self.sandbox.address, ports.get(target["port"], target["port"]), PROBE_TIMEOUT_SECONDS)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("GET", target["path"], headers={"Connection": "close"})
            return connection.getresponse().status
        return None
