"""Peer certificates that work with etcd work with Martlet, or the start refuses them before it changes anything."""

import contextlib
import pathlib
import subprocess

import pytest
from certificate_kinds import AUTHORITY, BOTH_WAYS, Issued, Office, names
from harness import START_SECONDS, Cluster, Member, etcdctl
from name_server import NamedNetwork
from support.unlinted import SecureMember, is_served

pytestmark = pytest.mark.etcd

HERE = names("IP:127.0.0.1")
REMEDY = "lacks digitalSignature"


@pytest.fixture(scope="module")
def office(tmp_path_factory):
    office = Office(tmp_path_factory.mktemp("peers"))
    office.ca = office.issue("ca", None, *AUTHORITY)
    office.server = office.issue("server", office.ca, BOTH_WAYS, HERE)
    # As in Kubernetes' recipe for openssl.
    office.unfit = office.issue("unfit", office.ca, BOTH_WAYS, HERE, "keyUsage=keyEncipherment,dataEncipherment",
                                key="rsa2048")
    return office


def files(issued: Issued, prefix: str = "peer-") -> list[str]:
    return [f"--{prefix}cert-file={issued.chain}", f"--{prefix}key-file={issued.key}"]


def unfit_cluster(kind: str, size: int, office) -> Cluster:
    cluster = Cluster(kind, size, [f"--peer-trusted-ca-file={office.ca.certificate}", *files(office.unfit)], "3.5")
    for member in cluster.members:
        url = f"https://127.0.0.1:{member.peer_port}"
        member.initial_cluster = member.initial_cluster.replace("http:", "https:")
        member.flags += [f"--listen-peer-urls={url}", f"--initial-advertise-peer-urls={url}"]
    return cluster


def refusal_without_a_change(member: Member, *flags: str) -> str:
    def tree() -> dict:
        return {path: path.is_file() and hash(path.read_bytes()) for path in pathlib.Path(member.directory).rglob("*")}

    before = tree()
    done = subprocess.run([*member.command(), *flags], capture_output=True, text=True, timeout=START_SECONDS, check=False)
    assert done.returncode == 1 and tree() == before, done.stderr
    return done.stderr


@pytest.mark.exhaustive
def test_a_take_over_waits_for_usable_files(office):
    with unfit_cluster("etcd", 2, office) as cluster:
        first = cluster.members[0]
        etcdctl(first, "put", "a", "b")
        for member in cluster.members:
            member.kill()
            member.kind = "martlet"
        # The flags of kubeadm's first member never name the others.
        first.initial_cluster = first.initial_cluster.split(",")[0]
        assert REMEDY in refusal_without_a_change(first)
        for member in cluster.members:
            member.flags += files(office.server)
        assert REMEDY in refusal_without_a_change(first, *files(office.unfit, "peer-client-"))
        secure = [*files(office.server, ""), f"--listen-client-urls=https://{first.endpoint}"]
        for flag in ("key-file", "trusted-ca-file", "peer-key-file", "peer-crl-file"):
            assert "cannot read missing" in refusal_without_a_change(first, *secure, f"--{flag}=missing")
        cluster.start()
        assert etcdctl(first, "get", "a").stdout == "a\nb\n"
        first.kill()
        assert REMEDY in refusal_without_a_change(first, *files(office.unfit))


def test_founders_are_refused(office):
    with contextlib.closing(unfit_cluster("martlet", 2, office)) as cluster:
        assert REMEDY in refusal_without_a_change(cluster.members[0])


def test_an_authority_that_only_earlier_releases_accept_is_refused_until_it_is_reissued(office):
    old = office.issue("old-ca", None, AUTHORITY[1], owner="ca")
    with contextlib.closing(unfit_cluster("martlet", 2, office)) as cluster:
        for member in cluster.members:
            member.flags += [*files(office.issue(member.name, old, BOTH_WAYS, HERE)), *files(office.unfit, ""),
                             f"--listen-client-urls=http://{member.endpoint},https://{member.endpoint}"]
        assert "CA:TRUE" in refusal_without_a_change(member, f"--peer-trusted-ca-file={old.certificate}")
        cluster.start()
        # Go's clients accept the certificate of the client port.
        assert REMEDY in member.whole_log()


@pytest.mark.parametrize("is_taken_over", [False, True])
def test_a_single_member_serves_with_a_warning(office, is_taken_over):
    with unfit_cluster("etcd" if is_taken_over else "martlet", 1, office) as cluster:
        [member] = cluster.members
        member.stop()
        member.kind = "martlet"
        etcdctl(member.start(), "put", "a", "b")
        assert REMEDY in member.whole_log()


@pytest.mark.root
@pytest.mark.parametrize("source", ["dns", "hosts"])
@pytest.mark.parametrize("kind", ["etcd", "martlet"])
def test_every_name_of_an_address_counts(office, tmp_path, kind, source):
    hosts = {f"pod.{service}.test": "127.0.0.1" for service in ("first", "second")}
    (tmp_path / "hosts").write_text("".join(f"127.0.0.1 {host} # pod.third.test\n" for host in hosts if source == "hosts"))
    peers = [office.issue(name, office.ca, BOTH_WAYS, names(f"DNS:*.{name}.test")) for name in ("first", "second", "third")]

    def verdicts() -> list[bool]:
        subprocess.run(["mount", "--bind", tmp_path / "hosts", "/etc/hosts"], check=True)
        with SecureMember(kind, office, flags=[f"--peer-trusted-ca-file={office.ca.certificate}"]) as member:
            return [is_served(member.peer_port, peer) for peer in peers]

    with contextlib.closing(NamedNetwork(tmp_path, {}, hosts if source == "dns" else {})) as network:
        assert network.run(verdicts) == [True, True, False]
