"""Values for the tests of the chart."""

from support.chart import member_container


def nested(flat: dict) -> dict:
    """Expands dotted keys, as `helm --set` does."""
    values = {}
    for path, value in flat.items():
        *parents, last = path.split(".")
        level = values
        for key in parents:
            level = level.setdefault(key, {})
        level[last] = value
    return values


def flags(objects: list[dict]) -> dict[str, str]:
    return dict(word.split("=", 1) for word in member_container(objects)["args"][1:])


MONITORED = {f"metrics.{part}.enabled": True for part in ("podMonitor", "prometheusRule", "dashboard")}
OWN_SECRETS = {
    "managed": False,
    "auth.client": {"secureTransport": True, "existingSecret": "server", "enableAuthentication": True},
    "auth.peer": {"secureTransport": True, "existingSecret": "{{ .Release.Name }}-peer", "enableAuthentication": True,
                  "certFilename": "tls.crt", "certKeyFilename": "tls.key"},
    "auth.rbac.existingSecret": "password",
    "auth.token.privateKey.existingSecret": "token",
    "encryption.existingSecret": "storage",
}
