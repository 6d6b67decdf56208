"""/health, /livez and /readyz beside a real etcd's, at a learner and without a quorum; and who may ask on the
addresses of --listen-metrics-urls."""

import concurrent.futures
import contextlib
import json
import subprocess
import time
import types
import urllib.error
import urllib.request

import pytest

from harness import COMPARED_ETCD, Cluster, Member, etcdctl, free_port
from test_etcdctl_tls import SecureServer, files  # noqa: F401
from test_gateway import post

KINDS = ["etcd", "martlet"]


def get(member, path):
    try:
        with urllib.request.urlopen(f"http://{member.endpoint}{path}", timeout=30) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def health(member, query=""):
    status, text = get(member, f"/health{query}")
    return status, json.loads(text)["health"]


def alarm(member, name, action="ACTIVATE"):
    header = post(member, "/v3/kv/range", {"key": "AA=="})[1]["header"]
    assert post(member, "/v3/maintenance/alarm", {
        "action": action, "memberID": header["member_id"], "alarm": name})[0] == 200


QUERIES = ["", "?serializable=true", "?exclude=NOSPACE", "?exclude=CORRUPT", "?exclude=",
           "?exclude=NOSPACE&exclude=CORRUPT", "?exclude=NOSPACE,CORRUPT", "?exclude=nonsense"]


def test_health_as_etcd(both):
    ours, theirs = both
    for raised in ([], ["NOSPACE"], ["NOSPACE", "CORRUPT"]):
        for member in both:
            for name in raised[-1:]:
                alarm(member, name)
        answers = [[health(member, query) for query in QUERIES] for member in both]
        assert answers[0] == answers[1], raised
        assert (answers[0][0] == (200, "true")) == (not raised)
    for name in ("CORRUPT", "NOSPACE"):
        for member in both:
            alarm(member, name, "DEACTIVATE")
    assert health(ours) == health(theirs) == (200, "true")
    for method in ("POST", "PUT", "DELETE"):
        for member in both:
            done = subprocess.run(["curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "-X", method,
                                   f"http://{member.endpoint}/health"], capture_output=True, text=True)
            assert done.stdout == "405"


OK = (200, "ok\n")
CHECKS = ["data_corruption", "serializable_read", "linearizable_read", "non_learner"]


def lines(answer):
    """Status and lines; etcd 3.5 has them in any order."""
    status, text = answer
    return status, sorted(text.splitlines())


def scrape_failures(member):
    """Those of /health. The probes of a slow start may have failed."""
    return next(line for line in get(member, "/metrics")[1].splitlines()
                if line.startswith("etcd_server_health_failures "))


def test_livez_and_readyz():
    """As etcd 3.5, but for the check `non_learner`, which came with its later builds."""
    paths = [f"/{name}{path}{query}" for name in ("livez", "readyz")
             for path in ("", *(f"/{check}" for check in CHECKS), "/nonsense")
             for query in ("", "?verbose", "?exclude=data_corruption&verbose",
                           "?exclude=nonsense&exclude=linearizable_read&verbose",
                           "?exclude=data_corruption,linearizable_read&verbose")
             if "non_learner" not in path]
    with Member("martlet") as ours, Member("etcd", release=COMPARED_ETCD) as theirs:
        failures = scrape_failures(ours)
        # A full disk is no reason to send clients elsewhere, or to restart.
        for raised in (None, "NOSPACE", "CORRUPT"):
            for member in (ours, theirs):
                if raised:
                    alarm(member, raised)
            for path in paths:
                status, found = lines(get(ours, path))
                if "[+]non_learner ok" in found:
                    found.remove("[+]non_learner ok")
                assert (status, found) == lines(get(theirs, path)), (path, raised)
        assert get(ours, "/readyz/non_learner") == OK
        alarm(ours, "CORRUPT", "DEACTIVATE")
        assert get(ours, "/readyz") == OK
        # Counted as etcd counts /health, which is not these.
        assert scrape_failures(ours) == failures


def test_at_a_learner():
    with Cluster("martlet", 1) as cluster:
        learner = cluster.joiner()
        etcdctl(cluster.members[0], "member", "add", learner.name, "--learner",
                f"--peer-urls={learner.peer_url}")
        learner.start()
        assert get(learner, "/livez") == get(learner, "/readyz?exclude=non_learner") == OK
        status, text = get(learner, "/readyz")
        assert (status, "[-]non_learner failed: not supported for learner\n" in text) == (503, True)
        assert get(learner, "/readyz/non_learner")[0] == 503
        for path, body in (("/v3/cluster/member/list", {}), ("/v3/kv/range", {"key": "YQ=="})):
            assert "rpc not supported for learner" in post(learner, path, body)[1]["message"]
        assert post(learner, "/v3/kv/range", {"key": "YQ==", "serializable": True})[0] == 200


def test_while_others_are_missing():
    """Probes are answered from the start on, at the addresses of --listen-metrics-urls."""
    port = free_port()
    cluster = Cluster("martlet", 3, [f"--listen-metrics-urls=http://127.0.0.1:{port}"])
    with contextlib.closing(cluster):
        member = cluster.members[0].start(wait=False)
        probed = types.SimpleNamespace(endpoint=f"127.0.0.1:{port}")
        deadline = time.monotonic() + 60
        while True:
            try:
                assert get(probed, "/livez") == OK
                break
            except urllib.error.URLError:
                assert member.process.poll() is None and time.monotonic() < deadline, member.log()
        assert get(probed, "/health") == (503, '{"health":"false","reason":"RAFT NO LEADER"}\n')
        assert get(probed, "/readyz")[0] == 503
        assert "etcd_server_has_leader 0" in get(probed, "/metrics")[1]


def test_without_a_quorum():
    """What needs none is answered, and what cannot succeed for want of a leader is said at once. A write
    may still find one until its time is over."""
    with Cluster("martlet", 3) as cluster:
        member, *others = cluster.members
        etcdctl(member, "put", "a", "b")
        etcdctl(member, "lease", "grant", "1000")
        for other in others:
            other.kill()
        no_leader = (503, '{"health":"false","reason":"RAFT NO LEADER"}\n')
        deadline = time.monotonic() + 60
        while get(member, "/health") != no_leader:
            assert time.monotonic() < deadline
        with concurrent.futures.ThreadPoolExecutor() as pool:
            begin = time.monotonic()
            writes = [pool.submit(post, member, path, body) for path, body in (
                ("/v3/kv/put", {"key": "YQ=="}), ("/v3/kv/deleterange", {"key": "YQ=="}),
                ("/v3/kv/txn", {"success": [{"request_put": {"key": "YQ=="}}]}),
                ("/v3/lease/grant", {"TTL": 10}), ("/v3/auth/user/add", {"name": "x"}))]
            assert get(member, "/health") == no_leader
            assert get(member, "/health?serializable=true")[0] == 200
            assert get(member, "/livez") == get(member, "/readyz/serializable_read") == OK
            status, text = get(member, "/readyz")
            assert (status, "[-]linearizable_read failed: " in text) == (503, True)
            assert get(member, "/readyz?exclude=linearizable_read") == OK
            for path, body in (("/v3/kv/txn", {}), ("/v3/lease/leases", {}),
                               ("/v3/kv/range", {"key": "YQ==", "serializable": True}),
                               ("/v3/cluster/member/list", {})):
                assert post(member, path, body)[0] == 200, path
            # All of that came while the writes still waited.
            assert not any(write.done() for write in writes), time.monotonic() - begin
            for write in writes:
                status, answer = write.result()
                assert (status, answer["code"], answer["message"]) == (
                    504, 4, "context deadline exceeded")


@pytest.mark.parametrize("flags, served", [
    ([], {"nobody", "alice", "carol", "revoked", "elsewhere"}),
    (["--client-cert-auth"], {"alice", "carol", "revoked", "elsewhere"}),
    (["--client-cert-auth", "CRL"], {"alice", "carol", "elsewhere"}),
    (["--client-cert-auth", "--client-cert-allowed-hostname=alice.example.com"], {"alice"}),
])
@pytest.mark.parametrize("kind", KINDS)
def test_who_may_ask_for_metrics(stubs, files, kind, flags, served):  # noqa: F811
    """On an https address of --listen-metrics-urls a certificate is looked at as on the client
    addresses, its names and whether it is revoked included; on an http address nobody is asked.
    (etcd asks in addition that the certificate names the address that its bearer comes from, which
    it does not ask on its client addresses, and Martlet on neither.)"""
    ca = files.ca
    people = {"nobody": None, "carol": ca.issue("carol"), "revoked": ca.issue("revoked"),
              "alice": ca.issue("alice-here", san="DNS:alice.example.com,IP:127.0.0.1"),
              "elsewhere": ca.issue("elsewhere", san="IP:10.9.8.7")}
    flags = [f"--client-crl-file={ca.revoke('revoked')}" if flag == "CRL" else flag
             for flag in flags]
    secure, plain = free_port(), free_port()
    running = SecureServer(kind, files, "mutual" if flags else "tls")
    running.flags += [*flags, f"--listen-metrics-urls=https://127.0.0.1:{secure},"
                              f"http://127.0.0.1:{plain}"]

    def is_answered(url, pair=None):
        done = subprocess.run(
            ["curl", "-sS", "--http1.1", "--cacert", ca.certificate, url,
             *(["--cert", pair[0], "--key", pair[1]] if pair else [])],
            capture_output=True, text=True, timeout=60)
        assert (done.returncode == 0) == ("etcd_server_has_leader 1" in done.stdout), done
        return done.returncode == 0

    with running:
        assert is_answered(f"http://127.0.0.1:{plain}/metrics")
        url = f"https://127.0.0.1:{secure}/metrics"
        here = served - {"elsewhere"} if kind == "etcd" and flags else served
        assert {name for name, pair in people.items() if is_answered(url, pair)} == here
        assert {name for name, pair in people.items()
                if is_answered(f"{running.endpoint}/metrics", pair)} == served
