"""kubectl, Helm and the commands of the guides, run on the host against a test cluster."""

import dataclasses
import json
import pathlib
import subprocess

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
