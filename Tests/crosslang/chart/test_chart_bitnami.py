"""The chart in the place of Bitnami's: its names, and the values that dependent charts set."""

import shutil

import pytest
import yaml
from chart_values import flags, nested
from support.chart import (
    CHART,
    HelmError,
    find,
    helm,
    member_container,
    member_pod,
    render,
)

pytestmark = pytest.mark.packaging

QUOTA = {"name": "ETCD_QUOTA_BACKEND_BYTES", "value": "4294967296"}
COMMON = {"enabled": True, "replicaCount": 3, "service.port": 2379}
IMAGE = {"image": {"registry": "registry.example", "repository": "martlet", "tag": ""}}
# Each project's values, and the changes in bitnami.md.
PARENTS = {
    "APISIX": ({
        "image": {"registry": "docker.io", "repository": "bitnamilegacy/etcd", "tag": "latest"},
        "prefix": "/apisix", "timeout": 30, "auth.rbac": {"create": False, "rootPassword": ""},
        "auth.tls": {"enabled": False, "verify": True}, "containerSecurityContext.enabled": False,
        "autoCompactionMode": "periodic", "autoCompactionRetention": "1h"}, IMAGE),
    "Milvus": ({
        "name": "etcd", "pdb.create": False, "image": {"repository": "milvusdb/etcd", "tag": "3.5.18-r1"},
        "service.type": "ClusterIP", "service.peerPort": 2380, "auth.rbac.enabled": False,
        "persistence": {"enabled": True, "storageClass": None, "accessMode": "ReadWriteOnce", "size": "10Gi"},
        "livenessProbe.timeoutSeconds": 10, "readinessProbe": {"periodSeconds": 20, "timeoutSeconds": 10},
        "autoCompactionMode": "revision", "autoCompactionRetention": "1000", "extraEnvVars": [QUOTA]}, IMAGE),
    "Mayastor": ({
        "externalUrl": "", "metrics": {"enabled": True, "useSeparateEndpoint": True},
        "localpvScConfig.name": "local", "podLabels.app": "etcd", "clusterDomain": "cluster.local",
        "client.secureTransport": False, "peer.secureTransport": False, "debug": False,
        "persistence": {"storageClass": "local", "size": "2Gi", "reclaimPolicy": "Delete"},
        "removeMemberOnContainerTermination": False, "initialClusterState": "new", "volumePermissions.enabled": True,
        "auth.rbac": {"create": False, "enabled": False, "allowNoneAuthentication": True},
        "podAntiAffinityPreset": "hard", "service.nodePorts": {"clientPort": 31379, "peerPort": ""},
        "autoCompactionMode": "revision", "autoCompactionRetention": 100, "extraEnvVars": [QUOTA]},
        {"initialClusterState": "", "volumePermissions.enabled": False}),
}


@pytest.fixture
def parent(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts/martlet")
    (tmp_path / "Chart.yaml").write_text(yaml.safe_dump({
        "apiVersion": "v2", "name": "parent", "version": "1.0.0",
        "dependencies": [{"name": "martlet", "alias": "etcd", "version": "*", "condition": "etcd.enabled"}]}))
    return tmp_path


@pytest.mark.parametrize("release, values, name", [
    ("demo", {}, "demo-etcd"), ("my-etcd", {}, "my-etcd"), ("demo", {"nameOverride": "kv"}, "demo-kv"),
    ("demo", {"fullnameOverride": "store"}, "store")])
def test_names_and_immutable_fields(release, values, name):
    objects = render(values, release)
    spec = find(objects, "StatefulSet", name)["spec"]
    selector = {"app.kubernetes.io/name": values.get("nameOverride", "etcd"),
                "app.kubernetes.io/instance": release, "app.kubernetes.io/component": "etcd"}
    assert spec["selector"] == {"matchLabels": selector}
    assert (spec["serviceName"], spec["podManagementPolicy"]) == (f"{name}-headless", "Parallel")
    claim, = spec["volumeClaimTemplates"]
    assert claim["metadata"] == {"name": "data"}
    assert claim["spec"] == {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Gi"}}}
    assert flags(objects)["--data-dir"] == "/bitnami/etcd/data"
    for service in (find(objects, "Service", each)["spec"] for each in (name, spec["serviceName"])):
        assert service["selector"] == selector
        assert {port["name"]: port["port"] for port in service["ports"]} == {"client": 2379, "peer": 2380}


@pytest.mark.parametrize("project", PARENTS)
def test_the_values_of_a_dependent_chart(parent, project):
    values, changes = PARENTS[project]
    (parent / "values.yaml").write_text(yaml.safe_dump({"etcd": nested(COMMON | values)}))
    with pytest.raises(HelmError, match="set managed=false"):
        render({}, chart=parent)
    objects = render({"etcd": nested(changes | {"managed": False})}, chart=parent)
    assert find(objects, "Service", "demo-etcd")
    assert flags(objects)["--auto-compaction-retention"] == str(values["autoCompactionRetention"])
    assert "--root-password-file" not in flags(objects)
    assert (QUOTA in member_container(objects)["env"]) == ("extraEnvVars" in values)
    # The image's own user could not read the old volumes.
    assert member_pod(objects)["securityContext"]["runAsUser"] == 1001


def test_global_values_and_the_condition(parent):
    assert render({"etcd": {"enabled": False}}, chart=parent) == []
    objects = render({"global": {"imageRegistry": "mirror.example", "imagePullSecrets": ["a", {"name": "b"}],
                                 "defaultStorageClass": "fast", "other": 1}}, chart=parent)
    assert member_container(objects)["image"].startswith("mirror.example/martlet:")
    assert member_pod(objects)["imagePullSecrets"] == [{"name": "a"}, {"name": "b"}]
    assert find(objects, "StatefulSet")["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] == "fast"


def test_a_parent_finds_the_password(parent):
    (parent / "templates").mkdir()
    (parent / "templates/names.yaml").write_text("""
kind: ConfigMap
metadata:
  name: {{ include "common.names.fullname" . }}
data:
  name: {{ include "common.names.fullname" .Subcharts.etcd }}
  secret: {{ include "etcd.secretName" .Subcharts.etcd }}
  key: {{ include "etcd.secretPasswordKey" .Subcharts.etcd }}
""")
    values = {"etcd.managed": False, "etcd.auth.rbac": {"create": True, "rootPassword": "a"}}
    objects = render(nested(values), chart=parent)
    names = find(objects, "ConfigMap", "demo-parent")["data"]
    assert names["name"] == names["secret"] and names["key"] in find(objects, "Secret", names["name"])["data"]


@pytest.mark.parametrize("mode, is_openshift, has_ids", [
    ("", True, False), ("auto", True, False), ("auto", False, True), ("force", False, False), ("disabled", True, True)])
def test_openshift_assigns_the_ids(mode, is_openshift, has_ids):
    text = helm("template", "demo", CHART, *["--api-versions=security.openshift.io/v1"] * is_openshift,
                values=nested({"global.compatibility.openshift.adaptSecurityContext": mode}))
    assert [field in text for field in ("runAsUser:", "runAsGroup:", "fsGroup:")] == [has_ids] * 3
    assert "runAsNonRoot: true" in text


def test_a_chosen_user_stays_on_openshift():
    text = helm("template", "demo", CHART, "--api-versions=security.openshift.io/v1",
                values=nested({"containerSecurityContext.runAsUser": 2000}))
    assert "runAsUser: 2000" in text and "fsGroup:" in text


def test_tls_for_only_the_parents_client_gets_a_warning(parent):
    objects = render(nested({"etcd.managed": False, "etcd.auth.tls.enabled": True}), chart=parent)
    assert "auth.client.secureTransport" in find(objects, "StatefulSet")["metadata"]["annotations"]["martlet/warnings"]
