"""Clients of a managed cluster: `martletctl user certificate`, and what is served without a certificate."""

import json
import os
import pathlib
import shlex
import socket
import ssl
import subprocess

import grpc
import pytest
from certificates import openssl
from harness import etcd_program
from managed import CTL_SECONDS, ManagedCluster, environment
from semantics import wait_until
from support.status import Step, remedy

pytestmark = pytest.mark.slow

REQUIRED = "requires a client certificate"


@pytest.fixture(scope="module")
def cluster():
    with ManagedCluster(1) as running:
        for user in ("alice", "../ca", "ca"):
            running.ctl("user", "add", user, "--no-password")
        running.ctl("user", "add", "admin:secret")
        running.ctl("user", "grant-role", "admin", "root")
        yield running


def authority(cluster: ManagedCluster) -> pathlib.Path:
    return cluster.members[0].data / "tls/client-ca.pem"


def issue(cluster: ManagedCluster, user: str, directory: pathlib.Path, *flags: str) -> dict:
    return json.loads(cluster.ctl("user", "certificate", user, f"--output-dir={directory}", "-w=json", *flags).stdout)


def test_the_printed_command_works_with_etcdctl(cluster, tmp_path):
    directory = tmp_path / "it's new"
    printed = cluster.ctl("user", "certificate", "alice", f"--output-dir={directory}", "--ttl=2h").stdout
    words = shlex.split(printed.splitlines()[-1])

    def etcdctl(*arguments: str) -> subprocess.CompletedProcess:
        return subprocess.run(
            [etcd_program("etcdctl"), "--dial-timeout=60s", "--command-timeout=60s", *arguments],
            env=environment(tmp_path), capture_output=True, text=True, check=False, timeout=3 * CTL_SECONDS)

    assert cluster.members[0].peer_url in etcdctl(*words[1:]).stdout
    assert "permission denied" in etcdctl(*words[1:-2], "put", "k", "v").stderr
    assert (directory / "alice-key.pem").stat().st_mode & 0o777 == 0o600
    openssl("verify", "-x509_strict", "-purpose", "sslclient", "-CAfile", "ca.pem", "alice.pem", cwd=directory)
    text = openssl("x509", "-in", "alice.pem", "-noout", "-text", cwd=directory)
    assert "Server Authentication" not in text and "Alternative Name" not in text
    assert subprocess.run(["openssl", "x509", "-in", "alice.pem", "-checkend", "7300"], cwd=directory,
                          capture_output=True, check=False).returncode == 1


def test_files_are_overwritten_only_on_request(cluster, tmp_path):
    key = pathlib.Path(issue(cluster, "alice", tmp_path)["key"])
    first = key.read_text()
    done = cluster.ctl("user", "certificate", "alice", f"--output-dir={tmp_path}", check=False)
    assert done.returncode == 1 and "--force" in done.stderr and key.read_text() == first
    issue(cluster, "alice", tmp_path, "--force")
    assert key.read_text() != first
    for user in ("../ca", "ca"):
        assert pathlib.Path(issue(cluster, user, tmp_path)["cert"]).parent == tmp_path
    assert (tmp_path / "ca.pem").read_text() == authority(cluster).read_text()

    (tmp_path / "ca.pem").write_text("another authority")
    done = cluster.ctl("user", "certificate", "admin", f"--output-dir={tmp_path}", check=False)
    assert "ca.pem exists" in done.stderr and not list(tmp_path.glob("admin*"))


def test_a_rejected_request_leaves_no_files(cluster, tmp_path):
    for arguments in (["nobody"], ["alice", "--ttl=0s"], ["alice", "--ttl=2000000h"], []):
        done = cluster.ctl("user", "certificate", *arguments, f"--output-dir={tmp_path}", check=False)
        assert done.returncode != 0 and done.stderr.startswith("Error: ") and not os.listdir(tmp_path), done
        assert ("user add" in done.stderr) == (arguments == ["nobody"])


def test_an_expired_certificate_is_named_as_the_cause(tmp_path):
    """A cluster that has locked a client out is Degraded for ten minutes, so it is not shared."""
    with ManagedCluster(1) as cluster:
        files = issue(cluster, "root", tmp_path, "--ttl=1s")
        flags = [f"--{name}={files[name]}" for name in ("cacert", "cert", "key")]
        wait_until(lambda: f"our certificate expired at {files['expires']}" in cluster.ctl(
            *flags, "--command-timeout=1s", "member", "list", at=cluster.members[0], check=False).stderr, "the error")


def call(cluster: ManagedCluster, path: str, request: bytes = b"", pair=(), **options) -> tuple[grpc.StatusCode, str]:
    """`pair` is the paths of a key and a certificate."""
    contents = [pathlib.Path(name).read_bytes() for name in (authority(cluster), *pair)]
    with grpc.secure_channel(f"127.0.0.1:{cluster.members[0].port}", grpc.ssl_channel_credentials(*contents)) as channel:
        try:
            channel.unary_unary(path)(request, timeout=CTL_SECONDS, **options)
        except grpc.RpcError as error:
            return error.code(), error.details()
    return grpc.StatusCode.OK, ""


def curl(cluster: ManagedCluster, path: str, *flags: str) -> str:
    """The body, followed by the status code."""
    return subprocess.run(
        ["curl", "-s", "--noproxy", "*", "--cacert", authority(cluster), "-w", "%{http_code}", *flags,
         cluster.members[0].endpoint + path], capture_output=True, text=True, check=False,
        timeout=CTL_SECONDS).stdout


@pytest.mark.parametrize("is_auth_enabled", [True, False])
def test_only_enrollment_is_served_without_a_certificate(cluster, tmp_path, is_auth_enabled):
    files = issue(cluster, "alice", tmp_path)
    certified = ["--cert", files["cert"], "--key", files["key"]]
    login = curl(cluster, "/v3/auth/authenticate", *certified, "-d", '{"name": "admin", "password": "secret"}')
    token = json.loads(login.removesuffix("200"))["token"]
    if not is_auth_enabled:
        cluster.ctl("auth", "disable")
    try:
        assert call(cluster, "/martletpb.Enrollment/Authority") == (grpc.StatusCode.OK, "")
        assert REQUIRED not in call(cluster, "/martletpb.Enrollment/Join")[1]
        for path in ("/etcdserverpb.KV/Range", "/etcdserverpb.Watch/Watch", "/etcdserverpb.Auth/Authenticate",
                     "/martletpb.Enrollment/Invite", "/martletpb.Enrollment/IssueCertificate",
                     "/grpc.health.v1.Health/Check", "/unknown.Service/Method"):
            code, details = call(cluster, path, metadata=[("token", token)])
            assert code == grpc.StatusCode.UNAUTHENTICATED and REQUIRED in details, path
        for version in ("--http1.1", "--http2"):
            assert curl(cluster, "/version", version, *certified).endswith("200")
            for path, *flags in (["/version"], ["/metrics"], ["/v2/keys/k"], ["/v3/kv/range", "-d", '{"key": "aw=="}'],
                                 ["/martletpb.Enrollment/Authority", "-d", "{}"]):
                assert curl(cluster, path, version, "-H", f"Authorization: {token}", *flags).endswith("403"), path
            assert REQUIRED in curl(cluster, "/health", version)
        upgrade = ["-H", "Connection: Upgrade", "-H", "Upgrade: websocket", "-H", "Sec-WebSocket-Version: 13",
                   "-H", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="]
        assert REQUIRED in curl(cluster, "/v3/watch", "--http1.1", *upgrade)
        if not is_auth_enabled:
            remedy(cluster, "authentication is disabled", {"Enable it": Step.run})
    finally:
        cluster.ctl("auth", "enable")


def test_messages_without_a_certificate_are_small(cluster):
    for compression in (grpc.Compression.NoCompression, grpc.Compression.Gzip):
        code, _ = call(cluster, "/martletpb.Enrollment/Join", bytes(20_000), compression=compression)
        assert code == grpc.StatusCode.RESOURCE_EXHAUSTED


def test_a_presented_certificate_must_verify(cluster):
    """The member's own certificates come from another authority, or are not for clients."""
    tls = cluster.members[0].data / "tls"
    for name in ("peer", "server"):
        assert curl(cluster, "/version", "--cert", f"{tls}/{name}.pem", "--key", f"{tls}/{name}-key.pem") == "000"


def test_a_certificate_without_a_name_is_not_anonymous(cluster, tmp_path):
    """The gRPC proxy needs one."""
    tls = cluster.members[0].data / "tls"
    openssl("req", "-x509", "-newkey", "ed25519", "-nodes", "-keyout", "key.pem", "-subj", "/O=proxy", "-out", "cert.pem",
            "-CA", f"{tls}/client-ca.pem", "-CAkey", f"{tls}/client-ca-key.pem", cwd=tmp_path)
    assert curl(cluster, "/version", "--cert", f"{tmp_path}/cert.pem", "--key", f"{tmp_path}/key.pem").endswith("200")


@pytest.mark.long
def test_a_connection_without_a_certificate_is_closed(cluster):
    context = ssl.create_default_context(cafile=authority(cluster))
    plain = socket.create_connection(("127.0.0.1", cluster.members[0].port), timeout=120)
    with context.wrap_socket(plain, server_hostname="127.0.0.1") as connection:
        settings, acknowledgement = bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]), bytes([0, 0, 0, 4, 1, 0, 0, 0, 0])
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + settings)
        assert connection.recv(4096)
        connection.sendall(acknowledgement)
        while connection.recv(4096):
            pass
