"""Runs the container of a pod's manifest with runc. Its image has only the programs and their libraries."""

import contextlib
import functools
import json
import os
import pathlib
import re
import subprocess
import uuid

from harness import ETCD_FOLDERS, martlet_binary

from support.artifacts import output
from support.containers import SYSTEM_MOUNTS
from support.kube.objects import Objects

# Every other name stands for the image `martlet`.
ETCD_IMAGE = "etcd:3.5"
PROGRAMS = "/usr/local/bin"
IMAGE_VARIABLES = {"PATH": PROGRAMS, "ETCD_DATA_DIR": "/var/lib/martlet/data",
                   "ETCD_LISTEN_CLIENT_URLS": "http://0.0.0.0:2379",
                   "ETCD_ADVERTISE_CLIENT_URLS": "http://localhost:2379"}


@functools.cache
def library_folders() -> list[str]:
    listing = subprocess.run(["ldd", martlet_binary()], capture_output=True, text=True, check=False)
    used = {os.path.dirname(path) for path in re.findall(r"(/\S+) \(0x", listing.stdout)}
    return [folder for folder in ("/lib", "/lib64", "/usr/lib", *sorted(used)) if os.path.isdir(folder)]


def expanded(text: str, variables: dict[str, str]) -> str:
    """Replaces $(NAME) and $$, as the kubelet does."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda m: variables.get(m[1], m[0]) if m[1] else "$", text)


def environment(pod: dict, objects: Objects) -> dict[str, str]:
    container, = pod["spec"]["containers"]
    variables = {name: value.decode() for source in container.get("envFrom", [])
                 for name, value in objects.secret(source["secretRef"]["name"]).items()}
    for entry in container.get("env", []):
        match entry.get("valueFrom"):
            case None:
                value = expanded(entry.get("value", ""), variables)
            case {"fieldRef": {"fieldPath": path}}:
                value = functools.reduce(dict.__getitem__, path.split("."), pod)
            case {"secretKeyRef": {"name": name, "key": key}}:
                value = objects.secret(name)[key].decode()
            case _:
                raise NotImplementedError(entry)
        variables[entry["name"]] = value
    return variables


class Container:
    """It has the network of the thread that starts it. `mounts` has (place, source, is read-only)."""

    def __init__(self, pod: dict, folder: pathlib.Path, variables: dict[str, str],
                 mounts: list[tuple[str, pathlib.Path, bool]]):
        spec, = pod["spec"]["containers"]
        self.folder, self.name = folder, f"martlet-test-{uuid.uuid4().hex}"
        self.runc = ["runc", "--root", folder / "runc"]
        self.process: subprocess.Popen | None = None
        security = pod["spec"]["securityContext"] | spec.get("securityContext", {})
        programs = ETCD_FOLDERS["3.5"] if spec["image"] == ETCD_IMAGE else os.path.dirname(martlet_binary())
        image = [(PROGRAMS, programs, True), *((each, each, True) for each in library_folders())]
        binds = [{"destination": place, "type": "bind", "source": os.path.realpath(source),
                  "options": ["bind", "ro" if is_read_only else "rw"]}
                 for place, source, is_read_only in image + mounts]
        words = spec.get("command", ["martlet"]) + spec.get("args", [])
        (folder / "rootfs").mkdir()
        (folder / "config.json").write_text(json.dumps({
            "ociVersion": "1.0.2", "hostname": pod["metadata"]["name"], "mounts": SYSTEM_MOUNTS + binds,
            "root": {"path": "rootfs", "readonly": security.get("readOnlyRootFilesystem", False)},
            "linux": {"namespaces": [{"type": kind} for kind in ("pid", "ipc", "uts", "mount")]},
            "process": {
                "args": [expanded(word, variables) for word in words], "cwd": "/",
                "env": [*map("=".join, (IMAGE_VARIABLES | variables).items())],
                "user": {"uid": security["runAsUser"], "gid": security.get("runAsGroup", 0),
                         "additionalGids": [security["fsGroup"]]},
                "capabilities": {}, "noNewPrivileges": True}}))

    def start(self) -> None:
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen([*self.runc, "run", "--bundle", self.folder, self.name],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def signal(self, name: str) -> None:
        """Has no effect before the container exists, or after its exit."""
        subprocess.run([*self.runc, "kill", self.name, name], capture_output=True, check=False)

    def kill(self) -> None:
        process = self.process
        while process and process.poll() is None:
            self.signal("KILL")
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(1)

    def exec(self, *command: str) -> str:
        return output(*self.runc, "exec", self.name, *command, stdin=subprocess.DEVNULL)
