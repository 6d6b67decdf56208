"""Martlet finds the same chains, and the same authorities of the system, as etcd 3.5."""

import subprocess

import pytest
from certificate_kinds import AUTHORITY, BOTH_WAYS, Issued, Office, names
from harness import etcd_program
from member_tools import tool
from support.unlinted import SecureMember, is_served

pytestmark = pytest.mark.etcd

HERE = names("IP:127.0.0.1")
NO_IDENTIFIERS = ("subjectKeyIdentifier=none", "authorityKeyIdentifier=none")
PAST = ("200101", "210101")


@pytest.fixture(scope="module")
def office(tmp_path_factory):
    office = Office(tmp_path_factory.mktemp("chains"))
    office.ca = office.issue("ca", None, *AUTHORITY, key="p384")
    office.server = office.issue("server", office.ca, BOTH_WAYS, HERE)
    return office


def cases(office):
    """Rows of a name, further trusted certificates, the client's chain, and whether it is valid."""
    issue, ca = office.issue, office.ca

    def leaf(name: str, issuer: Issued, *extensions: str, **options) -> Issued:
        return issue(f"leaf-{name}", issuer, BOTH_WAYS, *extensions, key="ed25519", **options)

    renewed = issue("renewed", None, *AUTHORITY)
    expired = issue("expired", renewed, *AUTHORITY, owner="renewed", validity=PAST)
    yield "renewed authority", [expired, renewed], leaf("renewed", renewed), True
    ended = issue("ended", ca, *AUTHORITY, validity=PAST)
    yield "expired authority", [ended], leaf("ended", ended), False
    for key, is_trusted in {"p256": True, "p384": True, "p521": False}.items():
        twin = issue(f"twin-{key}", None, *AUTHORITY, *NO_IDENTIFIERS, key=key, owner="twin")
        yield f"namesake with {key}", [twin] * is_trusted, leaf(key, twin, *NO_IDENTIFIERS), is_trusted
    first, second = (issue(name, None, *AUTHORITY, owner="reissued") for name in ("first", "second"))
    yield "old serial number", [second], leaf("serial", first, "authorityKeyIdentifier=issuer:always"), True
    yield "subject of its issuer", [], leaf("same", ca, *NO_IDENTIFIERS, owner="ca"), True

    middle = issue("middle", ca, *AUTHORITY)
    below = leaf("middle", middle)
    stale = issue("stale", ca, *AUTHORITY, owner="middle", validity=PAST)
    crossed = issue("crossed", issue("foreign", None, *AUTHORITY), *AUTHORITY, owner="middle")
    for other in (stale, crossed):
        yield f"{other.name} intermediate first", [], below.showing(other, middle), True
        yield f"{other.name} intermediate alone", [], below.showing(other), False

    pinned = issue("pinned", None, "basicConstraints=CA:FALSE", BOTH_WAYS)
    yield "by a trusted client", [pinned], leaf("pinned", pinned), False
    short = issue("short", None, "basicConstraints=CA:TRUE,pathlen:0")
    deep = issue("deep", short, *AUTHORITY, key="p384")
    yield "too deep for the root", [short], leaf("deep", deep).showing(deep), False
    strict = issue("strict", ca, *AUTHORITY, "policyConstraints=requireExplicitPolicy:0")
    yield "without the required policy", [], leaf("strict", strict).showing(strict), False
    bound = issue("bound", None, *AUTHORITY, "nameConstraints=critical,permitted;IP:10.0.0.0/255.0.0.0,"
                  "permitted;DNS:ok.test,excluded;DNS:no.ok.test,permitted;email:ok.test")
    for number, (text, is_valid) in enumerate({
            "IP:10.1.2.3,DNS:a.OK.test": True, "IP:11.1.2.3": False, "IP:::1": False, "DNS:nook.test": False,
            "DNS:a.no.ok.test": False, "email:a@ok.test": True, "email:a@no.test": False}.items()):
        yield text, [bound], leaf(f"bound-{number}", bound, names(text)), is_valid


@pytest.mark.parametrize(("kind", "order"), [("etcd", 1), ("martlet", 1), ("martlet", -1)])
def test_any_valid_chain_is_accepted(office, kind, order):
    rows = list(cases(office))
    trusted = [office.ca, *(each for _, further, _, _ in rows for each in further)]
    file = office.folder / "trusted.pem"
    file.write_text("".join(each.pem for each in trusted[::order]))
    with SecureMember(kind, office, flags=[f"--trusted-ca-file={file}"]) as member:
        wrong = [name for name, _, shown, is_valid in rows if is_served(member.port, shown) != is_valid]
    assert not wrong


def test_no_spelling_of_a_host_escapes_the_name_constraints(office):
    bound = office.issue("fence", None, *AUTHORITY, "nameConstraints=excluded;IP:10.0.0.0/255.0.0.0,excluded;DNS:no.a.test")
    expected = {"DNS:*.b.test,IP:11.0.0.1": True, "DNS:*.a.test": False, "DNS:no.a.test.": False, "IP:::ffff:10.0.0.1": False}
    with SecureMember("martlet", office, flags=[f"--trusted-ca-file={bound.certificate}"]) as member:
        assert {text: is_served(member.port, office.issue("fenced", bound, names(text))) for text in expected} == expected


def test_a_revoked_authority_above_a_trusted_one(office):
    trusted, clients, uppers = [office.ca], [], []
    for name in ("revoked", "kept"):
        upper = office.issue(f"{name}-upper", office.ca, *AUTHORITY)
        lower = office.issue(f"{name}-lower", upper, *AUTHORITY, key="p521")
        clients.append(office.issue(f"{name}-client", lower, BOTH_WAYS))
        uppers.append(upper)
        trusted += [upper, lower]
    file = office.folder / "tiers.pem"
    file.write_text("".join(each.pem for each in trusted))
    flags = [f"--trusted-ca-file={file}", f"--client-crl-file={office.revocation_list(office.ca, uppers[0])}"]
    with SecureMember("martlet", office, flags=flags) as member:
        assert [is_served(member.port, client) for client in clients] == [False, True]


@pytest.mark.parametrize("kind", ["etcd", "martlet"])
def test_the_authorities_of_the_system(office, tmp_path, kind):
    program = etcd_program("etcdctl", "3.5") if kind == "etcd" else tool("martletctl")
    folder, bundle = tmp_path / "folder", tmp_path / "bundle"
    (folder / "nested").mkdir(parents=True)
    (folder / "any name").write_text(office.ca.pem)
    begin, end = "-----BEGIN CERTIFICATE-----\n", "-----END CERTIFICATE-----\n"
    bundle.write_text(f"{begin}AAAA\n{end}{begin}!\n{end}{begin}AAAA\n{office.ca.pem}")
    with SecureMember("martlet", office) as member:
        def is_trusted(seconds: int = 15, **variables: str) -> bool:
            words = [program, f"--endpoints=https://{member.endpoint}", f"--command-timeout={seconds}s", "get", "k"]
            return subprocess.run(words, env=variables, check=False, timeout=60).returncode == 0

        assert [is_trusted(SSL_CERT_DIR=f"{tmp_path}/missing:{folder}"), is_trusted(SSL_CERT_FILE=str(bundle)),
                is_trusted(2, SSL_CERT_DIR=f"{folder}/nested")] == [True, True, False]
