"""kubectl, Helm and the commands of the guides, run on the host against a test cluster."""

import dataclasses
import itertools
import json
import pathlib
import subprocess
import threading
import time

from cluster_load import eventually
from harness import ROOT
from node import PROGRAMS

PATIENCE_SECONDS = 600


def wait_for(what: str, condition):
    return eventually(what, condition, PATIENCE_SECONDS, pause=2)


def manifest(kind: str, name: str, version: str = "v1", **fields) -> dict:
    return {"apiVersion": version, "kind": kind, **fields,
            "metadata": {"name": name, **fields.get("metadata", {})}}


def condition(resource: dict, kind: str) -> dict:
    return next((each for each in resource["status"].get("conditions", []) if each["type"] == kind), {})


def is_ready(resource: dict) -> bool:
    return condition(resource, "Ready").get("status") == "True" and "deletionTimestamp" not in resource["metadata"]


@dataclasses.dataclass
class Kubectl:
    config: pathlib.Path

    def run(self, *command, stdin: str = "", check: bool = True) -> subprocess.CompletedProcess:
        """Any program. The environment has none of the user's clusters, proxies or credentials."""
        environment = {"KUBECONFIG": self.config, "HOME": self.config.parent,
                       "PATH": f"{PROGRAMS}:{ROOT}/.build/helm/bin:/usr/bin"}
        done = subprocess.run(command, input=stdin, env=environment, cwd=self.config.parent, text=True,
                              capture_output=True, timeout=2 * PATIENCE_SECONDS, check=False)
        assert done.returncode == 0 or not check, f"{command}: {done.stdout}{done.stderr}"
        return done

    def __call__(self, *arguments: str) -> str:
        return self.run("kubectl", *arguments).stdout

    def get(self, *arguments: str) -> dict:
        return json.loads(self("get", "--output=json", *arguments))

    def create(self, *items: dict) -> None:
        self.run("kubectl", "create", "--validate=false", "--filename=-",
                 stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


class ConfigMapWriter(threading.Thread):
    """Creates an object about once a second. At the end, every acknowledged one must exist."""

    def __init__(self, kubectl: Kubectl, prefix: str):
        super().__init__(daemon=True)
        self.kubectl, self.prefix = kubectl, prefix
        self.times: dict[str, float] = {}
        self.stopping = threading.Event()

    def run(self) -> None:
        while not self.stopping.wait(1):
            name = f"{self.prefix}-{time.monotonic_ns()}"
            done = self.kubectl.run("kubectl", "create", "configmap", name, "--request-timeout=10s", check=False)
            if done.returncode == 0:
                self.times[name] = time.monotonic()

    def wait_for_writes(self) -> None:
        count = len(self.times)
        wait_for("writes", lambda: len(self.times) > count + 2)

    def __enter__(self) -> None:
        self.start()
        self.wait_for_writes()

    def __exit__(self, failure, *_) -> None:
        try:
            if failure:
                return
            self.wait_for_writes()
        finally:
            self.stopping.set()
            self.join()
        assert set(self.times) <= {each["metadata"]["name"] for each in self.kubectl.get("configmaps")["items"]}
        pause = max(later - earlier for earlier, later in itertools.pairwise(self.times.values()))
        print(f"\n{self.prefix}: {len(self.times)} writes, longest pause {pause:.1f} s")
        print(self.kubectl("get", "pods", "--all-namespaces"))
