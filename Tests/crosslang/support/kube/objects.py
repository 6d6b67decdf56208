"""The objects of one Kubernetes namespace."""

import base64
import copy
import itertools
import threading
import uuid

NAMESPACE = "default"


class Refusal(Exception):
    def __init__(self, code: int, reason: str):
        super().__init__(reason)
        self.code = code


def resource_of(manifest: dict) -> str:
    return manifest["kind"].lower() + "s"


def merged(target, patch):
    """Applies a JSON merge patch (RFC 7386)."""
    if not isinstance(patch, dict):
        return patch
    result = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = merged(result.get(key), value)
    return result


class Objects:
    """A stored object is replaced, never changed, so any thread may read it."""

    def __init__(self, namespace: str = NAMESPACE) -> None:
        self.namespace = namespace
        self.lock = threading.RLock()
        self._stored: dict[tuple[str, str], dict] = {}
        self._versions = itertools.count(1)

    def get(self, resource: str, name: str) -> dict | None:
        return self._stored.get((resource, name))

    def all(self, resource: str) -> list[dict]:
        return [item for (kind, _), item in self._stored.copy().items() if kind == resource]

    def put(self, manifest: dict) -> dict:
        item = copy.deepcopy(manifest)
        for name, text in item.pop("stringData", {}).items():
            item.setdefault("data", {})[name] = base64.b64encode(text.encode()).decode()
        if not item.get("data"):
            item.pop("data", None)
        key = resource_of(item), item["metadata"]["name"]
        with self.lock:
            old = self._stored.get(key)
            if item != old:
                item["metadata"].update(namespace=self.namespace, resourceVersion=str(next(self._versions)),
                                        uid=old["metadata"]["uid"] if old else str(uuid.uuid4()))
                self._stored[key] = item
        return item

    def patch(self, item: dict, patch: dict) -> dict:
        """The caller has held the lock since it read the item."""
        version = item["metadata"]["resourceVersion"]
        if (patch.get("metadata", {}).get("resourceVersion") or version) != version:
            raise Refusal(409, "Conflict")
        return self.put(merged(item, patch))

    def delete(self, resource: str, name: str) -> None:
        with self.lock:
            self._stored.pop((resource, name), None)

    def secret(self, name: str) -> dict[str, bytes]:
        data = (self.get("secrets", name) or {}).get("data", {})
        return {key: base64.b64decode(value) for key, value in data.items()}

    def put_secret(self, name: str, texts: dict[str, str]) -> None:
        self.put({"kind": "Secret", "metadata": {"name": name}, "stringData": texts})

    def allows(self, account: str, verb: str, group: str, resource: str, name: str | None) -> bool:
        """Whether a Role that is bound to the service account allows the request."""
        roles = [self.get("roles", binding["roleRef"]["name"]) for binding in self.all("rolebindings")
                 if any(subject["name"] == account for subject in binding["subjects"])]
        return any(verb in rule["verbs"] and group in rule["apiGroups"] and resource in rule["resources"]
                   and name in rule.get("resourceNames", [name])
                   for role in roles if role for rule in role["rules"])
