"""The pod of `helm test`, against a member with each kind of credentials."""

import pathlib

import pytest
from certificates import Authority
from chart_values import nested
from support import chart
from support.kube import fixtures, volumes
from support.kube.container import Container, environment
from support.kube.release import Release

pytestmark = pytest.mark.packaging

kubernetes = fixtures.kubernetes

TLS = {"managed": False, "auth.client.secureTransport": True}
CASES = {
    "managed": {"client.prefix": "app/", "encryption.existingSecret": "storage"},
    "self-signed": TLS | {"auth.client.useAutoTLS": True, "auth.rbac.rootPassword": "a:b c"},
    "server certificate": TLS | {"auth.client.existingSecret": "tls"},
    "mutual TLS": TLS | {"auth.client.existingSecret": "tls", "auth.client.enableAuthentication": True},
}


def run_hook(release: Release, folder: pathlib.Path) -> None:
    """In the member's network, where the Service's name leads to the member."""
    pod, member, objects = chart.find(chart.render(release.values), "Pod"), release.pods[0], release.kubernetes.objects
    folder.mkdir()
    (folder / "hosts").write_text(f"{member.sandbox.address} {member.host} {release.service_host}\n")
    mounts = volumes.mounts(pod["spec"], objects, folder, folder) if "volumes" in pod["spec"] else []
    container = Container(pod, folder, environment(pod, objects), [*mounts, ("/etc/hosts", folder / "hosts", True)])
    try:
        code = member.sandbox.run(lambda: container.start() or container.process.wait(120))
    finally:
        container.kill()
    assert code == 0, (folder / "log").read_text()


@pytest.mark.parametrize("case", [pytest.param(case, marks=[pytest.mark.exhaustive] * (case != "managed")) for case in CASES])
def test_the_hook_succeeds(kubernetes, tmp_path, case):
    release = Release(kubernetes, replicaCount=1, **nested(CASES[case]))
    authority = Authority(tmp_path, "own-ca")
    names = f"DNS:*.demo-etcd-headless.default.svc.cluster.local,DNS:{release.service_host}"
    files = zip(("ca.crt", "cert.pem", "key.pem"), (authority.certificate, *authority.issue("own", san=names)))
    kubernetes.objects.put_secret("tls", {name: pathlib.Path(path).read_text() for name, path in files})
    kubernetes.objects.put_secret("storage", {"key": "1f" * 32})
    release.apply(wait=False).wait_for_reason(0, "Serving")
    if release.is_managed:
        kubernetes.wait("the client Secret", release.client_secret)
    run_hook(release, tmp_path / "hook")
    assert "readable by all" not in release.pods[0].log()
