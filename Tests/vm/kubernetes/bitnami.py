"""A chart that runs etcd with the names, paths, user and configuration of Bitnami's chart."""

import pathlib

import assembled_images
import yaml
from installation import RESTRICTED
from kubectl import manifest
from support.artifacts import output

PASSWORD = "roots-password"
LABELS = {"app.kubernetes.io/name": "etcd", "app.kubernetes.io/instance": "demo",
          "app.kubernetes.io/component": "etcd"}
DOMAIN = "demo-etcd-headless.{{ .Release.Namespace }}.svc.cluster.local"
TOKEN_DIRECTORY = "/opt/bitnami/etcd/certs/token"
PORTS = {"client": 2379, "peer": 2380}
SETTINGS = {
    "DATA_DIR": "/bitnami/etcd/data",
    "LISTEN_CLIENT_URLS": "http://0.0.0.0:2379",
    "LISTEN_PEER_URLS": "http://0.0.0.0:2380",
    "ADVERTISE_CLIENT_URLS":
        f"http://$(ETCD_NAME).{DOMAIN}:2379,http://{DOMAIN.replace('-headless', '')}:2379",
    "INITIAL_ADVERTISE_PEER_URLS": f"http://$(ETCD_NAME).{DOMAIN}:2380",
    "INITIAL_CLUSTER": ",".join(f"demo-etcd-{n}=http://demo-etcd-{n}.{DOMAIN}:2380" for n in range(3)),
    "INITIAL_CLUSTER_TOKEN": "etcd-cluster-k8s",
    "AUTH_TOKEN": f"jwt,priv-key={TOKEN_DIRECTORY}/jwt-token.pem,sign-method=RS256,ttl=10m",
    # Unlike Bitnami's, because the machine is slow.
    "BCRYPT_COST": "4", "HEARTBEAT_INTERVAL": "500", "ELECTION_TIMEOUT": "5000",
}


def stateful_set() -> dict:
    container = {
        "name": "etcd", "image": assembled_images.ETCD, "securityContext": RESTRICTED,
        "env": [{"name": "ETCD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
                *({"name": f"ETCD_{name}", "value": value} for name, value in SETTINGS.items())],
        "ports": [{"name": name, "containerPort": port} for name, port in PORTS.items()],
        "readinessProbe": {"httpGet": {"path": "/health", "port": "client"}, "timeoutSeconds": 5},
        "volumeMounts": [{"name": "data", "mountPath": "/bitnami/etcd"},
                         {"name": "token", "mountPath": TOKEN_DIRECTORY}]}
    return manifest("StatefulSet", "demo-etcd", "apps/v1", spec={
        "replicas": 3, "serviceName": "demo-etcd-headless", "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": LABELS},
        "template": {"metadata": {"labels": LABELS}, "spec": {
            "containers": [container], "securityContext": {"fsGroup": 1001},
            "volumes": [{"name": "token", "secret": {"secretName": "demo-etcd-jwt-token", "defaultMode": 0o400}}]}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Gi"}}}}]})


def write_chart(folder: pathlib.Path) -> None:
    service = {"selector": LABELS,
               "ports": [{"name": name, "port": port, "targetPort": name} for name, port in PORTS.items()]}
    (folder / "Chart.yaml").write_text("{apiVersion: v2, name: etcd, version: 10.0.0}")
    (folder / "templates").mkdir()
    (folder / "templates/all.yaml").write_text(yaml.safe_dump_all([
        stateful_set(),
        manifest("Service", "demo-etcd", spec=service),
        manifest("Service", "demo-etcd-headless",
                 spec=service | {"clusterIP": "None", "publishNotReadyAddresses": True}),
        manifest("ServiceAccount", "demo-etcd"),
        manifest("PodDisruptionBudget", "demo-etcd", "policy/v1",
                 spec={"minAvailable": "51%", "selector": {"matchLabels": LABELS}}),
        manifest("Secret", "demo-etcd", stringData={"etcd-root-password": PASSWORD}),
        manifest("Secret", "demo-etcd-jwt-token",
                 stringData={"jwt-token.pem": output("openssl", "genrsa", "-traditional", "2048")}),
    ], width=1000))
