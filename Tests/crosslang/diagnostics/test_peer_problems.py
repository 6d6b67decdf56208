"""The codes of problems between members, directly and behind TCP relays, which accept connections for a stopped member."""


import pytest
from certificates import Authority, put_in_place
from cluster_load import change_members, eventually
from harness import Cluster, free_port, paused
from support.relays import RelayedCluster
from support.status import Operator

pytestmark = pytest.mark.slow


@pytest.fixture(params=[RelayedCluster, pytest.param(Cluster, marks=pytest.mark.exhaustive)])
def cluster(request, tmp_path):
    cluster = request.param("martlet")
    cluster.authority = Authority(tmp_path, days=90)
    for member in cluster.members:
        member.files = cluster.authority.issue(member.name, days=90)
        url = f"https://127.0.0.1:{member.peer_port}"
        member.initial_cluster = member.initial_cluster.replace("http:", "https:")
        member.flags += [f"--listen-peer-urls={url}", f"--initial-advertise-peer-urls={url}", "--peer-client-cert-auth",
                         f"--peer-trusted-ca-file={cluster.authority.certificate}",
                         f"--peer-cert-file={member.files[0]}", f"--peer-key-file={member.files[1]}"]
    with cluster:
        Operator(cluster).wait_until_healthy()
        yield cluster


def install(files, member) -> None:
    for source, target in zip(files, member.files, strict=True):
        put_in_place(source, target)


def test_a_stopped_member_is_down_and_not_a_failure_of_tls(cluster):
    first, second, third = cluster.members
    operator = Operator(first)
    third.kill()
    eventually("a new attempt", lambda: "lost" not in operator.wait_for_code("member-down")["cause"])
    assert operator.wait_for_code("member-down")["steps"][0]["text"].startswith("Start it")
    with paused(second.process):
        operator.wait_for_code("quorum-lost")


@pytest.mark.exhaustive
def test_a_hung_member_and_one_that_has_not_started(cluster):
    operator = Operator(cluster.members[0])
    with paused(cluster.members[2].process):
        assert "hangs" in operator.wait_for_code("member-down")["steps"][0]["text"]
    change_members(cluster.members[0], "add", "new", "--learner", f"--peer-urls=https://127.0.0.1:{free_port()}")
    operator.wait_for_code("member-not-started")


@pytest.mark.parametrize("defect", ["usage", pytest.param("issuer", marks=pytest.mark.exhaustive)])
def test_unusable_certificates_are_reported_while_the_connections_last(cluster, tmp_path, defect):
    member, operator = cluster.members[2], Operator(cluster.members[0])
    wrong = (cluster.authority.issue("new", usage="serverAuth") if defect == "usage"
             else Authority(tmp_path, "other").issue("new"))
    install(wrong, member)
    assert operator.wait_for_code("peer-handshake-failing")["severity"] == "warning"
    install(cluster.authority.issue("right", days=90), member)
    operator.wait_until_healthy()


@pytest.mark.exhaustive
def test_a_member_that_returns_with_an_untrusted_certificate(cluster, tmp_path):
    member = cluster.members[2]
    member.stop()
    install(Authority(tmp_path, "other").issue("new"), member)
    member.start(wait=False)
    assert "unknown authority" in Operator(cluster.members[0]).wait_for_code("peer-tls-failed")["cause"]
    Operator(cluster).wait_for_code("member-cut-off")


@pytest.mark.exhaustive
@pytest.mark.parametrize("cluster", [RelayedCluster], indirect=True)
def test_a_relay_that_refuses_connections(cluster):
    leader = cluster.leader()
    follower = next(member for member in cluster.members if member is not leader)
    follower.close_port()
    Operator(cluster).wait_for_code("peer-link-broken")
    follower.open_port()
    Operator(cluster).wait_until_healthy()


@pytest.mark.etcd
@pytest.mark.exhaustive
def test_a_member_that_still_runs_etcd_behind_a_relay():
    with RelayedCluster("etcd") as cluster:
        for member in cluster.members[:2]:
            member.kill()
        for member in cluster.members[:2]:
            member.kind = "martlet"
            member.start(wait=False)
        Operator(cluster.members[0]).wait_for_code("member-runs-etcd")
