"""What a client without a login gets over plain HTTP."""

import base64
import json
import urllib.error
import urllib.request

import etcd
import pytest
from harness import Member, free_port
from member_tools import succeed

pytestmark = pytest.mark.slow
ROOT = "--user=root:secret"
CLUSTER_ROUTES = ("members", "members/leader", "machines", "stats/self", "stats/leader", "stats/store")


def status(url: str, user: str = "", method: str = "GET", body: bytes | None = None) -> int:
    headers = {"Authorization": f"Basic {base64.b64encode(user.encode()).decode()}"} if user else {}
    try:
        with urllib.request.urlopen(urllib.request.Request(url, body, headers, method=method), timeout=60) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code


def test_the_members_and_statistics_of_v2_need_a_user():
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        def statuses(user: str = "") -> set[int]:
            return {status(f"http://{member.endpoint}/v2/{route}", user) for route in CLUSTER_ROUTES}

        assert statuses() == {200}
        for command in ("user add root:secret", "user grant-role root root", "user add ann:secret", "auth enable"):
            succeed(member, *command.split())
        assert statuses() == statuses("ann:wrong") == {401}
        assert statuses("ann:secret") == {200}
        client = etcd.Client("127.0.0.1", member.port, username="ann", password="secret", allow_reconnect=True)
        assert client.machines == [f"http://{member.endpoint}"] and client.leader["name"] == member.name

        # Clients list the members before they use keys, so a guest who may use any must see them.
        succeed(member, ROOT, "role", "add", "guest")
        assert statuses() == {401}
        succeed(member, ROOT, "role", "grant-permission", "guest", "read", "_etcd/v2/", "--prefix")
        assert statuses() == {200}


def test_the_metrics_port_changes_nothing():
    """It often lacks the client certificates that protect the client port."""
    url = f"http://127.0.0.1:{free_port()}"
    with Member("martlet", [f"--listen-metrics-urls={url}", "--enable-pprof"]):
        assert status(f"{url}/config/local/log", method="PUT", body=b'{"Level":"FATAL"}') == 404
        assert status(f"{url}/debug/pprof/cmdline") == 404
        with urllib.request.urlopen(f"{url}/debug/vars", timeout=60) as response:
            assert len(json.load(response)["cmdline"]) == 1
