"""A release of the chart, whose pods run under runc with a mock of Kubernetes."""

import contextlib
import json
import random
import re
import shlex
import threading
from collections.abc import Iterator
from typing import Any

from support.artifacts import output
from support.kube import kubelet
from support.kube.cluster import Kubernetes
from support.kube.fixtures import SHORT_OUTAGE
from support.kube.release import Release

from lifecycle.beliefs import Belief, expect, patiently, require
from lifecycle.clients import Endpoint, Identity
from lifecycle.hosts import SLOW_LINK, Host, Result, Site, execute
from lifecycle.model import Shape
from lifecycle.world import Json, World

BUSY_API_SECONDS = 8


class Installation(World):
    def __init__(self, kubernetes: Kubernetes, shape: Shape):
        super().__init__(Site(kubernetes.network), shape)
        # More frequent probes would take most of a run's CPU time.
        kubelet.PROBE_PERIOD_SECONDS = 1
        self.kubernetes, self.release = kubernetes, Release(kubernetes)
        # The state Secret as it was before each step.
        self.earlier_states: list[Json] = []

    def begin(self, name: str, rng: random.Random) -> None:
        self.helm(managed=self.shape.is_managed, replicaCount=self.shape.voters,
                  extraArgs=SHORT_OUTAGE)
        self.wait_for_rollout()

    @property
    def ordinals(self) -> list[int]:
        return list(range(self.shape.voters))

    def _pods(self) -> list[kubelet.Pod]:
        return [pod for pod in self.release.pods.values() if not pod.is_deleted]

    def endpoints(self) -> list[Endpoint]:
        identity = None
        if self.shape.is_managed:
            secret = self.release.client_secret()
            expect(secret, "the client Secret is empty")
            identity = Identity(secret["ca.crt"], secret["tls.key"], secret["tls.crt"])
        return [Endpoint(pod.name, f"{pod.sandbox.address}:2379", identity,
                         self.release.service_host) for pod in self._pods()]

    def run(self, command: str, host: Host | None = None, **limit: float) -> Result:
        pods = self._pods()
        expect(pods, "no pod is running")
        container = pods[0].container
        words = [*map(str, container.runc), "exec", "--env=ETCDCTL_COMMAND_TIMEOUT=30s",
                 "--env=ETCDCTL_DIAL_TIMEOUT=10s", container.name, *shlex.split(command)]
        return pods[0].sandbox.run(lambda: execute(words, None, **limit))

    def record(self, command: str, host: Host | None = None) -> None:
        self.site.record(f"kubectl exec {self._pods()[0].name} -- {command}")

    def check_running(self) -> None:
        require(not self.kubernetes.faults, Belief.RUNNING, "".join(self.kubernetes.faults[:1]))

    def helm(self, **values: Any) -> None:
        flags = (f"--set-json {shlex.quote(f'{name}={json.dumps(value)}')}"
                 for name, value in values.items())
        self.site.record(f"helm upgrade --install demo CHART --reuse-values {' '.join(flags)}")
        self.release.apply(wait=False, **values)

    def stop(self, ordinals: list[int], force: bool = False) -> None:
        names = " ".join(sorted(self.release.names(*ordinals)))
        self.site.record(f"kubectl delete pod {names}{' --force' * force}  # they stay pending")
        self.release.stop(*ordinals, force=force)

    def start(self, ordinals: list[int]) -> None:
        self.site.record(f"# The pods {ordinals} are scheduled.")
        self.release.start(*ordinals)

    def lose_volumes(self, ordinals: list[int]) -> None:
        self.stop(ordinals, force=True)
        self.site.record("kubectl delete pvc " + " ".join(
            self.release.volume(ordinal).name for ordinal in ordinals))
        self.release.delete_claims(*ordinals)
        self.start(ordinals)

    def _conditions(self) -> dict[str, str]:
        self.check_running()
        found = {pod.name: self.kubernetes.condition(pod.name) for pod in self._pods()}
        return {name: f"{each.get('reason')}: {each.get('message')}" for name, each in found.items()}

    def wait_for_rollout(self) -> None:
        def attempt() -> None:
            conditions = self._conditions()
            expect(self.kubernetes.is_rolled_out(self.release.set_name)
                   and all(text.startswith("Serving") for text in conditions.values()),
                   json.dumps(conditions, indent=1))
        patiently(Belief.RUNNING, attempt)

    def recover(self, kind: str) -> None:
        """Sets the value of `recover` that the pods recommend."""
        def offer() -> str:
            conditions = self._conditions()
            values = [value for text in conditions.values()
                      for value in re.findall("recover=([a-z0-9-]+)", text)[:1]]
            expect(len(values) == len(conditions) and len(set(values)) == 1
                   and values[0].startswith(kind), f"no offer of {kind}: {conditions}")
            return values[0]
        self.helm(recover=patiently(Belief.REMEDY, offer))

    @contextlib.contextmanager
    def disturbed(self, accident: str, rng: random.Random) -> Iterator[None]:
        state = self.kubernetes.objects.get("secrets", f"{self.release.set_name}-state")
        self.earlier_states.append(state)
        victim = rng.choice(self.ordinals)
        pod, api = self.release.pods[victim], self.kubernetes.api
        relief = threading.Timer(BUSY_API_SECONDS, setattr, (api, "retry_after", None))
        if accident == "member-down":
            self.stop([victim], force=rng.random() < 0.5)
        elif accident == "slow-link":
            self.site.record(f"{pod.name}$ tc qdisc add dev eth0 {SLOW_LINK}")
            pod.sandbox.run(lambda: output(*f"tc qdisc add dev eth0 {SLOW_LINK}".split()))
        elif accident == "busy-api":
            self.site.record(f"# The API server responds with 429 for {BUSY_API_SECONDS} s.")
            api.retry_after = 1
            relief.start()
        yield
        if accident == "member-down":
            self.start([victim])
        self.wait_for_rollout()
        relief.cancel()
        api.retry_after = None
        if accident == "slow-link" and not pod.is_deleted:
            pod.sandbox.run(lambda: output("tc", "qdisc", "delete", "dev", "eth0", "root"))
