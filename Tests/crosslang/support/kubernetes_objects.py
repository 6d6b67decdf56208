"""The objects of Tests/kubernetes, and a descriptor set for some of their fields."""

import base64
import functools
import gzip
import json
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
POD = "/registry/pods/team-auth/audit-8667f4664-56vg6"

PROTOS = {
    "meta": """package k8s.io.apimachinery.pkg.apis.meta.v1;
        message ObjectMeta { optional string name = 1; }""",
    "resource": """package k8s.io.apimachinery.pkg.api.resource;
        message Quantity { optional string string = 1; }""",
    "core": """package k8s.io.api.core.v1;
        import "meta.proto";
        import "resource.proto";
        message Pod { optional .k8s.io.apimachinery.pkg.apis.meta.v1.ObjectMeta metadata = 1; optional PodSpec spec = 2; }
        message PodSpec { repeated Container containers = 2; }
        message Container { optional string name = 1; optional string image = 2; optional Resources resources = 8; }
        message Resources { map<string, .k8s.io.apimachinery.pkg.api.resource.Quantity> requests = 2; }""",
    "other": """package k8s.io.api.other.v1;
        message Pod { optional bytes wrong = 2; }""",
}


@functools.cache
def objects() -> dict[str, bytes]:
    with gzip.open(ROOT / "Tests/kubernetes/objects.jsonl.gz") as file:
        return {item["key"]: base64.b64decode(item["value"]) for item in map(json.loads, file)}


def import_file(pairs: dict[str, bytes]) -> bytes:
    """The input of `martletctl import`."""
    return json.dumps([{"key": key, "value_base64": base64.b64encode(value).decode()} for key, value in pairs.items()]).encode()


def descriptor_set(folder: pathlib.Path) -> str:
    for name, text in PROTOS.items():
        (folder / f"{name}.proto").write_text(f'syntax = "proto2"; {text}')
    subprocess.run([sys.executable, "-m", "grpc_tools.protoc", "-I.", "--include_imports", "-oall.pb", "other.proto", "core.proto"],
                   cwd=folder, check=True, timeout=120)
    return str(folder / "all.pb")


def field(number: int, content: bytes) -> bytes:
    """A length-delimited field with a number below 16."""
    head, length = bytearray([number << 3 | 2]), len(content)
    while length >= 0x80:
        head.append(length & 0x7f | 0x80)
        length >>= 7
    return bytes([*head, length]) + content


def rewritten(message: bytes, path: list[int], change) -> bytes:
    """Applies `change` to the first field at this path. The fields before it must be length-delimited."""
    if not path:
        return change(message)
    start = 0
    while True:
        assert message[start] & 0x87 == 2
        place, length, shift = start + 1, 0, 0
        while True:
            length |= (message[place] & 0x7f) << shift
            place, shift = place + 1, shift + 7
            if message[place - 1] < 0x80:
                break
        if message[start] >> 3 == path[0]:
            return message[:start] + field(path[0], rewritten(message[place:place + length], path[1:], change)) + message[place + length:]
        start = place + length


def with_image(pod: bytes, image: str) -> bytes:
    """The pod with another image in its first container."""
    return pod[:4] + rewritten(pod[4:], [2, 2, 2, 2], lambda _: image.encode())
