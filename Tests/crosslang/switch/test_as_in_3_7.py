"""Details in which Martlet follows the release of etcd that it reports."""

import grpc
import pytest
from certificates import Authority
from damage import get
from harness import Cluster, Member, etcdctl
from member_tools import succeed
from support import fixtures
from support.machines import Switch
from support.teams import add_teams

api = fixtures.api
pytestmark = pytest.mark.slow


@pytest.mark.root
@pytest.mark.parametrize("gate", ["SetMemberLocalAddr", pytest.param("AllAlpha", marks=pytest.mark.exhaustive)])
def test_peer_connections_leave_from_the_advertised_address(tmp_path, gate):
    authority = Authority(tmp_path)
    hosts = {"a": "10.1.0.1", "b": "10.1.0.2"}
    with Switch(tmp_path) as switch:
        # The kernel would choose the first address.
        machines = [switch.machine(name, f"{host}0/24", f"{host}/24") for name, host in hosts.items()]
        for machine, (name, host) in zip(machines, hosts.items(), strict=True):
            certificate, key = authority.issue(name, days=7, san=f"IP:{host}")
            machine.start(f"--name={name}", f"--listen-peer-urls=https://{host}:2380", f"--initial-advertise-peer-urls=https://{host}:2380",
                          "--initial-cluster=a=https://10.1.0.1:2380,b=https://10.1.0.2:2380", f"--peer-cert-file={certificate}",
                          f"--peer-key-file={key}", f"--peer-trusted-ca-file={authority.certificate}", "--peer-client-cert-auth",
                          f"--feature-gates=CompactHashCheck=false, {gate}=true", wait=False)
        machines[0].ctl("put k v")
        report = machines[1].run("martletctl status").stdout
        assert "certificate-expiring" in report and "peer-handshake-failing" not in report
        assert not any("the remote address" in machine.log() for machine in machines)


@pytest.mark.parametrize("size", [1, 2])
def test_a_user_lists_the_leases_whose_keys_it_may_read(size):
    with Cluster("martlet", size, ["--bcrypt-cost=4"]) as cluster:
        member = cluster.members[0]
        for command in ("put app/a v --ttl=600", "user add root:r", "user grant-role root root", "user add app:a", "role add app",
                        "role grant-permission app read app/ --prefix", "user grant-role app app", "auth enable"):
            succeed(member, *command.split())
        assert "found 1 leases" in succeed(member, "--user=app:a", "lease", "list").stdout
        succeed(member, "--user=root:r", "put", "other", "v", "--ttl=600")
        assert "found 1 leases" in etcdctl(member, "--user=app:a", "lease", "list").stdout


def test_a_team_does_not_learn_the_leases_of_another():
    with Cluster("martlet", 1, ["--bcrypt-cost=4"]) as cluster:
        member = cluster.members[0]
        add_teams(member)

        def run(user: str, words: str) -> list[str]:
            return succeed(member, f"--user={user}:{user}", *words.split()).stdout.split()

        def listed(user: str) -> set[str]:
            return set(run(user, "lease list")[3:])

        run("root", "user add colleague:colleague")
        run("root", "user grant-role colleague quiet")
        quiet, noisy, root = (run(user, "lease grant 600")[1] for user in ("quiet", "noisy", "root"))
        assert listed("noisy") == {noisy, root}
        assert listed("colleague") == {quiet, root}
        assert listed("root") == {quiet, noisy, root}
        run("quiet", f"put quiet/a v --lease={quiet}")
        assert listed("noisy") == {noisy, root}
        run("root", "role grant-permission noisy --prefix read quiet/")
        assert listed("noisy") == {quiet, noisy, root}


def test_a_learner_and_the_known_peers():
    with Member("martlet") as member:
        assert "added as learner to cluster" in succeed(member, "member", "add", "l", "--learner", "--peer-urls=http://127.0.0.1:1").stdout
        assert get(member, "/metrics")[1].count("\netcd_network_known_peers{") == 2


def test_health_fails_as_soon_as_a_write_is_rejected(api):
    with Member("martlet", ["--quota-backend-bytes=1"]) as member, grpc.insecure_channel(member.endpoint) as channel:
        with pytest.raises(grpc.RpcError, match="space exceeded"):
            api.grpc.KVStub(channel).Put(api.pb.PutRequest(key=b"k", value=b"v"))
        assert "NOSPACE" in get(member, "/health")[1]
