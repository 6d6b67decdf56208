"""Martlet behaves and reports as etcd 3.7."""

import json
import urllib.request

import pytest
from harness import Member, etcdctl

pytestmark = pytest.mark.etcd


def get(member: Member, path: str, body: bytes | None = None) -> dict:
    with urllib.request.urlopen(f"http://{member.endpoint}{path}", body, timeout=60) as response:
        return json.load(response)


def test_it_reports_3_7_and_anybody_may_ask_for_the_authentication_status():
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        status = get(member, "/v3/maintenance/status", b"{}")
        assert (status["version"], status["storageVersion"]) == ("3.7.4", "3.7.0")
        assert get(member, "/version") == {"etcdserver": "3.7.4", "etcdcluster": "3.7.0", "storage": "3.7.0"}
        assert get(member, "/v3/maintenance/downgrade", b'{"version": "3.6"}')["version"] == "3.7"
        etcdctl(member, "user", "add", "root:secret")
        etcdctl(member, "user", "grant-role", "root", "root")
        etcdctl(member, "auth", "enable")
        assert "Status: true" in etcdctl(member, "auth", "status", release="3.5").stdout
        assert etcdctl(member, "user", "list", check=False).returncode != 0
