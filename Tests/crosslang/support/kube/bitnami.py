"""Runs etcd 3.5 with the names, addresses, user and directory that Bitnami's chart gives it."""

import pathlib

from harness import LOGIN_SECONDS

from support.artifacts import output
from support.kube.container import ETCD_IMAGE
from support.kube.objects import NAMESPACE
from support.kube.release import Release

TOKEN_SECRET = "jwt-token"


def install(release: Release, replicas: int) -> None:
    release.kubernetes.objects.put_secret(TOKEN_SECRET, {"jwt-token.pem": output("openssl", "genrsa", "-traditional")})
    headless = f"{release.set_name}-headless"
    domain = f"{headless}.{NAMESPACE}.svc.cluster.local"
    variables = {
        "ETCD_DATA_DIR": "/bitnami/etcd/data",
        "ETCD_AUTH_TOKEN": "jwt,priv-key=/token/jwt-token.pem,sign-method=RS256,ttl=10m",
        "ETCD_LISTEN_PEER_URLS": "http://0.0.0.0:2380",
        "ETCD_ADVERTISE_CLIENT_URLS": f"http://$(ETCD_NAME).{domain}:2379,http://{release.service_host}:2379",
        "ETCD_INITIAL_ADVERTISE_PEER_URLS": f"http://$(ETCD_NAME).{domain}:2380",
        "ETCD_INITIAL_CLUSTER_TOKEN": "etcd-cluster-k8s",
        "ETCD_INITIAL_CLUSTER": ",".join(f"{name}=http://{name}.{domain}:2380"
                                         for name in sorted(release.names(*range(replicas))))}
    container = {
        "image": ETCD_IMAGE, "command": ["etcd"],
        "env": [{"name": "ETCD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
                *({"name": name, "value": value} for name, value in variables.items())],
        "readinessProbe": {"httpGet": {"path": "/health", "port": 2379}},
        "volumeMounts": [{"name": "data", "mountPath": "/bitnami/etcd"}, {"name": "token", "mountPath": "/token"}]}
    release.apply_objects([
        {"kind": "Service", "metadata": {"name": headless}, "spec": {"publishNotReadyAddresses": True}},
        {"kind": "StatefulSet", "metadata": {"name": release.set_name}, "spec": {
            "replicas": replicas, "serviceName": headless, "podManagementPolicy": "Parallel",
            "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
            "template": {"spec": {"securityContext": {"runAsUser": 1001, "fsGroup": 1001},
                                  "volumes": [{"name": "token", "secret": {"secretName": TOKEN_SECRET}}],
                                  "containers": [container]}}}}])
    release.kubernetes.wait("etcd", lambda: release.kubernetes.is_rolled_out(release.set_name))


def etcdctl(release: Release, *words: str) -> None:
    """Repeats a command until it has taken effect."""
    def attempt() -> bool:
        try:
            release.pods[0].exec("etcdctl", f"--dial-timeout={LOGIN_SECONDS}s", *words)
        except AssertionError as error:
            if "already exists" not in str(error):
                raise
        return True
    release.kubernetes.wait(" ".join(words), attempt)


def add_files_of_scripts(volume: pathlib.Path, member_id: int) -> None:
    """The files and modes that the chart's scripts leave in a volume."""
    (volume / "data/member_id").write_text(f"{member_id:x}\n")
    (volume / "data/new_member_envs").write_text("ETCD_INITIAL_CLUSTER_STATE=existing\n")
    (volume / "member_removal.log").touch()
    output("chown", "-R", "1001", volume / "data", volume / "member_removal.log")
    output("chmod", "-R", "700", volume / "data")
