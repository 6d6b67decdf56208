"""Whatever founds a cluster first looks for the one that it replaces."""

import contextlib
import pathlib
import shutil
import signal
import time

import pytest
import stores
from cluster_load import eventually
from harness import Cluster, Member
from managed import ManagedCluster
from member_tools import rows, succeed
from support import starts
from support.machines import Switch
from support.status import Operator

pytestmark = pytest.mark.slow

RUNS = "is still running, with"


def data(member: Member) -> pathlib.Path:
    return pathlib.Path(member.directory, "data")


def recover(member: Member, *flags: str):
    return stores.martletutl("recover", "--yes", f"--data-dir={data(member)}", *flags, check=False)


def value(member: Member) -> str:
    return succeed(member, "get", "k", "--print-value-only").stdout.strip()


@pytest.fixture
def left_behind(tmp_path):
    """A cluster whose first member is stopped. It and `snapshot.db` have k=old, and the others k=new."""
    with Cluster("martlet") as cluster:
        first, other, _ = cluster.members
        succeed(first, "put", "k", "old")
        succeed(first, "snapshot", "save", str(tmp_path / "snapshot.db"))
        first.stop()
        succeed(other, "put", "k", "new")
        yield cluster


def test_a_recovery_is_refused_while_the_others_have_a_leader(left_behind):
    first = left_behind.members[0]
    for flags in ([], ["--dry-run"]):
        done = recover(first, *flags)
        assert done.returncode == 1 and f'{RUNS} "m2", "m3"' in done.stderr, done
    assert value(first.start()) == "new" and len(rows(first)) == 3


def test_a_recovery_is_refused_while_a_quorum_with_certificates_runs():
    with ManagedCluster(3) as cluster:
        first, second, third = cluster.members
        first.stop()
        done = recover(first)
        assert done.returncode == 1 and RUNS in done.stderr, done
        second.stop()
        assert "Stop all survivors" in recover(first).stderr
        third.stop()
        assert recover(first).returncode == 0


def test_a_survivor_that_is_further_ahead_is_not_removed(left_behind):
    first, lost, survivor = left_behind.members
    assert value(survivor) == "new"
    lost.kill()
    eventually("the refusal", lambda: 'may be behind "m3"' in recover(first, "--dry-run").stderr)
    first.flags.append("--force-new-cluster")
    assert "later writes would be lost" in starts.refusal(first)
    first.flags.pop()
    assert value(first.start()) == "new"


def test_a_copy_can_be_recovered_beside_its_cluster(left_behind, tmp_path):
    shutil.copytree(data(left_behind.members[0]), tmp_path / "copy")
    stores.martletutl("recover", "--yes", f"--data-dir={tmp_path}/copy")


def test_a_recovered_member_does_not_start_beside_its_cluster(left_behind):
    first, *others = left_behind.members
    assert recover(first, "--skip-peer-check").returncode == 0
    assert RUNS in starts.refusal(first)
    first.flags.append("--force-new-cluster")
    assert RUNS in starts.refusal(first)
    for other in others:
        other.stop()
    assert value(first.start()) == "old"


def test_a_member_that_is_restored_alone_does_not_start_beside_its_cluster(left_behind, tmp_path):
    """Its flags name no peer, so only their calls reveal them."""
    first = left_behind.members[0]
    first.initial_cluster = f"{first.name}={first.peer_url}"
    shutil.rmtree(data(first))
    stores.martletutl("snapshot", "restore", tmp_path / "snapshot.db", f"--data-dir={data(first)}", f"--name={first.name}",
                      f"--initial-cluster={first.initial_cluster}", f"--initial-advertise-peer-urls={first.peer_url}")
    assert RUNS in starts.refusal(first)


def test_a_member_with_the_recovery_key_does_not_start_beside_its_cluster(tmp_path):
    key, snapshot = tmp_path / "recovery.key", tmp_path / "snapshot.db"
    with ManagedCluster(3) as cluster:
        *others, last = cluster.members
        cluster.ctl("authority", "recovery-key", str(key))
        cluster.ctl("snapshot", "save", str(snapshot), at=others[0])
        last.stop()
        shutil.rmtree(last.data)
        stores.martletutl("snapshot", "restore", snapshot, f"--data-dir={last.data}")
        last.token = None
        last.flags = ["--keep-data", f"--recovery-key-file={key}", f"--admin-config={tmp_path}/admin.yaml"]
        assert RUNS in last.fails()
        for other in others:
            other.stop()
        last.start()


@contextlib.contextmanager
def silent(members: list[Member]):
    for member in members:
        member.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for member in members:
            member.process.send_signal(signal.SIGCONT)


def test_members_that_do_not_respond_prevent_no_recovery_and_a_quorum_outlives_it(left_behind):
    first, *others = left_behind.members
    with silent(others):
        assert recover(first).returncode == 0
        assert value(first.start()) == "old"
        first.process.send_signal(signal.SIGSTOP)
    succeed(others[0], "put", "k", "newer")
    first.process.send_signal(signal.SIGCONT)
    for other in others:
        eventually("the notice", lambda other=other: "permanently removed" in other.whole_log())
    time.sleep(1)
    assert [other.process.poll() for other in others] == [None, None]
    assert value(others[1]) == "newer"
    Operator(left_behind).wait_for_problem("has become a cluster of its own")


@pytest.mark.parametrize("as_founder", [False, True])
def test_one_member_is_not_repaired_by_a_restore(left_behind, tmp_path, as_founder):
    """With the cluster's own flags, the restored member has its old ID, and has forgotten its votes."""
    first, *others = left_behind.members
    flags = [f"--name={first.name}", f"--initial-cluster={first.initial_cluster}", *first.flags,
             f"--initial-advertise-peer-urls={first.peer_url}"] * as_founder

    def restore(member: Member, flags: list[str]) -> None:
        shutil.rmtree(data(member))
        stores.martletutl("snapshot", "restore", tmp_path / "snapshot.db", f"--data-dir={data(member)}", *flags)

    restore(first, flags)
    log = starts.refusal(first)
    assert RUNS in log and "martletctl member replace" in log
    assert value(others[0]) == "new"

    others[0].stop()
    if as_founder:
        assert RUNS in starts.refusal(first)
    others[1].stop()
    first.start(wait=False)
    for other in others * as_founder:
        restore(other, [f"--name={other.name}", *flags[1:-1], f"--initial-advertise-peer-urls={other.peer_url}"])
        other.start()
    assert value(first) == "old"


def test_a_forced_start_is_refused_beside_a_cluster_that_has_removed_the_member(left_behind):
    first, other, _ = left_behind.members
    succeed(other, "member", "remove", first.name)
    first.flags.append("--force-new-cluster")
    assert RUNS in starts.refusal(first)


@pytest.mark.root
def test_an_emptied_founder_serves_nothing(tmp_path):
    def flags(number: int, state: str) -> list[str]:
        peer, client = f"http://10.1.0.{number}:2380", f"http://10.1.0.{number}:2379"
        members = ",".join(f"m{each}=http://10.1.0.{each}:2380" for each in range(1, number + 1))
        return [f"--name=m{number}", "--data-dir=data", f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                f"--listen-client-urls={client},http://127.0.0.1:2379", f"--advertise-client-urls={client}",
                f"--initial-cluster={members}", f"--initial-cluster-state={state}", "--strict-reconfig-check=false"]

    with Switch(tmp_path) as switch:
        founder, *others = [switch.machine(f"m{number}", f"10.1.0.{number}/24") for number in (1, 2, 3)]
        founder.start(*flags(1, "new"))
        for number, machine in enumerate(others, 2):
            founder.ctl(f"member add m{number} --peer-urls=http://10.1.0.{number}:2380")
            machine.start(*flags(number, "existing"))
        founder.stop()
        shutil.rmtree(founder.home / "data")
        others[0].ctl("put k v")
        for token, reason in (("etcd-cluster", "has already been bootstrapped"), ("another", RUNS)):
            log = founder.fails(*flags(1, "new"), f"--initial-cluster-token={token}")
            assert reason in log and "ready to serve" not in log
            assert not (founder.home / "data").exists()
