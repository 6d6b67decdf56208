"""A release of the chart, and the things that an operator or a failure does to it."""

import contextlib
import json
import pathlib
import re
from collections.abc import Iterator

from support import chart
from support.artifacts import output
from support.kube.cluster import Kubernetes
from support.kube.kubelet import Pod
from support.kube.objects import merged, resource_of

# A pod that would act has done so after this many looks at the API.
POLLS = 3


class Release:
    """Methods take the ordinals of pods. `ctl_flags` are for martletctl inside a pod."""

    def __init__(self, kubernetes: Kubernetes, name: str = "demo", **values):
        self.kubernetes, self.name, self.values = kubernetes, name, values
        self.set_name = f"{name}-etcd"
        self.service_host = f"{self.set_name}.{kubernetes.namespace}.svc.cluster.local"
        self.ctl_flags: list[str] = []
        self._installed: list[dict] = []

    @property
    def pods(self) -> dict[int, Pod]:
        return self.kubernetes.pods_of(self.set_name)

    @property
    def is_managed(self) -> bool:
        return self.values.get("managed", True)

    def names(self, *ordinals: int) -> set[str]:
        return {f"{self.set_name}-{ordinal}" for ordinal in ordinals}

    def volume(self, ordinal: int) -> pathlib.Path:
        return self.kubernetes.claims / f"data-{self.set_name}-{ordinal}"

    def set_aside(self, ordinal: int) -> list[pathlib.Path]:
        return sorted(self.volume(ordinal).glob("data.set-aside-*"))

    def client_secret(self) -> dict[str, bytes]:
        return self.kubernetes.objects.secret(f"{self.set_name}-client")

    def apply(self, wait: bool = True, **values) -> "Release":
        """Like `helm upgrade --install --reuse-values`."""
        self.values = merged(self.values, values)
        manifests = chart.render(self.values, self.name, self.kubernetes.namespace)
        self.apply_objects([each for each in manifests if each["kind"] != "Pod"])
        if wait:
            self.wait_until_complete()
        return self

    def apply_objects(self, manifests: list[dict]) -> None:
        with self.kubernetes.lock:
            for manifest in manifests:
                if manifest not in self._installed:
                    old = self.kubernetes.objects.get(resource_of(manifest), manifest["metadata"]["name"]) or {}
                    self.kubernetes.objects.put({"data": old.get("data")} | manifest)
        self._installed = manifests

    def copy_to(self, other: Kubernetes, with_secrets: bool = False) -> "Release":
        """Takes a snapshot of each pod's volume in turn. Returns a release on the copies, which is not installed yet."""
        copy = Release(other, self.name, **self.values)
        for ordinal, pod in self.pods.items():
            pod.container.signal("STOP")
            try:
                output("cp", "-a", "--sparse=always", self.volume(ordinal), copy.volume(ordinal))
            finally:
                pod.container.signal("CONT")
        for secret in self.kubernetes.objects.all("secrets") if with_secrets else []:
            other.objects.put(secret)
        return copy

    def uninstall(self) -> None:
        """The volumes remain."""
        with self.kubernetes.lock, self.kubernetes.objects.lock:
            for manifest in self._installed:
                self.kubernetes.objects.delete(resource_of(manifest), manifest["metadata"]["name"])
        self._installed = []
        self.kubernetes.wait("the end of all pods", lambda: not self.pods)

    def stop(self, *ordinals: int, force: bool = False) -> None:
        """Deletes the pods. Their successors are pending until `start`."""
        with self.kubernetes.lock:
            self.kubernetes.pending |= self.names(*ordinals)
            for ordinal in self.pods.keys() & ordinals:
                self.pods[ordinal].delete(force)
        self.kubernetes.wait("the end of the pods", lambda: not self.pods.keys() & ordinals)

    def start(self, *ordinals: int) -> None:
        with self.kubernetes.lock:
            self.kubernetes.pending -= self.names(*ordinals)
        self.kubernetes.wait("the new pods", lambda: self.pods.keys() >= set(ordinals))

    @contextlib.contextmanager
    def stopped(self, *ordinals: int, force: bool = False) -> Iterator[None]:
        self.stop(*ordinals, force=force)
        yield
        self.start(*ordinals)

    def delete(self, *ordinals: int, force: bool = False) -> None:
        self.stop(*ordinals, force=force)
        self.start(*ordinals)

    def delete_claims(self, *ordinals: int) -> None:
        for ordinal in ordinals:
            self.kubernetes.delete_claim(self.volume(ordinal).name)

    def lose_volumes(self, *ordinals: int) -> None:
        with self.stopped(*ordinals, force=True):
            self.delete_claims(*ordinals)

    def isolate(self, *ordinals: int) -> None:
        """From now on, exactly these pods and their successors cannot reach each other."""
        with self.kubernetes.lock:
            self.kubernetes.isolated = self.names(*ordinals)
            for ordinal, pod in self.pods.items():
                pod.sandbox.isolate(ordinal in ordinals)

    def ctl(self, *words: str, ordinal: int = 0) -> str:
        """Repeats `kubectl exec POD -- martletctl WORDS` until it succeeds."""
        return self.kubernetes.wait(" ".join(words), lambda: [
            self.pods[ordinal].exec("martletctl", *self.ctl_flags, *words)])[0]

    def members(self, ordinal: int = 0) -> dict[int, int]:
        """The members' IDs by ordinal, once all are voters that have started."""
        def listed() -> dict[int, int]:
            rows = json.loads(self.ctl("member", "list", "-w", "json", ordinal=ordinal))["members"]
            voters = {row["name"]: row["ID"] for row in rows if row.get("name") and not row.get("isLearner")}
            assert len(voters) == len(rows), rows
            return {int(name.removeprefix(f"{self.set_name}-")): voters[name] for name in sorted(voters)}
        return self.kubernetes.wait("the voters", listed)

    def leader(self) -> int:
        ordinals = {member: ordinal for ordinal, member in self.members().items()}

        def known() -> list[int]:
            status = json.loads(self.ctl("endpoint", "status", "-w", "json"))[0]["Status"]
            return [ordinals[status["leader"]]] if status.get("leader") else []
        return self.kubernetes.wait("a leader", known)[0]

    def wait_until_complete(self) -> None:
        """Waits until every pod is up to date and ready, and the pods are exactly the voters."""
        self.kubernetes.wait("the rollout", lambda: self.kubernetes.is_rolled_out(self.set_name))
        for ordinal in self.pods:
            self.wait_for_reason(ordinal, "Serving")
        if self.pods:
            self.kubernetes.wait("a member for each pod", lambda: list(self.members()) == list(self.pods))

    def wait_for_reason(self, ordinal: int, reason: str, text: str = "") -> str:
        """Returns the message of the pod's condition, which contains `text`."""
        def message() -> str:
            condition = self.kubernetes.condition(f"{self.set_name}-{ordinal}")
            assert condition.get("reason") == reason and text in condition["message"], condition
            assert condition["status"] == str(reason == "Serving")
            return condition["message"]
        return self.kubernetes.wait(f"{reason} at pod {ordinal}", message)

    def offer(self, ordinal: int, reason: str, kind: str) -> str:
        """Waits until the pod's status recommends a value of `recover` that begins with `kind`."""
        def recommended() -> str:
            value = re.search("recover=([a-z0-9-]+)", self.wait_for_reason(ordinal, reason, "recover="))[1]
            assert value.startswith(kind), value
            return value
        return self.kubernetes.wait("the recommendation", recommended)

    def assert_not_serving(self, *ordinals: int) -> None:
        """The pods are not ready, and stay so while each looks at the API several times."""
        def is_any_ready() -> bool:
            return any(self.pods[ordinal].is_ready for ordinal in ordinals)
        self.kubernetes.wait("failed readiness probes", lambda: not is_any_ready())
        polls = self.kubernetes.api.polls
        wanted = {name: polls[name] + POLLS for name in self.names(*ordinals)}
        self.kubernetes.wait("the polls", lambda: is_any_ready() or all(
            polls[name] >= count for name, count in wanted.items()))
        assert not is_any_ready()
