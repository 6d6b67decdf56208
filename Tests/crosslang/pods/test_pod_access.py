"""The credentials of a release: its client Secret, a root password and existing certificates."""

import pathlib

import pytest
import yaml
from certificates import Authority
from support import fixtures
from support.credentials import files_with
from support.kube import fixtures as kube
from support.kube.application import Application
from support.kube.release import Release

pytestmark = pytest.mark.packaging

api, kubernetes = fixtures.api, kube.kubernetes

ROOT = "root", "pass word$(1)"


@pytest.mark.exhaustive
def test_the_client_secret(api, kubernetes):
    release = Release(kubernetes, client={"prefix": "app/"}).apply()
    app = Application(api, release)
    app.call("KV.Put", key=b"app/key")
    secret = release.client_secret()
    assert secret["endpoints"].decode() == f"https://{release.service_host}:2379"
    app.assert_refused("permission denied", "KV.Put", key=b"other")
    app.assert_refused("permission denied", "Auth.UserList")
    anonymous = Application(api, release, tls={"ca.crt": secret["ca.crt"]})
    anonymous.assert_refused("requires a client certificate", "KV.Put", key=b"app/key")

    for command in ("certificate revoke --user app", "authority rotate --retire-now"):
        old = release.client_secret()
        with app.case(command):
            release.ctl(*command.split(), "--yes")
            kubernetes.wait("a new certificate", lambda old=old: release.client_secret()["tls.crt"] != old["tls.crt"])
        old["ca.crt"] = release.client_secret()["ca.crt"]
        Application(api, release, tls=old).assert_refused("", "KV.Put", key=b"app/key")
    with app.case("lose a volume after the rotation"):
        release.lose_volumes(0)
    assert "Healthy" in release.ctl("status")

    release.ctl("user", "delete", "app")
    kubernetes.wait("the failed renewal", lambda: any("martletctl user add" in pod.log() for pod in release.pods.values()))
    assert "app" not in release.ctl("user", "list").split()


@pytest.mark.exhaustive
def test_a_later_prefix_ends_the_access_to_all_keys(api, kubernetes):
    release = Release(kubernetes, replicaCount=1).apply()
    Application(api, release).call("KV.Put", key=b"other")
    release.apply(client={"prefix": "app/"})
    kubernetes.wait("the prefix", lambda: "<open ended>" not in release.ctl("role", "get", "app"))
    app = Application(api, release)
    app.call("KV.Put", key=b"app/key")
    app.assert_refused("permission denied", "KV.Put", key=b"other")


@pytest.mark.exhaustive
def test_the_certificate_of_a_former_pod_is_revoked(api, kubernetes):
    def administrator(ordinal: int) -> Application:
        kubernetes.wait("the record", lambda: f"demo-etcd-{ordinal}" in release.ctl("certificate", "list", "--user=root"))
        file = yaml.safe_load((release.volume(ordinal) / "data/admin.yaml").read_text())
        names = {"ca.crt": "cacert", "tls.crt": "cert", "tls.key": "key"}
        app = Application(api, release, tls={entry: file[name].encode() for entry, name in names.items()})
        app.call("Auth.UserList")
        return app

    release = Release(kubernetes).apply()
    staying, replaced, leaving = map(administrator, range(3))
    release.lose_volumes(1)
    release.wait_until_complete()
    release.apply(replicaCount=2)
    kubernetes.wait("the revocations", lambda: release.ctl("certificate", "list").count("revoked") == 2)
    for former in (replaced, leaving):
        former.assert_refused("", "Auth.UserList", ordinal=0)
    staying.call("Auth.UserList")
    kubernetes.wait("the erasure", lambda: not (release.volume(2) / "data/admin.yaml").exists())
    assert files_with([b"PRIVATE KEY"], release.volume(2)) == []


@kube.modes("plain")
def test_a_root_password(api, kubernetes, managed):
    release = Release(kubernetes, managed=managed, replicaCount=1, auth={"rbac": {"rootPassword": ROOT[1]}})
    release.apply(wait=False)
    # From the start of the pod, whether or not it is ready. A managed cluster sees the client Secret's user.
    refusal = "permission denied" if managed else "user name is empty"
    Application(api, release).assert_refused(refusal, "Auth.UserList", ordinal=0)
    Application(api, release, login=("root", "wrong")).assert_refused("authentication failed", "Auth.UserList")
    assert "root" in Application(api, release, login=ROOT).call("Auth.UserList").users


@pytest.mark.exhaustive
def test_only_a_new_cluster_needs_a_valid_root_password(api, kubernetes):
    release = Release(kubernetes, managed=False, replicaCount=1, auth={"rbac": {"rootPassword": "password \n"}})
    release.apply(wait=False).wait_for_reason(0, "Failed", "ends with white space")
    for password in (ROOT[1], "password \n"):
        release.apply(wait=False, auth={"rbac": {"rootPassword": password}}).delete(0)
        assert "root" in Application(api, release, login=ROOT).call("Auth.UserList").users


@pytest.mark.exhaustive
def test_existing_certificates(api, kubernetes, tmp_path):
    release = Release(kubernetes, managed=False)
    names = f"DNS:*.demo-etcd-headless.default.svc.cluster.local,DNS:{release.service_host},DNS:localhost,IP:127.0.0.1"
    for port in ("client", "peer"):
        authority = Authority(tmp_path, f"{port}-ca")
        files = zip(("ca.crt", "tls.crt", "tls.key"), (authority.certificate, *authority.issue(port, san=names)))
        kubernetes.objects.put_secret(port, {name: pathlib.Path(path).read_text() for name, path in files})
    release.apply(auth={port: {"secureTransport": True, "enableAuthentication": True, "existingSecret": port,
                               "certFilename": "tls.crt", "certKeyFilename": "tls.key"}
                        for port in ("client", "peer")})
    tls = kubernetes.objects.secret("client")
    with Application(api, release, tls).case("lose a volume, with existing certificates"):
        release.lose_volumes(0)
    assert "http://" not in release.ctl("member", "list")
    Application(api, release, {"ca.crt": tls["ca.crt"]}).assert_refused("", "KV.Put", key=b"key")
