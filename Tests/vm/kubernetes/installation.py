"""The release `demo` of the chart in the current namespace, and an application that writes to it."""

import contextlib
import itertools
import json
import re
import time

import assembled_images
from kubectl import PATIENCE_SECONDS, Kubectl, condition, is_ready, manifest, wait_for
from support.chart import CHART

MEMBERS = "app.kubernetes.io/instance=demo,app.kubernetes.io/component=etcd"
RESTRICTED = {"runAsNonRoot": True, "runAsUser": 1001, "allowPrivilegeEscalation": False,
              "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"}}
WAIT = ("--wait", f"--timeout={PATIENCE_SECONDS}s")
# With the default timers, heartbeats and probes alone can saturate an emulated machine.
SLOW_MACHINE = {"extraArgs": ["--heartbeat-interval=500", "--election-timeout=5000"],
                "readinessProbe": {"periodSeconds": 5}}


class Installation:
    """`user` is NAME:PASSWORD, for a cluster that is not managed."""

    def __init__(self, kubectl: Kubectl, is_managed: bool = True, user: str = ""):
        self.kubectl, self.is_managed, self.user = kubectl, is_managed, user

    def install(self, wait: bool = True, **values) -> None:
        self.kubectl.run("helm", "install", "demo", CHART, "--values=-", *(WAIT if wait else ()),
                         stdin=json.dumps(SLOW_MACHINE | values))

    def upgrade(self, setting: str) -> None:
        self.kubectl.run("helm", "upgrade", "demo", CHART, "--reuse-values", f"--set={setting}", *WAIT)

    def scale(self, count: int) -> None:
        # The chart refuses fewer replicas while a probe has timed out.
        wait_for("the upgrade", lambda: self.upgrade(f"replicaCount={count}") or True)
        self.wait_until_serving(count)

    def pods(self) -> list[dict]:
        return self.kubectl.get("pods", f"--selector={MEMBERS}")["items"]

    def ctl(self, *arguments: str) -> str:
        return self.kubectl("exec", "demo-etcd-0", "--", "etcdctl", "--dial-timeout=60s",
                            "--command-timeout=60s", *([f"--user={self.user}"] if self.user else []), *arguments)

    def voters(self) -> dict[str, int]:
        members = json.loads(wait_for("the list", lambda: self.ctl("member", "list", "--write-out=json")))["members"]
        assert not any(member.get("isLearner") for member in members), members
        return {member.get("name"): member["ID"] for member in members}

    def wait_until_serving(self, count: int = 3) -> None:
        wait_for(f"{count} ready pods", lambda: [is_ready(pod) for pod in self.pods()] == [True] * count)
        if count:
            wait_for("the members", lambda: set(self.voters()) == {f"demo-etcd-{n}" for n in range(count)})
        for pod in self.pods():
            assert pod["status"]["containerStatuses"][0]["restartCount"] == 0, pod["status"]

    def lose_volumes(self, *ordinals: int) -> None:
        self.kubectl("delete", "pvc", "--wait=false", *(f"data-demo-etcd-{n}" for n in ordinals))
        self.kubectl("delete", "pod", *(f"demo-etcd-{n}" for n in ordinals))

    def offered_recovery(self, ordinal: int, reason: str) -> str:
        def offer():
            status = condition(self.kubectl.get("pod", f"demo-etcd-{ordinal}"), "MartletMember")
            assert status.get("reason") == reason, status
            return re.search(r"recover=([a-z0-9-]+)", status["message"])

        found = wait_for(reason, offer)
        wait_for("the event", lambda: self.kubectl.get("events", f"--field-selector=reason={reason}")["items"])
        print(f"\n{reason}: {found.string}")
        return found[1]

    @contextlib.contextmanager
    def writer(self):
        writer = Writer(self)
        try:
            writer.wait_for_writes()
            yield writer
        except AssertionError:
            print(self.kubectl.run("kubectl", "logs", writer.name, "--tail=5", check=False).stdout)
            raise
        finally:
            self.kubectl("delete", "pod", writer.name, "--wait=false")


class Writer:
    """A pod that runs programs/writer.go against the Service."""

    def __init__(self, installation: Installation):
        self.installation = installation
        self.name = f"writer-{time.time_ns() // 10**6}"
        container = {"name": "writer", "image": assembled_images.WRITER, "securityContext": RESTRICTED,
                     "args": [f"-prefix={self.name}/"]}
        spec = {"containers": [container], "restartPolicy": "Never", "automountServiceAccountToken": False}
        if installation.is_managed:
            spec["volumes"] = [{"name": "etcd", "secret": {"secretName": "demo-etcd-client"}}]
            container["volumeMounts"] = [{"name": "etcd", "mountPath": "/etcd"}]
            container["env"] = [{"name": "ENDPOINTS", "valueFrom": {
                "secretKeyRef": {"name": "demo-etcd-client", "key": "endpoints"}}}]
            container["args"] += ["-endpoints=$(ENDPOINTS)", "-secret=/etcd"]
        else:
            container["args"] += ["-endpoints=http://demo-etcd:2379", f"-user={installation.user}"]
        installation.kubectl.create(manifest("Pod", self.name, spec=spec))

    def acknowledged(self) -> dict[str, float]:
        log = self.installation.kubectl("logs", self.name)
        return {key: float(seconds) for key, seconds in re.findall(r"(?m)^acknowledged (\S+) (\S+)\n", log)}

    def wait_for_writes(self) -> dict[str, float]:
        count = len(wait_for("the first write", self.acknowledged))
        return wait_for("further writes", lambda: len(now := self.acknowledged()) > count + 5 and now)

    def missing(self, acknowledged: dict[str, float]) -> set[str]:
        stored = wait_for("the keys", lambda: self.installation.ctl("get", f"{self.name}/", "--prefix", "--keys-only"))
        return set(acknowledged) - set(stored.split())

    @contextlib.contextmanager
    def case(self, title: str, may_lose_writes: bool = False):
        """Writes must resume after the block. Those from before it may never be lost."""
        before = self.acknowledged()
        yield
        after = self.wait_for_writes()
        missing = self.missing(after)
        times = list(after.values())[len(before) - 1:]
        pause = max(later - earlier for earlier, later in itertools.pairwise(times))
        print(f"\n{title}: {len(times)} writes in {times[-1] - times[0]:.0f} s, {len(missing)} lost, "
              f"longest pause {pause:.1f} s")
        assert not (missing & set(before) if may_lose_writes else missing)
