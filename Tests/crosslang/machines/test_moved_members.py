"""Clusters whose members are renumbered, or whose disks are cloned."""

import shutil

import pytest
from harness import Cluster, etcdctl, free_port
from support.machines import Machine, Switch
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.exhaustive


class Administrator(Operator):
    def __init__(self, machine: Machine):
        super().__init__([])
        self.machine = machine

    def run(self, command: str, stdin: str = ""):
        return self.machine.run(command, stdin)


@pytest.fixture
def switch(tmp_path):
    with Switch(tmp_path) as made:
        yield made


def check_moved(machines, hosts):
    first = machines[0]
    first.wait_for_members(dict(zip("abc", hosts, strict=False)))
    # Each member has a certificate for its new address.
    for host in hosts:
        assert first.ctl(f"--endpoints=https://{host}:2379 get k --print-value-only") == "v"
    Administrator(first).wait_until_healthy()


@pytest.mark.root
@pytest.mark.parametrize(("old", "new"), [
    pytest.param(["10.1.0.1", "10.1.0.2", "10.1.0.3"], ["10.2.0.1", "10.2.0.2", "10.2.0.3"], id="another subnet"),
    pytest.param(["10.1.0.1", "10.1.0.2", "10.1.0.3"], ["10.1.0.2", "10.1.0.3", "10.1.0.1"], id="exchanged"),
    pytest.param(["fd00:1::1", "fd00:1::2"], ["fd00:2::1", "fd00:2::2"], id="IPv6", marks=pytest.mark.long)])
def test_renumbered_members_find_each_other(switch, old, new):
    prefix = "/64" if ":" in old[0] else "/24"
    machines = switch.cluster(*(address + prefix for address in old))
    machines[0].ctl("put k v")
    for machine in machines:
        machine.stop()
    for machine, address in zip(machines, new, strict=True):
        machine.renumber(address + prefix)
    switch.forget_neighbours()
    for machine in machines:
        machine.start(wait=False)
    check_moved(machines, [f"[{address}]" if ":" in address else address for address in new])


@pytest.mark.root
def test_members_without_a_common_subnet_need_one_address(switch):
    machines = switch.cluster("10.1.0.1/24", "10.1.0.2/24", "10.1.0.3/24")
    machines[0].ctl("put k v")
    hosts = ["10.2.0.1", "10.2.0.2", "10.2.0.3"]
    for machine in machines:
        machine.stop()
    # As pods have them: an address without neighbours, and a route.
    for machine, host in zip(machines, hosts, strict=True):
        machine.renumber(f"{host}/32")
        machine.shell("ip route add 10.2.0.0/16 dev eth0")
        machine.start(*machine.arguments, f"--address={host}", "--find-peers-at=10.2.0.1", wait=False)
    check_moved(machines, hosts)


@pytest.mark.slow
def test_renumbered_members_with_etcds_flags():
    with Cluster("martlet", 2) as cluster:
        etcdctl(cluster.members[0], "put", "k", "v")
        for member in cluster.members:
            member.kill()
            member.peer_port = free_port()
        for member in cluster.members:
            member.initial_cluster = ",".join(f"{other.name}={other.peer_url}" for other in cluster.members)
        cluster.start()
        operator = Operator(cluster)
        step = operator.wait_for_problem("m1 is listed at")["steps"][0]
        Step(operator, **step).run()
        remedy(operator, "m2 is listed at", {"Update the member list": Step.run})
        assert sorted(row["peerURLs"][0] for row in cluster.member_list()) == sorted(
            member.peer_url for member in cluster.members)


@pytest.mark.root
@pytest.mark.parametrize("end", ["stopped", pytest.param("by itself", marks=pytest.mark.long)])
def test_a_cloned_disk_does_not_replace_its_member(switch, end):
    first, second = switch.cluster("10.1.0.1/24", "10.1.0.2/24")
    clone = switch.machine("clone", "10.1.0.9/24")
    second.stop()
    shutil.copytree(second.home / "b.etcd", clone.home / "b.etcd")
    second.start()
    administrator = Administrator(first)
    administrator.wait_until_healthy()
    clone.start("--data-dir=b.etcd", wait=False)

    def stop(_: Step) -> None:
        first.ctl("put k v")
        if end == "by itself":
            assert clone.process.wait(120) == 1
            assert "one data directory is a copy of the other" in clone.log() and "Do not delete it" in clone.log()
        clone.stop()

    remedy(administrator, "a copy of b is running at 10.1.0.9", {"Stop the copy": stop})
    assert "ready to serve" not in clone.log()
    assert "10.1.0.9" not in first.ctl("member list")
