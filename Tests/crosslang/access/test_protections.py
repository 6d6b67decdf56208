"""A protection applies or the start fails, and a client that has TLS never falls back to plain text."""

import contextlib
import json
import re
import subprocess

import pytest
from cluster_load import eventually
from harness import START_SECONDS, Cluster, Member, etcdctl, free_port, martlet_binary
from sidecars import proxy
from support import starts
from support.ctl import ctl
from support.unlinted import Files

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    return Files(tmp_path_factory.mktemp("certificates"))


def certificate(files: Files, prefix: str = "") -> list[str]:
    return [f"--{prefix}cert-file={files.server[0]}", f"--{prefix}key-file={files.server[1]}"]


def assert_refused(member: Member, message: str) -> None:
    assert message in str(starts.check(member)["errors"])
    assert message in starts.refusal(member)


@pytest.mark.parametrize("flag, line, message", [
    ("--encryption-key-file=key", "", "--encryption-key-file asks for protection"),
    ("--client-cert-auth", "", "--client-cert-auth asks for protection"),
    ("--host-whitelist=a", "host-whitelist: [a, b]", "--host-whitelist asks for protection"),
    ("--log-level=info", "encryption-keyfile: key", "Set encryption-key-file in")])
def test_a_setting_that_a_file_would_ignore(tmp_path, flag, line, message):
    with contextlib.closing(Member("martlet", [f"--config-file={tmp_path}/etcd.yaml", flag])) as member:
        (tmp_path / "etcd.yaml").write_text(
            f"listen-client-urls: http://{member.endpoint}\nlisten-peer-urls: {member.peer_url}\n{line}\n")
        assert_refused(member, message)


def test_a_flag_that_says_the_same_as_the_file(tmp_path):
    with contextlib.closing(Member("martlet", [f"--config-file={tmp_path}/etcd.yaml"])) as member:
        (tmp_path / "etcd.yaml").write_text(
            f"listen-client-urls: http://{member.endpoint}\nlisten-peer-urls: {member.peer_url}\nhost-whitelist: [a, b]\n")
        assert starts.check(member, "--host-whitelist=b,a")["ok"]


@pytest.mark.parametrize("side, prefix", [("client", ""), ("peer", "peer-")])
def test_certificates_that_would_not_be_verified(files, side, prefix):
    flags = [*certificate(files, prefix), f"--{prefix}client-cert-auth"]
    with contextlib.closing(Member("martlet")) as member:
        member.flags = [*flags, f"--listen-{side}-urls=https://127.0.0.1:{free_port()}"]
        assert_refused(member, f"requires --{prefix}trusted-ca-file")
        member.flags = [*flags, f"--{prefix}trusted-ca-file={files.ca.certificate}",
                        f"--listen-{side}-urls=http://192.0.2.1:{free_port()}"]
        assert_refused(member, "does not protect http://192.0.2.1")


def test_the_image_needs_consent_also_for_existing_data():
    class InImage(Member):
        def command(self) -> list[str]:
            return ["env", "MARTLET_IMAGE=martlet", *super().command()]

    with contextlib.closing(InImage("martlet")) as member:
        on_network = [f"--listen-client-urls=http://192.0.2.1:{member.port}"]
        member.flags = on_network
        assert_refused(member, "ALLOW_NONE_AUTHENTICATION=yes")
        member.flags = []
        member.start().stop()
        assert "ALLOW_NONE_AUTHENTICATION=yes" in str(starts.check(member, *on_network)["warnings"])


@pytest.mark.parametrize("words, message", [
    (["grpc-proxy", "start", "--listen-addr=https://127.0.0.1:0"], "--listen-addr with https requires"),
    (["grpc-proxy", "start", "--listen-addr=127.0.0.1:0", "--cert-file=c", "--key-file=k", "--client-crl-file=r"],
     "requires --trusted-ca-file"),
    (["gateway", "start", "--listen-addr=127.0.0.1:0", "--trusted-ca-file=ca"], "only verifies the endpoints")])
def test_a_flag_that_a_proxy_would_ignore(words, message):
    done = subprocess.run([martlet_binary(), *words, f"--endpoints=127.0.0.1:{free_port()}"], capture_output=True,
                          text=True, timeout=START_SECONDS, check=False)
    assert done.returncode != 0 and message in done.stderr


@pytest.fixture(scope="module")
def mixed(files):
    """A member that advertises a plain URL, and its URL with TLS."""
    member = Member("martlet", certificate(files))
    secure = f"https://127.0.0.1:{free_port()}"
    member.flags += [f"--{kind}-client-urls=http://{member.endpoint},{secure}" for kind in ("listen", "advertise")]
    with member:
        yield member, secure


def test_martletctl_adopts_only_urls_with_tls(files, mixed):
    member, secure = mixed

    def listed(*flags: str) -> set[str]:
        done = ctl(*flags, "endpoint", "status", "--cluster", "-w", "json")
        return {row["Endpoint"] for row in json.loads(done.stdout)}
    trust = f"--cacert={files.ca.certificate}"
    assert listed(f"--endpoints={secure}", trust) == {secure}
    assert listed(f"--endpoints={member.endpoint}") >= {f"http://{member.endpoint}"}
    top = ctl(f"--endpoints={secure}", trust, "top", "--count=2", "--interval=100ms")
    assert top.returncode == 0 and member.endpoint not in top.stdout


def test_martletctl_refuses_a_plain_endpoint_with_tls_flags(files, mixed):
    member, secure = mixed
    plain = f"http://{member.endpoint}"
    for flag in (f"--cacert={files.ca.certificate}", "--insecure-transport=false"):
        done = ctl(f"--endpoints={secure},{plain}", flag, "get", "k")
        assert done.returncode != 0 and f"the endpoint {plain} is unencrypted" in done.stderr
    done = ctl(f"--endpoints={plain}", "make-mirror", plain, f"--dest-cacert={files.ca.certificate}", "--prefix=a",
               "--dest-prefix=b")
    assert "--dest-cacert requires TLS" in done.stderr
    assert ctl(f"--endpoints={plain}", "--insecure-skip-tls-verify", "get", "k").returncode == 0


def test_a_member_with_only_plain_urls_is_not_left_out_silently(files):
    member = Member("martlet", certificate(files))
    secure = f"https://127.0.0.1:{free_port()}"
    member.flags.append(f"--listen-client-urls=http://{member.endpoint},{secure}")
    with member:
        done = ctl(f"--endpoints={secure}", f"--cacert={files.ca.certificate}", "endpoint", "health", "--cluster")
        assert done.returncode == 1 and "advertises only unencrypted URLs" in done.stderr


def test_the_proxy_adopts_only_urls_with_tls(files, mixed):
    _, secure = mixed
    flags = ["--endpoints-auto-sync-interval=100ms"]
    system = ["env", f"SSL_CERT_FILE={files.ca.certificate}"]
    with proxy(secure.replace("127.0.0.1", "localhost"), flags=flags, prefix=system) as running:
        found = eventually("the update", lambda: re.search(r'member list.*"endpoints":"(.*?)"', running.log()))
        assert found[1] == secure.removeprefix("https://")
        etcdctl(running, "put", "k", "v")


@pytest.mark.exhaustive
def test_peers_move_to_tls_one_at_a_time(files):
    with Cluster("martlet", 3) as cluster:
        urls = [f"https://127.0.0.1:{free_port()}" for _ in cluster.members]
        tls = [*certificate(files, "peer-"), f"--peer-trusted-ca-file={files.ca.certificate}"]

        def restart(member: Member, *flags: str) -> None:
            member.stop()
            member.flags += flags
            member.start()
            eventually("a write", lambda: etcdctl(member, "put", "k", "v", check=False).returncode == 0)
        for member, url in zip(cluster.members, urls, strict=True):
            restart(member, *tls, f"--listen-peer-urls={member.peer_url},{url}")
        listed = json.loads(etcdctl(cluster.members[0], "member", "list", "-w", "json").stdout)["members"]
        ids = {row["name"]: f"{row['ID']:x}" for row in listed}
        for member, url in zip(cluster.members, urls, strict=True):
            etcdctl(member, "member", "update", ids[member.name], f"--peer-urls={url}")
        for member, url in zip(cluster.members, urls, strict=True):
            restart(member, f"--listen-peer-urls={url}", f"--initial-advertise-peer-urls={url}", "--peer-client-cert-auth")
