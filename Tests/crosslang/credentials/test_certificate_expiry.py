"""The metric and the warning that announce the expiry of certificates, in a member with etcd's flags."""

import pathlib
import re
import ssl
import types

import pytest
from certificates import Authority, openssl, put_in_place
from semantics import wait_until
from support.status import Operator, remedy
from support.unlinted import TLSMember

pytestmark = pytest.mark.slow

WARNING = "a certificate expires within 30 days"


def expiry(path: str) -> int:
    return ssl.cert_time_to_seconds(openssl("x509", "-in", path, "-noout", "-enddate", cwd="/").strip().split("=")[1])


def samples(member: TLSMember) -> dict[tuple[str, str], int]:
    pattern = r'^martlet_certificate_expiry_timestamp_seconds\{subject="(.*)",use="(.*)"\} (\S+)'
    found = re.findall(pattern, member.get("/metrics").decode(), re.MULTILINE)
    return {(use, subject): int(float(value)) for subject, use, value in found}


def warnings(member: TLSMember, path: str) -> int:
    return sum(WARNING in line and path in line for line in pathlib.Path(member.log_path).read_text().splitlines())


def test_the_metric_and_the_warning_follow_the_files(tmp_path):
    ca, peer_ca = Authority(tmp_path, days=365), Authority(tmp_path, "peers", days=365)
    server, peer, dialing = ca.issue("server", days=40), peer_ca.issue("peer", days=50), peer_ca.issue("dial", days=5)
    flags = [f"--peer-cert-file={peer[0]}", f"--peer-key-file={peer[1]}",
             f"--peer-client-cert-file={dialing[0]}", f"--peer-client-key-file={dialing[1]}",
             f"--peer-trusted-ca-file={peer_ca.certificate}"]
    with TLSMember("martlet", types.SimpleNamespace(ca=ca), flags, certificate=server) as member:
        assert samples(member) == {
            ("cert-file", "server"): expiry(server[0]), ("peer-cert-file", "peer"): expiry(peer[0]),
            ("peer-client-cert-file", "dial"): expiry(dialing[0]),
            ("peer-trusted-ca-file", "test peers"): expiry(peer_ca.certificate)}
        wait_until(lambda: warnings(member, dialing[0]), "the warning at the start")
        assert warnings(member, server[0]) == 0

        for source, target in zip(ca.issue("brief", days=20), server, strict=True):
            put_in_place(source, target)
        wait_until(lambda: warnings(member, server[0]), "the warning about the new certificate")
        assert samples(member)["cert-file", "brief"] == expiry(server[0])
        assert (warnings(member, dialing[0]), warnings(member, peer[0])) == (1, 0)

        def replace_both(_) -> None:
            renewed = (*ca.issue("later", days=90), *peer_ca.issue("redial", days=90))
            for source, target in zip(renewed, (*server, *dialing), strict=True):
                put_in_place(source, target)
        operator = Operator(member, f"--cacert={ca.certificate}")
        operator.wait_for_problem("the cert-file of m1 expires", f"Replace {server[0]}")
        remedy(operator, "the peer-client-cert-file of m1 expires", {f"Replace {dialing[0]}": replace_both})
