"""Martlet behaves and reports as etcd 3.7, and a cluster's version is that of its oldest member."""

import json
import urllib.request

import pytest
from cluster_load import eventually
from harness import Member, etcdctl
from support.unlinted import ReleasedCluster

pytestmark = pytest.mark.etcd


def get(member: Member, path: str, body: bytes | None = None) -> dict:
    with urllib.request.urlopen(f"http://{member.endpoint}{path}", body, timeout=60) as response:
        return json.load(response)


def test_it_reports_3_7_and_anybody_may_ask_for_the_authentication_status():
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        status = get(member, "/v3/maintenance/status", b"{}")
        assert (status["version"], status["storageVersion"]) == ("3.7.4", "3.7.0")
        assert get(member, "/version") == {"etcdserver": "3.7.4", "etcdcluster": "3.7.0", "storage": "3.7.0"}
        etcdctl(member, "user", "add", "root:secret")
        etcdctl(member, "user", "grant-role", "root", "root")
        etcdctl(member, "auth", "enable")
        assert "Status: true" in etcdctl(member, "auth", "status", release="3.5").stdout
        assert etcdctl(member, "user", "list", check=False).returncode != 0


@pytest.mark.release("0.2.0")
def test_the_cluster_version_follows_the_oldest_member(monkeypatch):
    def replace(member: Member, is_released: bool) -> None:
        assert member.stop() == 0
        member.is_released = is_released
        # Keeps the way back open. The released program ignores the variable.
        command = type(member).command
        monkeypatch.setattr(member, "command",
                            lambda: ["env", "ETCD_MAX_FEATURE_LEVEL=1", *command(member)])
        member.start()

    def is_at(version: str) -> bool:
        return all(get(member, "/version")["etcdcluster"] == version for member in cluster.members)

    def wait_for(version: str) -> None:
        eventually(f"version {version}", lambda: is_at(version))

    def downgrade(target: str) -> str:
        return get(first, "/v3/maintenance/downgrade", json.dumps({"version": target}).encode())[
            "version"]

    with ReleasedCluster("martlet") as cluster:
        first, second, last = cluster.members
        wait_for("3.6.0")
        replace(first, is_released=False)
        replace(second, is_released=False)
        assert downgrade("3.5") == "3.6"
        replace(last, is_released=False)
        wait_for("3.7.0")
        assert downgrade("3.6") == "3.7"
        replace(last, is_released=True)
        # Only a leader of this version lowers it.
        def is_lowered() -> bool:
            if cluster.leader() is last:
                etcdctl(last, "move-leader", cluster.id_of(first))
            return is_at("3.6.0")
        eventually("version 3.6.0", is_lowered)
