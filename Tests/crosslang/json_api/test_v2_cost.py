"""A small request of the v2 API cannot make a member do much work, or hold much memory."""

import concurrent.futures
import http.client
import json

import pytest
from harness import Member
from support.v2 import ask, extend_lease, wait_until_expired, write

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def member():
    with Member("martlet") as running:
        yield running


def peak_bytes(member) -> int:
    return member._status_bytes("VmHWM")


def ask_auth(member, method, path, body=None):
    connection = http.client.HTTPConnection("127.0.0.1", member.port, timeout=120)
    connection.request(method, f"/v2/auth/{path}", body and json.dumps(body))
    response = connection.getresponse()
    return response.status, json.load(response)


def test_a_path_whose_directories_would_be_huge_is_refused(member):
    name = "/" + "n" * 100
    index = write(member, "/before", value="1")["modifiedIndex"]
    before = peak_bytes(member)
    methods = ["PUT", "POST", "GET", "DELETE"] * 4
    with concurrent.futures.ThreadPoolExecutor(len(methods)) as pool:
        responses = list(pool.map(lambda method: ask(member, method, name * 1022), methods))
    for method, (status, error, _) in zip(methods, responses, strict=True):
        if method in ("PUT", "POST"):
            assert (status, error["errorCode"]) == (400, 209)
        else:
            assert (status, error["cause"]) == (404, name)
    assert ask(member, "GET", "/")[2] == index
    assert peak_bytes(member) - before < 48 << 20


@pytest.mark.parametrize(("name", "depth"), [("/d", 200), ("/" + "d" * 3000, 20)], ids=["deep", "long"])
def test_the_first_missing_directory_is_found_at_every_level(member, name, depth):
    write(member, name * depth + "/file", value="1")
    for level in range(depth + 1):
        error = ask(member, "GET", name * level + "/missing" + name * (depth - level) + "/x")[1]
        assert (error["errorCode"], error["cause"]) == (100, name * level + "/missing")
    for level in (1, depth // 2, depth):
        write(member, name * level + "/file", value="1")
        error = ask(member, "PUT", name * level + "/file" + name * depth, value="1")[1]
        assert (error["errorCode"], error["cause"]) == (104, name * level + "/file")


def test_a_stored_path_beyond_the_limit_stays_usable(member):
    name = "/" + "s" * 1000
    path = name * 120 + "/file"
    assert ask(member, "PUT", path, value="1")[0] == 400
    write(member, name * 85, dir="true")
    created = write(member, path, value="1")["modifiedIndex"]
    assert write(member, path, value="2", prevValue="1")["value"] == "2"
    assert ask(member, "GET", name * 120)[1]["node"]["nodes"][0]["value"] == "2"
    event = ask(member, "GET", name, wait="true", recursive="true", waitIndex=created)[1]
    assert (event["action"], event["node"]["key"]) == ("set", path)
    watcher = http.client.HTTPConnection("127.0.0.1", member.port, timeout=120)
    watcher.request("GET", f"/v2/keys{path}?wait=true")
    waiting = watcher.getresponse()
    assert ask(member, "DELETE", name, recursive="true")[0] == 200
    event = json.load(waiting)
    assert (event["action"], event["node"]["key"]) == ("delete", name)
    assert ask(member, "GET", path)[1]["cause"] == name


def test_changes_that_would_repeat_a_long_name_are_refused(member):
    name = "r" * 50_000
    patterns = [f"/{number}" for number in range(100)]
    role = {"role": name, "permissions": {"kv": {"read": patterns}}}
    assert ask_auth(member, "PUT", f"roles/{name}", role)[0] == 400
    assert ask_auth(member, "GET", f"roles/{name}")[0] == 404
    user = {"user": name, "password": "secret", "roles": ["root"] * 100}
    assert ask_auth(member, "PUT", f"users/{name}", user)[0] == 400
    assert ask_auth(member, "GET", f"users/{name}")[0] == 404


def test_a_long_list_of_users_comes_in_pieces():
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        assert ask_auth(member, "GET", "users") == (200, {"users": None})
        patterns = [f"/{number:03}/{'p' * 500}" for number in range(100)]
        role = {"role": "wide", "permissions": {"kv": {"read": patterns, "write": None}}}
        assert ask_auth(member, "PUT", "roles/wide", role) == (201, role)
        for name in "abcde":
            user = {"user": name, "password": "secret", "roles": ["wide"]}
            assert ask_auth(member, "PUT", f"users/{name}", user)[0] == 200
        assert ask_auth(member, "GET", "users") == (200, {"users": [{"user": name, "roles": [role]} for name in "abcde"]})


@pytest.mark.exhaustive
def test_a_new_leader_reads_expiration_times_in_pieces():
    with Member("martlet") as member:
        for number in range(130):
            write(member, f"/large/{number}", value="v" * 1_000_000)
        node = write(member, "/z/last", value="1", ttl=8)
        renew = extend_lease(member, "_etcd/v2/z//last")
        member.stop()
        member.start()
        wait_until_expired(member, node, renew)
        assert peak_bytes(member) < 256 << 20
