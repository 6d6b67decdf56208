"""A member starts only with the protection that its variables ask for, from whatever source."""

import pathlib
import subprocess
import urllib.error
import urllib.request

import pytest
from certificates import Authority
from cluster_load import eventually
from harness import START_SECONDS, Member, etcdctl

pytestmark = pytest.mark.slow


class MemberWithVariables(Member):
    def __init__(self, folder: pathlib.Path, **variables: str) -> None:
        super().__init__("martlet", ["--bcrypt-cost=4"], data_dir=str(folder))
        self.variables = variables

    def command(self) -> list[str]:
        return ["env", *map("=".join, self.variables.items()), *super().command()]

    def anonymous_put(self) -> bytes:
        """Empty while the port is closed."""
        try:
            return urllib.request.urlopen(f"http://{self.endpoint}/v3/kv/put", b'{"key": "YQ=="}', timeout=60).read()
        except urllib.error.HTTPError as error:
            return error.read()
        except OSError:
            return b""


def test_the_first_response_requires_the_password(tmp_path, request):
    member = MemberWithVariables(tmp_path, ETCD_ROOT_PASSWORD="swordfish")
    request.addfinalizer(member.close)
    for is_changed in (False, True):
        member.start(wait=False)
        assert b"user name is empty" in eventually("a response", member.anonymous_put, pause=0.002)
        etcdctl(member, "--user=root:swordfish", "auth", "disable")
        member.stop()
        log = pathlib.Path(member.log_path).read_text()
        assert "swordfish" not in log and ("does not have the configured password" in log) == is_changed
        member.variables["ETCD_ROOT_PASSWORD"] = "changed"


@pytest.mark.parametrize("variables, message", [
    ({"ALLOW_NONE_AUTHENTICATION": "no"}, "ETCD_ROOT_PASSWORD is empty"),
    ({"ETCD_ROOT_PASSWORD": ""}, "ETCD_ROOT_PASSWORD is empty"),
    ({"ETCD_ROOT_PASSWORD_FILE": "missing", "ALLOW_NONE_AUTHENTICATION": "yes"}, "cannot read the root password"),
    ({"ETCD_ROOT_PASSWORD_FILE": "/dev/null"}, "must have 1 to 72 bytes"),
    ({"ETCD_CFG_CLIENT_CERT_AUTH": "true"}, "Set ETCD_CLIENT_CERT_AUTH instead"),
    ({"ETCD_CONFIG_FILE": "etcd.yaml", "ETCD_ENCRYPTION_KEY_FILE": "key"}, "encryption-key-file in etcd.yaml"),
    ({"ETCD_CONFIG_FILE": "etcd.yaml", "ETCD_AUTO_TLS": "true"}, "auto-tls in etcd.yaml"),
    ({"ETCD_CONFIG_FILE": "etcd.yaml", "ETCD_BACKUP_URL": "file:///backup"}, "backup-url in etcd.yaml"),
    ({"ETCD_START_FROM_SNAPSHOT": "yes"}, "snapshot restore"),
    ({"ETCD_DISASTER_RECOVERY": "yes"}, "ETCD_BACKUP_URL")])
def test_a_request_that_cannot_be_met_fails_the_start(tmp_path, variables, message):
    member = MemberWithVariables(tmp_path, **variables)
    (tmp_path / "etcd.yaml").write_text(
        f"listen-client-urls: http://{member.endpoint}\nlisten-peer-urls: {member.peer_url}\n")
    done = subprocess.run(member.command(), cwd=tmp_path, capture_output=True, text=True, timeout=START_SECONDS,
                          check=False)
    assert done.returncode == 1 and message in done.stderr
    assert [file.name for file in tmp_path.iterdir()] == ["etcd.yaml"]


def test_leftover_variables_beside_a_file_with_tls(tmp_path, request):
    authority, file = Authority(tmp_path), tmp_path / "etcd.yaml"
    certificate, key = authority.issue("node")
    member = MemberWithVariables(
        tmp_path, ETCD_CONFIG_FILE=str(file), ETCD_AUTO_TLS="true", ETCD_CLIENT_CERT_AUTH="true",
        ETCD_PEER_CERT_FILE="old.pem", ALLOW_NONE_AUTHENTICATION="no")
    request.addfinalizer(member.close)
    file.write_text(f"""
data-dir: {tmp_path}/data
listen-client-urls: https://{member.endpoint}
advertise-client-urls: https://{member.endpoint}
listen-peer-urls: {member.peer_url}
initial-advertise-peer-urls: {member.peer_url}
client-transport-security: {{cert-file: {certificate}, key-file: {key}, trusted-ca-file: {authority.certificate}}}
""")
    member.start(wait=False)
    eventually("the start", lambda: "ready to serve" in member.whole_log() or member.process.poll() is not None)
    assert member.process.poll() is None and "ETCD_AUTO_TLS" in member.whole_log(), member.whole_log()


@pytest.mark.parametrize("name, value", [("ETCD_ROOT_PASSWORD", ""), ("ETCD_ROOT_PASSWORD_FILE", "missing")])
def test_no_password_is_needed_while_authentication_is_enabled(tmp_path, name, value):
    with MemberWithVariables(tmp_path, ETCD_ROOT_PASSWORD="swordfish") as member:
        member.stop()
        member.variables = {name: value, "ETCD_DISASTER_RECOVERY": "yes"}
        assert b"user name is empty" in member.start().anonymous_put()
        assert "no usable root password" in member.whole_log()
        etcdctl(member, "--user=root:swordfish", "auth", "disable")
        member.stop()
        done = subprocess.run(member.command(), capture_output=True, text=True, timeout=START_SECONDS, check=False)
        assert done.returncode == 1 and "password" in done.stderr.lower() and "ready to serve" not in done.stderr
