"""Open connections whose certificate is revoked, expires or loses its authority, and the certificate of the proxy."""

import contextlib
import http.client
import json
import pathlib
import socket
import ssl
import time

import pytest
from certificates import Authority, openssl, put_in_place
from cluster_load import eventually
from harness import Cluster, Member, free_port
from managed import ManagedCluster
from member_tools import succeed, wait_for_log
from semantics import Server, WatchStream, failure
from sidecars import proxy
from support.status import remedy

pytestmark = pytest.mark.slow

CLOSED = "closed connections whose certificate is no longer accepted"


class Connection(http.client.HTTPSConnection):
    """One connection, which is never opened again."""

    def __init__(self, port: int, authority: str, pair: tuple[str, str]):
        context = ssl.create_default_context(cafile=authority)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(*pair)
        super().__init__("127.0.0.1", port, context=context, timeout=60)
        self.auto_open = 0
        self.connect()

    def is_served(self) -> bool:
        try:
            self.request("GET", "/health")
            self.getresponse().read()
        except (OSError, http.client.HTTPException):
            return False
        return True


@contextlib.contextmanager
def every_port(own: tuple[str, str], trusted: str, crl: str):
    """Yields a member with etcd's flags, its proxy, and all their ports that require a certificate."""
    member, client, metrics, peer, relayed = Member("martlet"), *(free_port() for _ in range(4))
    files = [f"cert-file={own[0]}", f"key-file={own[1]}", f"trusted-ca-file={trusted}"]
    listening = [*(f"--{flag}" for flag in files), f"--client-crl-file={crl}"]
    member.flags = [
        *listening, *(f"--peer-{flag}" for flag in files), f"--peer-crl-file={crl}",
        f"--listen-client-urls=http://{member.endpoint},https://127.0.0.1:{client}",
        f"--listen-peer-urls={member.peer_url},https://127.0.0.1:{peer}",
        f"--listen-metrics-urls=https://127.0.0.1:{metrics}"]
    with member, proxy(member.endpoint, flags=[*listening, f"--metrics-addr=https://127.0.0.1:{relayed}"]) \
            as sidecar:
        yield member, sidecar, (client, metrics, peer, sidecar.port, relayed)


@pytest.mark.parametrize("cause", ["revoked", "untrusted"])
def test_every_port_closes_the_connections_of_a_rejected_certificate(tmp_path, cause):
    ca, second = Authority(tmp_path), Authority(tmp_path, "second")
    own, alice, bob = ca.issue("server"), second.issue("alice"), ca.issue("bob")
    crl, trusted = second.revoke(), tmp_path / "trusted.pem"
    trusted.write_text("".join(pathlib.Path(each.certificate).read_text() for each in (ca, second)))
    with every_port(own, str(trusted), crl) as (member, sidecar, ports), contextlib.ExitStack() as stack:
        rejected, accepted = ([stack.enter_context(contextlib.closing(Connection(port, ca.certificate, pair)))
                               for port in ports] for pair in (alice, bob))
        assert all(each.is_served() for each in rejected + accepted)
        if cause == "revoked":
            second.revoke("alice")
        else:
            put_in_place(ca.certificate, str(trusted))

        def only_accepted_are_served() -> bool:
            if not all(each.is_served() for each in accepted):
                raise RuntimeError("a connection with a valid certificate was closed")
            served = [each.is_served() for each in rejected]
            return not any(served)
        eventually("closed connections", only_accepted_are_served, 30)
        eventually("the warnings", lambda: CLOSED in member.whole_log() and CLOSED in sidecar.log())


def reissue(ca: Authority, name: str, expiry: int, copies: int = 1) -> None:
    """Issues a certificate again, to expire at a time in seconds since 1970. Copies are named by serial number."""
    (ca.folder / "brief.index").write_text("")
    (ca.folder / "brief.conf").write_text(
        "[ca]\ndefault_ca=d\n[d]\ndatabase=brief.index\ndefault_md=sha256\nrand_serial=yes\npolicy=any\n"
        "unique_subject=no\n[any]\ncommonName=supplied\n")
    openssl("ca", "-batch", "-notext", "-config", "brief.conf", "-outdir", ".",
            "-cert", ca.certificate, "-keyfile", f"{ca.name}.key", "-extfile", f"{name}.ext",
            "-enddate", time.strftime("%y%m%d%H%M%SZ", time.gmtime(expiry)), "-out", f"{name}.pem",
            "-infiles", *[f"{name}.csr"] * copies, cwd=ca.folder)


def test_with_etcds_flags_a_connection_outlives_its_certificate(tmp_path):
    ca = Authority(tmp_path)
    own, alice, bob = (ca.issue(name) for name in ("server", "alice", "bob"))
    with every_port(own, ca.certificate, ca.revoke()) as (_, _, ports), contextlib.ExitStack() as stack:
        def connect(pair: tuple[str, str]) -> list[Connection]:
            opened = [stack.enter_context(contextlib.closing(Connection(port, ca.certificate, pair)))
                      for port in ports]
            assert all(each.is_served() for each in opened)
            return opened

        def connect_before_expiry() -> tuple[list[Connection], int]:
            reissue(ca, "alice", expiry := int(time.time()) + 3)
            return connect(alice), expiry

        def revoke(name: str, connections: list[Connection]) -> None:
            ca.revoke(name)
            eventually(f"the closed connections of {name}",
                       lambda: not any(each.is_served() for each in connections), 30)

        expired, expiry = eventually("the connections", connect_before_expiry)
        eventually("the expiry", lambda: time.time() > expiry + 1)
        with pytest.raises((OSError, AssertionError)):
            connect(alice)
        # A new revocation list makes every port verify all its connections again.
        revoke("bob", connect(bob))
        assert [each.is_served() for each in expired] == [True] * len(ports)
        revoke("alice", expired)


@pytest.mark.long
def test_a_resumed_session_stays_open_after_many_other_chains(tmp_path):
    """A resumed session presents no intermediate certificates, and a member remembers those of 1,024 clients."""
    ca, issuing = Authority(tmp_path), Authority(tmp_path, "issuing")
    openssl("req", "-x509", "-new", "-key", "issuing.key", "-subj", "/CN=test issuing", "-CA", "ca.pem",
            "-CAkey", "ca.key", "-out", "middle.pem", cwd=tmp_path)
    _, key = issuing.issue("client")
    reissue(issuing, "client", int(time.time()) + 86400, copies=1030)

    def context_for(leaf: pathlib.Path) -> ssl.SSLContext:
        (chain := tmp_path / "chain").write_text(leaf.read_text() + (tmp_path / "middle.pem").read_text())
        context = ssl.create_default_context(cafile=ca.certificate)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(chain, key)
        return context

    def is_served(connection: ssl.SSLSocket) -> bool:
        connection.sendall(b"GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        response = http.client.HTTPResponse(connection)
        response.begin()
        return b"etcdserver" in response.read()

    with every_port(ca.issue("server"), ca.certificate, ca.revoke()) as (member, _, ports):
        def connect(context: ssl.SSLContext, session: ssl.SSLSession | None = None) -> ssl.SSLSocket:
            plain = socket.create_connection(("127.0.0.1", ports[0]), timeout=60)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return context.wrap_socket(plain, server_hostname="127.0.0.1", session=session)

        first, *others = tmp_path.glob("[0-9A-F]*.pem")
        with connect(context := context_for(first)) as connection:
            assert is_served(connection)
            session = connection.session
        for leaf in others:
            with connect(context_for(leaf)) as connection:
                assert is_served(connection)
        with connect(context, session) as connection:
            assert connection.session_reused
            # Open connections are reviewed every second.
            time.sleep(2.5)
            assert CLOSED not in member.whole_log() and is_served(connection)


def test_in_a_managed_cluster_a_connection_ends_with_its_certificate():
    with ManagedCluster(1) as cluster:
        member, home = cluster.members[0], cluster.home

        def connect() -> Connection:
            cluster.ctl("user", "certificate", "root", "--ttl=5s", "--force")
            connection = Connection(member.port, f"{home}/ca.pem", (f"{home}/root.pem", f"{home}/root-key.pem"))
            assert connection.is_served()
            return connection
        with contextlib.closing(eventually("a connection", connect)) as connection:
            eventually("the closed connection", lambda: not connection.is_served(), 30)
        eventually("the cause", lambda: any(
            line["msg"] == CLOSED and "expired" in line["error"] for line in json_lines(member)))


def json_lines(member: Member) -> list[dict]:
    return [json.loads(line) for line in member.whole_log().splitlines(keepends=True)
            if line.startswith("{") and line.endswith("\n")]


class SecurePeer(Member):
    @property
    def peer_url(self) -> str:
        return f"https://127.0.0.1:{self.peer_port}"


def test_a_revoked_member_no_longer_receives_the_log(tmp_path):
    ca = Authority(tmp_path, days=365)
    crl = ca.revoke()

    class SecureCluster(Cluster):
        def _member(self, number: int) -> Member:
            certificate, key = ca.issue(f"m{number}", days=365)
            return SecurePeer("martlet", name=f"m{number}", flags=[
                f"--peer-cert-file={certificate}", f"--peer-key-file={key}", f"--peer-crl-file={crl}",
                f"--peer-trusted-ca-file={ca.certificate}"])

    with SecureCluster("martlet") as cluster:
        *others, revoked = cluster.members
        ca.revoke(revoked.name)
        for member in others:
            for side in ("server", "client"):
                wait_for_log(member, f"the {side}'s certificate, serial number")
        eventually("the member without a leader", lambda: not revoked.is_healthy(), 30)
        succeed(others[0], "put", "secret", "v")
        assert succeed(revoked, "get", "secret", "--consistency=s").stdout == ""


def test_status_reports_a_revocation_list_that_is_not_in_effect(tmp_path):
    ca = Authority(tmp_path)
    with ManagedCluster(1, flags=[f"--client-crl-file={ca.revoke()}"]) as cluster:
        (tmp_path / "crl.pem").write_text("-----BEGIN X509 CRL-----\n")
        remedy(cluster, "cannot reload its TLS files", {"Correct the file": lambda _: ca.revoke()})


@pytest.mark.usefixtures("stubs")
def test_clients_of_a_proxy_do_not_inherit_its_user():
    import v3lock_pb2
    import v3lock_pb2_grpc
    with ManagedCluster(1, flags=["--bcrypt-cost=4"]) as cluster:
        for command in ("user add nobody --no-password", "user add admin:pw", "user grant-role admin root",
                        "user certificate root", "user certificate nobody", "put secret v"):
            cluster.ctl(*command.split())

        def proxy_as(user: str, *flags: str):
            return proxy(cluster.members[0].endpoint, flags=[
                f"--cacert={cluster.home}/ca.pem", f"--cert={cluster.home}/{user}.pem",
                f"--key={cluster.home}/{user}-key.pem", *flags])

        for user in ("root", "nobody"):
            with proxy_as(user) as sidecar:
                assert succeed(sidecar, "--user=admin:pw", "get", "secret").stdout == "secret\nv\n"
                relay = Server("martlet", data_dir="unused")
                relay.port = sidecar.port
                relay.connect()
                with relay.channel, WatchStream(relay) as stream:
                    assert "user name is empty" in failure(relay.get, b"secret", serializable=True)[1]
                    assert stream.create(b"secret").canceled
                    for name in ("token", "authorization"):
                        failure(relay.kv.Range, relay.pb.RangeRequest(key=b"secret"), metadata=[(name, "")])
                    failure(list, relay.maintenance.Snapshot(relay.pb.SnapshotRequest()))
                    failure(list, relay.lease.LeaseKeepAlive(iter([relay.pb.LeaseKeepAliveRequest(ID=1)])))
                    failure(v3lock_pb2_grpc.LockStub(relay.channel).Lock, v3lock_pb2.LockRequest(name=b"l"),
                            timeout=60)
        with proxy_as("root", "--share-cert-user") as sidecar:
            assert succeed(sidecar, "get", "secret").stdout == "secret\nv\n"
            succeed(sidecar, "auth", "disable")
            succeed(sidecar, "role", "add", "shared")
        # While authentication is disabled, the proxy's certificate must not let its clients become root.
        with proxy_as("root") as sidecar:
            succeed(sidecar, "put", "k", "v")
            relay.port = sidecar.port
            relay.connect()
            with relay.channel:
                grant = relay.pb.AuthUserGrantRoleRequest(user="nobody", role="root")
                for metadata in ([], [("token", "")], [("token", "x")], [("authorization", "x")]):
                    assert "permission denied" in failure(relay.auth.UserGrantRole, grant, metadata=metadata)[1]
