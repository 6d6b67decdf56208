"""Certificates, keys and names as people have them: Martlet and etcd 3.5 take and refuse the same. What
is otherwise on purpose has its reason here."""

import contextlib
import socket
import ssl
import subprocess
import types

import pytest

import name_server
from certificate_kinds import AUTHORITY, BOTH_WAYS, KEYS, Office, names
from harness import Cluster, Member, etcd_program, etcdctl
from test_martletctl import martletctl_binary

RELEASE = "3.5"
SECONDS = 60
HERE = names("IP:127.0.0.1")
WHY_NO_NETWORK = name_server.why_impossible()
# What the name server of the tests knows besides that everybody else is 127.0.0.1.
HOSTS = {"m1.here.test": "127.0.0.1", "away.test": "10.9.8.7"}

NOBODY, CLIENT_PORT, BOTH_PORTS = set(), {"client"}, {"client", "peer"}


@pytest.fixture(scope="module")
def office(tmp_path_factory):
    office = Office(tmp_path_factory.mktemp("kinds"))
    office.ca = office.issue("ca", None, *AUTHORITY, serial=1)
    office.server = office.issue("server", office.ca, BOTH_WAYS, HERE)
    return office


@pytest.fixture(scope="module")
def network(tmp_path_factory):
    """One with names of its own where that can be had."""
    if WHY_NO_NETWORK:
        yield types.SimpleNamespace(run=lambda body: body())
        return
    network = name_server.NamedNetwork(tmp_path_factory.mktemp("network"), {}, HOSTS)
    yield network
    network.close()


def clients(office):
    """Rows of a name, what is shown, and at which ports its owner is let in."""
    ca, issue = office.ca, office.issue
    office.others = others = {
        "second": issue("second", None, *AUTHORITY),
        "bare authority": issue("old", None, key="rsa2048"),
        "signed by another": issue("anchor", issue("root", None, *AUTHORITY), *AUTHORITY),
        "trusted itself": issue("pinned", None, BOTH_WAYS, HERE),
    }
    between = issue("between", ca, *AUTHORITY)
    gone = issue("gone", ca, *AUTHORITY)
    revoked = issue("revoked", ca, BOTH_WAYS, HERE)
    office.crl = office.revocation_list(ca, revoked, gone)
    for key in KEYS:
        yield f"key {key}", issue(f"key-{key}", ca, BOTH_WAYS, HERE, key=key), BOTH_PORTS

    yield "nothing", None, NOBODY

    # Who has signed it.
    for name in ("second", "bare authority", "signed by another"):
        yield f"by {name}", issue(f"by-{others[name].name}", others[name], BOTH_WAYS, HERE), BOTH_PORTS
    yield "trusted itself", others["trusted itself"], BOTH_PORTS
    yield "nobody else's", issue("own", None, BOTH_WAYS, HERE), NOBODY
    yield "stranger's", issue("strange", issue("stranger", None, *AUTHORITY), BOTH_WAYS), NOBODY
    namesake = issue("namesake", None, *AUTHORITY, key="p384", owner="ca")
    yield "by another of the same name", issue("forged", namesake, BOTH_WAYS, HERE), NOBODY
    leaf = issue("leaf", between, BOTH_WAYS, HERE)
    yield "without its intermediate", leaf, NOBODY
    yield "with its intermediate", leaf.showing(between), BOTH_PORTS
    yield "chain in disorder", leaf.showing(ca, between), BOTH_PORTS
    server = office.server
    yield "by one that is no authority", issue("child", server, BOTH_WAYS).showing(server), NOBODY
    short = issue("short", ca, "basicConstraints=critical,CA:TRUE,pathlen:0", AUTHORITY[1])
    deep = issue("deep", short, *AUTHORITY)
    yield "chain too long", issue("deepest", deep, BOTH_WAYS).showing(deep, short), NOBODY
    bound = issue("bound", ca, *AUTHORITY, "nameConstraints=critical,permitted;DNS:ok.test")
    yield "name out of bounds", issue("out", bound, names("DNS:no.test")).showing(bound), NOBODY
    serving = issue("serving", ca, *AUTHORITY, "extendedKeyUsage=serverAuth")
    yield "authority for servers", issue("served", serving, BOTH_WAYS).showing(serving), NOBODY

    # Revoked, itself or above.
    yield "revoked", revoked, NOBODY
    yield "by a revoked one", issue("orphan", gone, BOTH_WAYS, HERE).showing(gone), NOBODY
    yield "shown with a revoked one", issue("friend", ca, BOTH_WAYS, HERE).showing(gone), NOBODY

    # Time and use.
    yield "expired", issue("late", ca, BOTH_WAYS, validity=("200101", "210101")), NOBODY
    yield "not yet valid", issue("early", ca, BOTH_WAYS, validity=("400101", "410101")), NOBODY
    for use, ports in {"serverAuth": NOBODY, "emailProtection": NOBODY, "clientAuth": BOTH_PORTS,
                       "anyExtendedKeyUsage": BOTH_PORTS}.items():
        yield f"for {use}", issue(use, ca, f"extendedKeyUsage={use}", HERE), ports
    for key in ("p256", "rsa2048"):
        yield (f"{key} for keyEncipherment", issue(
            f"encipher-{key}", ca, "keyUsage=critical,keyEncipherment", BOTH_WAYS, HERE, key=key),
            BOTH_PORTS)
    yield "without extensions", issue("plain", ca), BOTH_PORTS
    yield "unknown critical extension", issue("odd", ca, "1.2.3.4=critical,DER:0500"), NOBODY
    yield "authority's own", ca, BOTH_PORTS
    yield "signed with SHA-1", issue("sha1", ca, BOTH_WAYS, HERE, digest="sha1"), NOBODY

    # Names; only members' must lead to where they come from.
    yield "other address", issue("ip", ca, names("IP:10.9.8.7")), CLIENT_PORT
    yield "neither name nor address", issue("mail", ca, names("email:a@b.test")), BOTH_PORTS
    if WHY_NO_NETWORK:
        return
    for number, (text, ports) in enumerate({
        "DNS:localhost": BOTH_PORTS, "DNS:M1.here.test": BOTH_PORTS, "DNS:else.test": BOTH_PORTS,
        "DNS:away.test": CLIENT_PORT, "DNS:away.test,DNS:m1.here.test": BOTH_PORTS,
        "IP:10.9.8.7,DNS:m1.here.test": BOTH_PORTS, "IP:10.9.8.7,DNS:away.test": CLIENT_PORT,
        "IP:127.0.0.1,DNS:away.test": BOTH_PORTS, "DNS:*.elsewhere.test": CLIENT_PORT,
    }.items()):
        yield text, issue(f"named-{number}", ca, names(text)), ports


SIGNS_NOTHING = "a key that may not sign is of no use in a handshake (RFC 8446, 4.4.2.2); Go does not look"
# Martlet lets these in, or not, otherwise than etcd.
CLIENT_REASONS = dict.fromkeys(
    ("p256 for keyEncipherment", "rsa2048 for keyEncipherment", "authority's own"), SIGNS_NOTHING)


class SecureMember(Member):
    """Both ports ask for certificates."""

    def __init__(self, kind: str, office, server=None, flags=()):
        super().__init__(kind, release=RELEASE)
        url = f"https://127.0.0.1:{self.port}"
        server = server or office.server
        self.flags = [f"--listen-client-urls={url}", f"--advertise-client-urls={url}", *flags]
        for prefix in ("", "peer-"):
            self.flags += [f"--{prefix}cert-file={server.chain}", f"--{prefix}key-file={server.key}"]

    @property
    def peer_url(self) -> str:
        return f"https://127.0.0.1:{self.peer_port}"

    def is_healthy(self) -> bool:
        """Whether it listens; who may ask for more is what the tests find out."""
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port), 1):
            return True
        return False


def is_served(port: int, shown=None, trusted=None, version=ssl.TLSVersion.TLSv1_3) -> bool:
    """Whether there is an answer to a request over TLS."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = trusted is not None
    context.verify_mode = ssl.CERT_REQUIRED if trusted else ssl.CERT_NONE
    context.maximum_version = version
    # Keys of 1024 bits too.
    context.set_ciphers("DEFAULT@SECLEVEL=0")
    if trusted:
        context.load_verify_locations(trusted)
    if shown:
        context.load_cert_chain(shown.chain, shown.key)
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        with socket.create_connection(("127.0.0.1", port), SECONDS) as plain:
            with context.wrap_socket(plain, server_hostname="127.0.0.1") as connection:
                connection.sendall(b"GET /version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
                return connection.recv(100).startswith(b"HTTP/1.1")
    return False


def test_who_is_let_in(office, network):
    """Clients and members, by each version of TLS."""
    rows = list(clients(office))
    trusted = office.folder / "trusted.pem"
    trusted.write_text("".join(each.pem for each in (*office.others.values(), office.ca)))
    flags = [f"--trusted-ca-file={trusted}", f"--client-crl-file={office.crl}", "--client-cert-auth",
             f"--peer-trusted-ca-file={trusted}", f"--peer-crl-file={office.crl}"]

    def ask() -> dict[str, dict[str, set[str]]]:
        answers = {}
        for kind in ("etcd", "martlet"):
            with SecureMember(kind, office, flags=flags) as member:
                ports = {"client": member.port, "peer": member.peer_port}
                answers[kind] = {
                    name: {port for port, number in ports.items() if all(
                        is_served(number, shown, version=version) for version in versions(name))}
                    for name, shown, _ in rows}
        return answers

    answers = network.run(ask)
    assert answers["etcd"] == {name: ports for name, _, ports in rows}
    differing = {name: f"{name}: {sorted(ports)}, etcd: {sorted(answers['etcd'][name])}"
                 for name, ports in answers["martlet"].items() if ports != answers["etcd"][name]}
    assert differing.keys() == CLIENT_REASONS.keys(), "\n".join(differing.values())


def versions(name: str) -> list[ssl.TLSVersion]:
    """Keys are used otherwise in each version, the rest is the same."""
    both = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]
    return both if name.startswith("key ") else both[1:]


def servers(office):
    """Rows of a name, what a server shows, the host that is connected to, and whether etcdctl goes on."""
    ca, issue = office.ca, office.issue
    for key in KEYS:
        yield f"key {key}", issue(f"serving-{key}", ca, BOTH_WAYS, HERE, key=key), "127.0.0.1", True
    between = issue("above-server", ca, *AUTHORITY)
    leaf = issue("below-server", between, BOTH_WAYS, HERE)
    yield "without its intermediate", leaf, "127.0.0.1", False
    yield "with its intermediate", leaf.showing(between), "127.0.0.1", True
    yield "nobody else's", issue("own-server", None, BOTH_WAYS, HERE), "127.0.0.1", False
    yield "expired", issue("old-server", ca, HERE, validity=("200101", "210101")), "127.0.0.1", False
    yield "signed with SHA-1", issue("sha1-server", ca, HERE, digest="sha1"), "127.0.0.1", False
    for use, is_trusted in {"serverAuth": True, "clientAuth": False, "anyExtendedKeyUsage": True}.items():
        shown = issue(f"server-for-{use}", ca, f"extendedKeyUsage={use}", HERE)
        yield f"for {use}", shown, "127.0.0.1", is_trusted
    yield "RSA for keyEncipherment", issue(
        "encipher-server", ca, "keyUsage=critical,keyEncipherment", HERE, key="rsa2048"), "127.0.0.1", True
    yield "without names", issue("localhost", ca), "localhost", False
    for number, (text, host, is_trusted) in enumerate([
            ("DNS:localhost", "localhost", True), ("DNS:LOCALHOST", "localhost", True),
            ("DNS:localhost", "127.0.0.1", False), ("IP:127.0.0.1", "localhost", False),
            ("DNS:127.0.0.1", "127.0.0.1", False), ("DNS:*", "localhost", False),
            ("DNS:other.test,DNS:localhost,IP:10.9.8.7", "localhost", True)]):
        yield f"{text} at {host}", issue(f"server-named-{number}", ca, names(text)), host, is_trusted


# martletctl trusts these, or not, otherwise than etcdctl.
SERVER_REASONS = {"RSA for keyEncipherment": SIGNS_NOTHING}


def goes_on(command: list, shown, host: str) -> bool:
    """Whether a client says something to a server that shows a certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.set_ciphers("DEFAULT@SECLEVEL=0")
    context.load_cert_chain(shown.chain, shown.key)
    context.set_alpn_protocols(["h2"])
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(SECONDS)
        port = listener.getsockname()[1]
        timeouts = [f"--dial-timeout={SECONDS}s", f"--command-timeout={SECONDS}s"]
        client = subprocess.Popen([*command, *timeouts, f"--endpoints=https://{host}:{port}", "get", "k"],
                                  env={}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            connection, _ = listener.accept()
            connection.settimeout(SECONDS)
            with connection, contextlib.suppress(ConnectionError, ssl.SSLError):
                with context.wrap_socket(connection, server_side=True) as secure:
                    return secure.recv(100).startswith(b"PRI")
            return False
        finally:
            client.kill()
            client.wait()


def test_which_servers_are_trusted(office):
    """By clients, and so by members, which dial each other in the same way."""
    rows = list(servers(office))
    trusted = f"--cacert={office.ca.certificate}"
    expected = {name for name, _, _, is_trusted in rows if is_trusted}
    answers = {kind: {name for name, shown, host, _ in rows if goes_on([program, trusted], shown, host)}
               for kind, program in (("etcd", etcd_program("etcdctl", RELEASE)),
                                     ("martlet", martletctl_binary()))}
    assert answers["etcd"] == expected
    assert answers["martlet"] ^ answers["etcd"] == SERVER_REASONS.keys()


def own_files(office):
    """Rows of a name, the content of a certificate's file and of its key's, and whether etcd reads
    them."""
    client = office.issue("user", office.ca, BOTH_WAYS, HERE)
    rsa = office.issue("rsa-user", office.ca, BOTH_WAYS, HERE, key="rsa2048")
    pem, key = client.pem, client.key.read_text()
    old_key = office.openssl("ec", "-in", client.key)
    yield "PKCS 8", pem, key, True
    yield "PKCS 1", rsa.pem, office.openssl("rsa", "-in", rsa.key, "-traditional"), True
    yield "SEC 1", pem, old_key, True
    parameters = office.openssl("ecparam", "-name", "prime256v1")
    yield "parameters before the key", pem, parameters + old_key, True
    yield "both in one file", key + pem, pem + key, True
    yield "text around", f"subject=a\n{pem}end", f"Bag Attributes\n  a: b\n{key}end", True
    yield "lines as on Windows", pem.replace("\n", "\r\n"), key.replace("\n", "\r\n"), True
    yield "no end of the last line", pem.rstrip(), key.rstrip(), True
    yield "empty lines", pem.replace("\n", "\n\n"), key.replace("\n", "\n\n"), True
    begin, *body, end = pem.splitlines()
    yield "one long line", f"{begin}\n{''.join(body)}\n{end}\n", key, True
    yield "byte order mark", "\ufeff" + pem, "\ufeff" + key, False
    yield "indented", "".join(f"  {line}\n" for line in pem.splitlines()), key, False
    yield "UTF-16", pem.encode("utf-16"), key.encode("utf-16"), False
    yield "text in front of the first line", f"cert: {pem}", key, False
    between = office.issue("above", office.ca, *AUTHORITY)
    leaf = office.issue("below", between, BOTH_WAYS, HERE, key="p384")
    yield "chain", leaf.pem + between.pem, leaf.key.read_text(), True
    upside_down = office.ca.pem + between.pem + leaf.pem
    yield "chain upside down", upside_down, leaf.key.read_text(), False
    mute = office.issue("mute", office.ca, "keyUsage=critical,keyEncipherment", BOTH_WAYS, key="p384")
    yield "key that may not sign", mute.pem, mute.key.read_text(), True
    yield "other key", pem, rsa.key.read_text(), False
    yield "switched", key, pem, False
    yield "empty", "", "", False
    yield "encrypted key", pem, office.openssl(
        "pkcs8", "-topk8", "-in", client.key, "-passout", "pass:x"), False


# What Martlet reads and etcd does not, or the reverse.
FILE_REASONS = {
    "key that may not sign": SIGNS_NOTHING,
    "byte order mark": "editors put it there, and nobody sees it",
    "UTF-16": "PowerShell writes it when output is redirected",
    "indented": "copied out of YAML, it still says the same",
    "chain upside down": "which certificate is the owner's is plain",
}
# What martletctl says of what it does not read.
FILE_ERRORS = {
    "text in front of the first line": "it is not a PEM file",
    "other key": "does not match", "switched": "files swapped?", "empty": "it is empty",
    "encrypted key": "the private key is encrypted",
    "key that may not sign": "its key may not sign a handshake",
}


def test_own_files(office):
    """A client's certificate and key, in every form that files have."""
    rows = list(own_files(office))
    programs = {"etcd": etcd_program("etcdctl", RELEASE), "martlet": martletctl_binary()}
    answers: dict[str, set[str]] = {kind: set() for kind in programs}
    flags = [f"--trusted-ca-file={office.ca.certificate}"]
    with SecureMember("etcd", office, flags=flags) as server:
        # It listens before it serves.
        assert is_served(server.port, office.server)
        for name, certificate, key, _ in rows:
            paths = []
            for label, content in (("cert", certificate), ("key", key)):
                paths.append(office.folder / f"own-{label}")
                paths[-1].write_bytes(
                    content if isinstance(content, bytes) else content.encode())
            for kind, program in programs.items():
                done = subprocess.run(
                    [program, f"--endpoints=https://127.0.0.1:{server.port}", "--command-timeout=5s",
                     f"--cacert={office.ca.certificate}", f"--cert={paths[0]}", f"--key={paths[1]}",
                     "get", "k"], capture_output=True, text=True, timeout=SECONDS, env={})
                if done.returncode == 0:
                    answers[kind].add(name)
                elif kind == "martlet":
                    assert FILE_ERRORS.get(name, "?") in done.stderr, (name, done.stderr)
    assert answers["etcd"] == {name for name, _, _, is_read in rows if is_read}
    assert answers["martlet"] ^ answers["etcd"] == FILE_REASONS.keys()


def test_servers_with_every_key(office):
    """A member's certificates at both ports, with each kind of key."""
    servers = [office.issue(f"server-{key}", office.ca, BOTH_WAYS, HERE, key=key) for key in KEYS]
    with contextlib.ExitStack() as stack:
        for kind in ("etcd", "martlet"):
            # One certificate for clients, the next for members.
            for first, second in zip(servers[::2], servers[1::2]):
                member = SecureMember(kind, office, first)
                member.flags += [f"--peer-cert-file={second.chain}", f"--peer-key-file={second.key}"]
                stack.enter_context(member)
                for server, port in ((first, member.port), (second, member.peer_port)):
                    for version in versions("key "):
                        assert is_served(port, trusted=office.ca.certificate, version=version), (
                            kind, server.name, version, member.log())


def test_members_with_other_keys(office):
    """Members dial each other with keys that TLS libraries leave out by default."""
    cluster = Cluster("martlet", 2)
    flags = [f"--peer-trusted-ca-file={office.ca.certificate}", "--peer-client-cert-auth"]
    for member, key in zip(cluster.members, ("ed25519", "p521")):
        own = office.issue(f"member-{key}", office.ca, BOTH_WAYS, HERE, key=key)
        url = f"https://127.0.0.1:{member.peer_port}"
        member.initial_cluster = member.initial_cluster.replace("http:", "https:")
        member.flags += [*flags, f"--peer-cert-file={own.chain}", f"--peer-key-file={own.key}",
                         f"--listen-peer-urls={url}", f"--initial-advertise-peer-urls={url}"]
    with cluster:
        etcdctl(cluster.members[0], "put", "a", "b")
        assert etcdctl(cluster.members[1], "get", "a", "--print-value-only").stdout == "b\n"
