"""The JSON gateway of a managed cluster: certificates as users, Martlet's own services, and the errors of invalid values."""

import base64
import json
import subprocess

import pytest
from cluster_load import eventually
from harness import ROOT
from managed import ManagedCluster
from support.credentials import add_user, issue, listed

pytestmark = pytest.mark.slow

KEY = base64.b64encode(b"load/a").decode()
PATHS = json.loads((ROOT / "proto/openapi.json").read_text())["paths"]
# The other services of Martlet's own require the root role.
FOR_USERS = {"authorities/certificate", "members/join", "members/list", "history/revision-at", "history/changes",
             "reports/cluster", "permissions/changes", "limits/list", "certificates/renew"}


class Site:
    def __init__(self, cluster, folder):
        self.cluster, self.folder = cluster, folder
        for name in ("ann", "limited"):
            add_user(cluster, name)
        self.files = {name: issue(cluster, name, folder / name) for name in ("root", "ann", "limited")}

    def post(self, user, path, body=None, *options):
        """The HTTP status and the response."""
        files = self.files[user]
        text, _, status = subprocess.check_output(
            ["curl", "-sS", "--cacert", files.authority, "--cert", files.certificate, "--key", files.key, "-w",
             "\n%{http_code}", "-d", json.dumps(body or {}), *options, self.cluster.members[0].endpoint + path],
            text=True, timeout=60).rpartition("\n")
        return int(status), json.loads(text)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    with ManagedCluster(1, flags=[f"--audit-log={folder}/audit.log", "--cors=*"]) as cluster:
        yield Site(cluster, folder)


@pytest.mark.parametrize("version", ["--http1.1", "--http2"])
def test_the_certificate_names_the_user(site, version):
    assert site.post("ann", "/v3/cluster/member/list", {}, version)[1]["members"][0]["name"] == "a"
    revision = site.post("ann", "/v3/kv/put", {"key": KEY}, version)[1]["header"]["revision"]
    _, described = site.post("ann", "/v3/martlet/history/changes", {"changes": [{"key": KEY, "revision": revision}]})
    assert base64.b64decode(described["origins"][0]["author"]) == b"ann"
    assert site.post("ann", "/v3/kv/put", {"key": "eA=="}, version)[0] == 403


@pytest.mark.parametrize("version", ["--http1.1", "--http2"])
@pytest.mark.parametrize("header", ["Origin: https://other.example", "Origin: null", "Sec-Fetch-Site: cross-site",
                                    "Authorization: expired.1", "Authorization: é"])
def test_a_page_or_a_token_does_not_get_the_user_of_the_certificate(site, version, header):
    status, error = site.post("root", "/v3/kv/put", {"key": KEY}, version, "-H", header)
    assert status in (400, 401) and error["message"] in ("etcdserver: user name is empty",
                                                         "etcdserver: invalid auth token")


def test_a_page_cannot_make_a_grpc_call(site):
    """Its content type needs a preflight, and those that need none are not gRPC."""
    files = site.files["root"]
    # No bodies: curl 7.88 fails if the reset after an early response (RFC 9113 8.1) arrives before it has sent one.
    for options in (["-XOPTIONS", "-H", "Access-Control-Request-Method: POST"],
                    ["-XPOST", "-H", "Content-Type: application/x-www-form-urlencoded"],
                    ["-XPOST", "-H", "Content-Type: text/plain"]):
        status = subprocess.check_output(
            ["curl", "-so", "/dev/null", "--http2", "--cacert", files.authority, "--cert", files.certificate, "--key",
             files.key, "-H", "Origin: https://other.example", "-w", "%{http_code}", *options,
             site.cluster.members[0].endpoint + "/etcdserverpb.Auth/UserList"], timeout=60)
        assert status == b"415", options


def test_own_services_have_the_permissions_of_grpc(site):
    own = {path.removeprefix("/v3/martlet/") for path in PATHS if path.startswith("/v3/martlet/")}
    assert FOR_USERS < own
    assert {path: site.post("ann", f"/v3/martlet/{path}")[0] for path in own - FOR_USERS} == dict.fromkeys(
        own - FOR_USERS, 403)


def test_every_own_call_has_a_path():
    calls = sum(file.read_text().count("\n  rpc ") for file in (ROOT / "proto/martlet/api").iterdir())
    assert calls == sum(path.startswith("/v3/martlet/") for path in PATHS)


def test_own_services_are_audited_and_limited(site):
    limit = {"subject": "USER", "name": base64.b64encode(b"limited").decode(), "rate": 1}
    assert site.post("root", "/v3/martlet/limits/set", {"limit": limit})[0] == 200
    eventually("a rejection", lambda: "limit exceeded" in str(site.post("limited", "/v3/martlet/members/list")))
    log = site.folder / "audit.log"
    eventually("the audit line", lambda: "SetLimit" in log.read_text())
    [line] = [line for line in map(json.loads, log.read_text().splitlines())
              if "SetLimit" in line["method"] and line["user"] == "root"]
    assert line["api"] == "json"


def test_a_credential_records_the_certificate_that_issued_it(site):
    assert site.post("root", "/v3/martlet/members/invite")[0] == 200
    [token] = listed(site.cluster, "token")
    assert token["issued_by"]["serial"] == listed(site.cluster, "certificate", "--user", "root")[-1]["serial"]


@pytest.mark.parametrize(("path", "body", "words"), [
    ("kv/put", {"key": "app/name!"}, ("field key", "expected a base64 string")),
    ("kv/range", {"limit": "ten"}, ("field limit", "expected a signed 64-bit decimal integer")),
    ("kv/range", {"serializable": "yes"}, ("field serializable", "expected true or false")),
    ("kv/range", {"sort_order": True}, ("field sortOrder", "expected one of ASCEND, DESCEND, NONE")),
    ("kv/txn", {"success": {}}, ("expected an array for field success",)),
    ("kv/txn", {"compares": [], "success": []}, ('unknown field "compares"', "compare")),
    ("kv/put", {"key": KEY, "leaseID": 1}, ('unknown field "leaseID"',)),
    ("kv/deleterange", {"key": KEY, "rangeend": KEY}, ('unknown field "rangeend"',)),
    ("lease/grant", {"ttl": 600}, ('unknown field "ttl"',)),
    ("lock/lock", {"name": KEY, "leaseID": 1}, ('unknown field "leaseID"',)),
    ("cluster/member/add", {"learner": True}, ('unknown field "learner"',)),
    ("kv/txn", {"compare": [{"key": KEY, "value": KEY}]}, ("target of a compare",)),
    ("martlet/limits/set", {"limit": 5}, ("expected an object for field limit",)),
    ("martlet/credentials/revoke", {"user": "ann", "dry-run": True}, ('unknown field "dry-run"', "dry_run")),
    ("martlet/limits/set", {"limit": {"prefix": KEY, "keys": 1}}, ('unknown field "prefix"',)),
    ("martlet/load/top", {"by": "prefix"}, ("field by", "PREFIX")),
])
def test_an_error_names_the_field_and_its_form(site, path, body, words):
    status, error = site.post("root", f"/v3/{path}", body)
    assert status == 400 and all(word in error["message"] for word in words), error
