"""The objects that the chart renders."""

import base64
import re

import pytest
import yaml
from chart_values import MONITORED, OWN_SECRETS, flags, nested
from guide_blocks import ROOT, blocks
from monitoring import DASHBOARD, RULES, promtool
from support.chart import CHART, find, helm, member_container, member_pod, render

pytestmark = pytest.mark.packaging

by_mode = pytest.mark.parametrize("values", [{}, {"managed": False}, nested(OWN_SECRETS | MONITORED)],
                                  ids=["managed", "plain", "own secrets"])


@by_mode
def test_lint(values):
    helm("lint", "--strict", CHART, values=values)


def test_rendering_is_repeatable():
    impure = r"\b(rand[A-Z]\w*|gen[A-Z]\w*|uuidv4|now|IsInstall|IsUpgrade|Revision)\b"
    for file in (CHART / "templates").iterdir():
        assert not re.findall(impure, file.read_text()), file
    command, values = ["template", "demo", CHART], nested(OWN_SECRETS | MONITORED)
    assert helm(*command, values=values) == helm(*command, "--is-upgrade", "--kube-version=1.25.0", values=values)


@by_mode
def test_pods_are_restricted_and_have_no_shell(values):
    objects = render(values)
    for pod in (member_pod(objects), find(objects, "Pod")["spec"]):
        container, = pod["containers"]
        assert container["securityContext"] == {
            "runAsUser": 1001, "runAsGroup": 1001, "runAsNonRoot": True, "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True, "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"}}
        assert pod["enableServiceLinks"] is False and "initContainers" not in pod
        assert container.get("command") in (None, ["martletctl"]) and "lifecycle" not in container
        assert all(volume.keys() <= {"name", "secret", "emptyDir"} for volume in pod.get("volumes", []))


def test_scaling_and_recovery_restart_no_pod():
    before = find(render({}), "StatefulSet")
    for count in (0, 1, 9):
        after = find(render({"replicaCount": count, "recover": "backup-1a", "restoreFrom": "s3://a/b"}), "StatefulSet")
        assert after["spec"] == before["spec"] | {"replicas": count}
        assert after["metadata"]["annotations"] == {"martlet/recover": "backup-1a", "martlet/restore-from": "s3://a/b"}


def test_the_role_is_limited_to_the_release():
    objects = render({"serviceAccount": {"create": False, "name": "own"}})
    rules = {" ".join(rule["verbs"] + rule["resources"]): rule.get("resourceNames")
             for rule in find(objects, "Role")["rules"]}
    pods = [f"demo-etcd-{ordinal}" for ordinal in range(9)]
    assert rules == {"get statefulsets": ["demo-etcd"], "get patch secrets": ["demo-etcd-state", "demo-etcd-client"],
                     "get persistentvolumeclaims": [f"data-{pod}" for pod in pods], "patch pods/status": pods,
                     "create events": None}
    assert find(objects, "RoleBinding")["subjects"][0]["name"] == member_pod(objects)["serviceAccountName"] == "own"


def test_an_upgrade_cannot_reset_the_members_secrets():
    secrets = [each for each in render({}) if each["kind"] == "Secret"]
    assert [set(each) for each in secrets] == [{"apiVersion", "kind", "metadata", "type"}] * 2


@pytest.mark.parametrize("is_open", [True, False])
def test_only_members_reach_the_peer_port(is_open):
    objects = render({"networkPolicy": {"allowExternal": is_open}})

    def ports(pod):
        return {port["port"] for rule in find(objects, "NetworkPolicy")["spec"]["ingress"] for port in rule["ports"]
                if "from" not in rule or any(
                    peer["podSelector"]["matchLabels"].items() <= pod["metadata"]["labels"].items()
                    for peer in rule["from"])}

    assert {2379, 2380} <= ports(find(objects, "StatefulSet")["spec"]["template"])
    assert ports(find(objects, "Pod")) == {2379}
    assert ports(find(render({}, "other"), "StatefulSet")["spec"]["template"]) == ({2379} if is_open else set())


def test_an_external_service_has_no_peer_port():
    objects = render({"service": {"type": "NodePort", "nodePorts": {"client": "31000"}, "ports": {"client": 443}}})
    assert find(objects, "Service", "demo-etcd")["spec"]["ports"] == [
        {"name": "client", "port": 443, "targetPort": "client", "nodePort": 31000}]
    assert "--service-host=demo-etcd.default.svc.cluster.local:443" in member_container(objects)["args"]


def test_spreading_is_soft_by_default():
    pod = member_pod(render({}))
    assert list(pod["affinity"]["podAntiAffinity"]) == ["preferredDuringSchedulingIgnoredDuringExecution"]
    assert [each["whenUnsatisfiable"] for each in pod["topologySpreadConstraints"]] == ["ScheduleAnyway"]
    pod = member_pod(render({"podAntiAffinityPreset": "hard",
                             "nodeAffinityPreset": {"type": "hard", "key": "disk", "values": ["ssd"]}}))
    assert [list(each) for each in pod["affinity"].values()] == [["requiredDuringSchedulingIgnoredDuringExecution"]] * 2


@pytest.mark.parametrize("budget", [{}, {"maxUnavailable": 0}, {"minAvailable": "51%"}])
def test_disruption_budget(budget):
    spec = find(render({"pdb": budget}), "PodDisruptionBudget")["spec"]
    del spec["selector"]
    assert spec == (budget or {"maxUnavailable": 1})


def test_files_come_from_their_secrets():
    objects = render(nested(OWN_SECRETS))
    secrets = {each["name"]: each["secret"] for each in member_pod(objects)["volumes"] if "secret" in each}
    assert {each["defaultMode"] for each in secrets.values()} == {0o440}
    text = " ".join(member_container(objects)["args"])
    for mount in member_container(objects)["volumeMounts"]:
        if secret := secrets.get(mount["name"]):
            text = text.replace(mount["mountPath"], secret["secretName"])
    assert set(text.split()) >= {
        "--cert-file=server/cert.pem", "--key-file=server/key.pem", "--trusted-ca-file=server/ca.crt",
        "--peer-cert-file=demo-peer/tls.crt", "--peer-key-file=demo-peer/tls.key",
        "--peer-trusted-ca-file=demo-peer/ca.crt", "--client-cert-auth=true", "--peer-client-cert-auth=true",
        "--root-password-file=password/etcd-root-password", "--encryption-key-file=storage/key",
        "--auth-token=jwt,priv-key=token/jwt-token.pem,sign-method=RS256,ttl=10m"}


def test_secrets_are_readable_without_a_group():
    pod = member_pod(render(nested({"encryption.existingSecret": "key", "podSecurityContext.enabled": False})))
    assert pod["volumes"][-1]["secret"]["defaultMode"] == 0o444


def test_a_password_is_only_in_its_secret():
    password = '{{ swordfish: "'
    objects = render(nested({"auth.rbac.rootPassword": password}))
    assert base64.b64decode(find(objects, "Secret", "demo-etcd")["data"]["etcd-root-password"]).decode() == password
    assert "swordfish" not in str(objects)


def test_extra_objects_are_templates():
    named = {"name": "{{ .Release.Name }}-extra"}
    extra = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": named}
    objects = render({"extraDeploy": [extra, yaml.safe_dump(extra | {"kind": "Secret"})],
                      "sidecars": [named], "initContainers": [named], "extraVolumes": [named]})
    assert find(objects, "ConfigMap", "demo-extra") and find(objects, "Secret", "demo-extra")
    for field in ("containers", "initContainers", "volumes"):
        assert member_pod(objects)[field][-1] == {"name": "demo-extra"}


def test_backup_credentials():
    objects = render({"backup": {"url": "s3://a/b", "region": "eu-west-1", "existingSecret": "s3"},
                      "serviceAccount": {"annotations": {"role": "backup"}}})
    assert flags(objects)["--backup-url"] == "s3://a/b"
    assert member_container(objects)["envFrom"] == [{"secretRef": {"name": "s3"}}]
    assert {"name": "AWS_REGION", "value": "eu-west-1"} in member_container(objects)["env"]
    assert find(objects, "ServiceAccount")["metadata"]["annotations"] == {"role": "backup"}


def test_monitoring_uses_the_packaged_files():
    objects = render(nested(MONITORED))
    assert find(objects, "ConfigMap")["data"][DASHBOARD.name].strip() == DASHBOARD.read_text().strip()
    endpoint, = find(objects, "PodMonitor")["spec"]["podMetricsEndpoints"]
    assert endpoint["port"] in [port["name"] for port in member_container(objects)["ports"]]
    rules = yaml.safe_dump(find(objects, "PrometheusRule")["spec"])
    assert re.findall(r"alert: \w+", rules) == re.findall(r"alert: \w+", RULES.read_text())


def test_alerts_fire_only_for_their_release(tmp_path):
    objects = render(nested(MONITORED | {"fullnameOverride": "store"}))
    job = find(objects, "PodMonitor")["spec"]["podMetricsEndpoints"][0]["relabelings"][0]["replacement"]
    series = [{"series": f'{metric}{{job="{each}"}}', "values": "0+0x10"}
              for metric in ("up", "etcd_server_has_leader") for each in (job, "default/other-etcd")]
    check = {"expr": "count by (job) (ALERTS)", "eval_time": "9m",
             "exp_samples": [{"labels": f'{{job="{job}"}}', "value": 3}]}
    (tmp_path / "rules").write_text(yaml.safe_dump(find(objects, "PrometheusRule")["spec"]))
    (tmp_path / "test").write_text(yaml.safe_dump(
        {"rule_files": ["rules"], "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [check]}]}))
    done = promtool("test", "rules", tmp_path / "test")
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize("page", ["helm.md", "bitnami.md"])
def test_the_values_in_the_guides_render(page):
    examples = [block.text for block in blocks(ROOT / "Sources/Guides" / page)
                if block.reason_not_run == "the chart's tests render these values"]
    assert examples
    for text in examples:
        render(yaml.safe_load(text))
