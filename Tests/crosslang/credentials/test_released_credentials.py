"""The certificates, join tokens and recovery keys of released versions work with this one, and the reverse."""

import os
import subprocess

import pytest
from managed import ManagedCluster, ManagedMember, program
from runner.releases import RELEASES
from support.credentials import add_user, issue


def start(member: ManagedMember, version: str | None) -> ManagedMember:
    """None is the current version."""
    server = f"{os.environ[RELEASES[version].variable]}/martlet" if version else program("martlet")
    return member.start(command=[server, *member.command()[1:]])


@pytest.mark.parametrize(("founder", "other"), [
    pytest.param("0.6.0", None, marks=pytest.mark.release("0.6.0")),
    pytest.param(None, "0.6.0", marks=pytest.mark.release("0.6.0")),
    pytest.param("0.5.0", None, marks=pytest.mark.release("0.5.0")),
    pytest.param(None, "0.5.0", marks=pytest.mark.release("0.5.0")),
    pytest.param("0.4.0", None, marks=pytest.mark.release("0.4.0")),
])
def test_a_mixed_cluster_and_its_restore(tmp_path, founder, other):
    key, snapshot = tmp_path / "recovery.key", tmp_path / "snapshot.db"
    with ManagedCluster(0) as cluster:
        first = start(cluster.member("a"), founder)
        add_user(cluster, "app")
        clients = [issue(cluster, "app", tmp_path / "a")]
        cluster.ctl("authority", "recovery-key", str(key))
        second = start(cluster.member("b", cluster.invite()), other)
        clients.append(issue(cluster, "app", tmp_path / "b", f"--endpoints={second.endpoint}"))
        for files in clients:
            for member in (first, second):
                cluster.eventually(*files.flags, "put", "load", "v", at=member)
        cluster.ctl("snapshot", "save", str(snapshot), at=first)
    with ManagedCluster(0) as cluster:
        member = cluster.member("a", flags=["--keep-data", f"--recovery-key-file={key}"])
        subprocess.run([program("martletutl"), "snapshot", "restore", snapshot, f"--data-dir={member.data}"], check=True)
        start(member, other)
        for files in clients:
            assert cluster.ctl(*files.flags, "get", "load", at=member).stdout == "load\nv\n"
