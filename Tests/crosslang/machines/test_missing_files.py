"""A running member whose files are deleted, moved or replaced, or that gets a signal which etcd ignores."""

import pathlib
import shutil
import signal

import pytest
import stores
from cluster_load import eventually
from harness import STEADY, Cluster, Member
from member_tools import martletctl, succeed
from support.status import Operator, Step

pytestmark = pytest.mark.slow


def data(member: Member) -> pathlib.Path:
    return pathlib.Path(member.directory) / "data"


def delete(member: Member, pattern: str) -> None:
    paths = list(data(member).glob(pattern))
    assert paths
    for path in paths:
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()


def wait_until_writes_fail(member: Member) -> None:
    eventually("a failed write", lambda: martletctl(member, "put", "probe", "", check=False).returncode, pause=0.5)


@pytest.mark.parametrize("pattern", [
    "member", *(pytest.param(pattern, marks=pytest.mark.exhaustive) for pattern in ("member/log/*.log", "member/db/store.mdb"))])
@pytest.mark.lengthy
def test_a_snapshot_rescues_the_data_of_deleted_files(tmp_path, pattern):
    with Member("martlet") as member:
        operator = Operator(member)
        operator.wait_until_healthy()
        succeed(member, "put", "key", "acknowledged")
        delete(member, pattern)
        assert operator.status()["health"] != "healthy"
        wait_until_writes_fail(member)
        step = Step(operator, **operator.wait_for_code("files-missing")["steps"][1])
        step.command = step.command.replace("rescued.db", str(tmp_path / "rescued.db"))
        step.run()
    stores.martletutl("snapshot", "restore", str(tmp_path / "rescued.db"), f"--data-dir={tmp_path}/data")
    with Member("martlet", data_dir=str(tmp_path)) as restored:
        assert succeed(restored, "get", "key").stdout == "key\nacknowledged\n"


@pytest.mark.exhaustive
def test_a_member_leaves_a_replacement_alone_and_recovers_with_its_own_files():
    def content() -> dict:
        return {path: path.read_bytes() for path in data(member).glob("member/log/*")}

    with Member("martlet") as member:
        operator = Operator(member)
        operator.wait_until_healthy()
        own = data(member).rename(data(member).with_name("own"))
        shutil.copytree(own, data(member), symlinks=True)
        before = content()
        wait_until_writes_fail(member)
        operator.wait_for_code("files-missing")
        assert content() == before
        shutil.rmtree(data(member))
        own.rename(data(member))
        succeed(member, "put", "key", "value")
        operator.wait_until_healthy()


def test_a_cluster_continues_without_the_member():
    with Cluster("martlet", 3, flags=[STEADY]) as cluster:
        Operator(cluster).wait_until_healthy()
        lost = cluster.leader()
        delete(lost, "member")
        others = [member for member in cluster.members if member is not lost]
        assert Operator(others).status()["health"] == "degraded"
        wait_until_writes_fail(lost)
        succeed(others[0], "put", "key", "value")
        assert "member replace" in Operator(others).wait_for_code("files-missing")["steps"][1]["command"]


def test_signals_that_etcd_ignores_have_no_effect():
    with Member("martlet") as member:
        for number in (signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM, signal.SIGXFSZ):
            member.process.send_signal(number)
        martletctl(member, "--command-timeout=60s", "put", "key", "value")
        assert member.stop() == 0
