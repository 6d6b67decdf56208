"""The chart rejects values that would have no effect, and accepts empty ones."""

import pytest
import yaml
from chart_values import flags, nested
from support.chart import CHART, HelmError, find, render

pytestmark = pytest.mark.packaging

PLAIN = {"managed": False}


def rejection(values: dict) -> str:
    with pytest.raises(HelmError) as error:
        render(nested(values))
    return str(error.value)


@pytest.mark.parametrize("values, message", [
    ({"replicas": 3}, "replicas"),
    ({"persistence.sise": "1Gi"}, "sise"),
    ({"resources.memory": "1Gi"}, "memory"),
    ({"replicaCount": 10}, "replicaCount"),
    ({"replicaCount": 0, "persistentVolumeClaimRetentionPolicy": {"enabled": True, "whenScaled": "Delete"}}, "would delete all data"),
    ({"managed": "false"}, "managed"),
    ({"recover": "pod-1"}, "recover"),
    ({"enabled": False}, "only for a parent chart"),
    ({"auth.tls.enabled": True}, "only for a parent chart"),
    ({"image.repository": "bitnamilegacy/etcd"}, "names an etcd image"),
    ({"image.tag": "3.5.18-r1"}, "names an etcd image"),
    ({"fullnameOverride": "a" * 53}, "at most 52"),
    ({"podLabels": {"app.kubernetes.io/name": "other"}}, "selector's label"),
    ({"serviceAccount.create": False}, "requires serviceAccount.name"),
    ({"containerPorts.client": 2382}, "must differ"),
    ({"pdb": {"minAvailable": 2, "maxUnavailable": 0}}, "only one of pdb"),
    ({"service.nodePorts.client": 31000}, "requires service.type"),
    ({"metrics.prometheusRule.enabled": True}, "requires metrics.podMonitor"),
    ({"auth.rbac.create": False}, "set managed=false"),
    ({"auth.client.secureTransport": True}, "set managed=false"),
    ({"auth.rbac": {"rootPassword": "a", "existingSecret": "b"}}, "only one of auth.rbac"),
    ({"auth.token.type": "jwt"}, "generates no key"),
    ({"auth.token.ttl": "1h"}, "generates no key"),
    ({"auth.token.type": "simple", "auth.token.privateKey.existingSecret": "a"}, "selects simple tokens"),
    ({"client": {"user": "root", "prefix": "a"}}, "cannot restrict root"),
    ({"extraEnvVars": [{"name": "ETCD_INITIAL_CLUSTER_STATE", "value": "new"}]}, "membership itself"),
    ({"extraEnvVars": [{"name": "ETCD_ROOT_PASSWORD", "value": "a"}]}, "set auth.rbac.existingSecret"),
    ({"extraEnvVars": [{"name": "ETCD_CFG_NAME", "value": "a"}]}, "Bitnami's scripts"),
    ({"extraEnvVars": [{"name": "ETCD_DATA_DIR", "value": "/a"}]}, "sets --data-dir"),
    (PLAIN | {"auth.rbac.create": True}, "requires a password"),
    (PLAIN | {"auth.rbac.allowNoneAuthentication": False}, "requires a password"),
    (PLAIN | {"auth.rbac": {"enabled": False, "rootPassword": "a"}}, "remove the password"),
    (PLAIN | {"client.prefix": "a"}, "require managed=true"),
    (PLAIN | {"auth.peer.existingSecret": "a"}, "without auth.peer.secureTransport"),
    (PLAIN | {"auth.peer.secureTransport": True}, "requires existingSecret"),
    (PLAIN | {"auth.peer": {"secureTransport": True, "useAutoTLS": True, "enableAuthentication": True}}, "excludes"),
])
def test_a_mistake_is_explained(values, message):
    assert message in rejection(values)


def test_all_unsupported_values_are_reported_together():
    table = yaml.safe_load((CHART / "bitnami-values.yaml").read_text())["unsupported"]
    rows = {path: row for row in table for path in row["values"]}
    message = rejection(dict.fromkeys(rows, True))
    for path, row in rows.items():
        assert f"{path} is not supported: {row['advice']}" in message
    assert render(nested({path: row.get("accepted", False) for path, row in rows.items()})) == render({})


def test_null_is_the_same_as_an_empty_value():
    def with_nulls(value):
        if value in ("", [], {}):
            return None
        return {key: with_nulls(each) for key, each in value.items()} if isinstance(value, dict) else value

    values = with_nulls(yaml.safe_load((CHART / "values.yaml").read_text()))
    del values["global"]
    assert render(values) == render({})


@pytest.mark.parametrize("retention", [0, 10_000_000, "1h"])
def test_numbers_keep_their_form(retention):
    assert flags(render({"autoCompactionRetention": retention}))["--auto-compaction-retention"] == str(retention)


@pytest.mark.parametrize("values, change", [
    ({"persistentVolumeClaimRetentionPolicy.whenDeleted": "Delete"},
     {"persistentVolumeClaimRetentionPolicy.enabled": True}),
    ({"encryption.keyFilename": "a"}, {"encryption.existingSecret": "a"}),
    ({"auth.rbac.existingSecretPasswordKey": "a"} | PLAIN, {"auth.rbac.existingSecret": "a"}),
    ({"global.compatibility.openshift.adaptSecurityContext": True},
     {"global.compatibility.openshift.adaptSecurityContext": "auto"}),
    ({"podAntiAffinityPreset": "hard", "affinity": {"nodeAffinity": {}}}, {"affinity": {}}),
    ({"networkPolicy.allowExternal": False, "networkPolicy.enabled": False}, {"networkPolicy.enabled": True}),
    ({"global": {"storageClas": "a"}}, {"global": {"storageClass": "a"}})])
def test_a_value_without_effect_gets_a_warning(values, change):
    before, after = (find(render(nested(each)), "StatefulSet")["metadata"] for each in (values, values | change))
    assert before["annotations"]["martlet/warnings"].startswith(next(iter(values)))
    assert "annotations" not in after


def test_unusual_values_are_accepted():
    values = {"updateStrategy": None, "encryption.keyFilename": None, "global.compatibility": True,
              "extraEnvVars": [{"name": "ETCD_ROOT_PASSWORD_FILE", "value": "/a"}]}
    assert find(render(nested(values)), "StatefulSet")["spec"]["updateStrategy"] == {"rollingUpdate": {"partition": 0}}
