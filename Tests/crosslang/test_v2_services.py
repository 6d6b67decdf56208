"""What of the v2 API is no key: users and roles, members, statistics. The same requests to Martlet and to etcd, and
the same answers."""

import base64
import http.client
import json
import re

import pytest

import harness
import v2_requests

JSON = {"Content-Type": "application/json"}
FLAGS = ["--bcrypt-cost=4"]


def ask(member, method, path, body=None, user=None, headers=None):
    """Status and text, without what is each server's own."""
    headers = dict(headers or {})
    if user:
        headers["Authorization"] = "Basic " + base64.b64encode(user.encode()).decode()
    if path.startswith("/keys") and body:
        headers |= v2_requests.FORM
    connection = http.client.HTTPConnection("127.0.0.1", member.port, timeout=60)
    connection.request(method, f"/v2{path}", body, headers)
    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    text = text.replace(member.endpoint, "CLIENT").replace(member.peer_url, "PEER")
    text = re.sub(r'"(\w*[iI]ndex)":\d+', r'"\1":0', re.sub(r"\b[0-9a-f]{12,16}\b", "ID", text))
    text = re.sub(r"\b\d{20}\b", "NAME", text)
    # A role that never had a permission and one that has none left are the same.
    return answer.status, answer.getheader("Content-Type"), text.replace("[]", "null")


def expect(status, member, *request):
    """Asks as `ask` does. A failure shows who answered what."""
    answer = ask(member, *request)
    assert answer[0] == status, (member.kind, request, answer)
    return answer


def change_members(member, method, path, body=None):
    """Asks as `ask` does. etcd drops a change that comes before its leader has noted that the last one is
    applied, which happens when the disk is slow, and answers with 500 once it has waited in vain."""
    request = (method, f"/members{path}", body, None, JSON)
    answer = ask(member, *request)
    if member.kind == "etcd" and answer[0] == 500:
        answer = ask(member, *request)
    return answer


@pytest.fixture
def members():
    with harness.Member("martlet", list(FLAGS)) as ours:
        theirs = v2_requests.v2_etcd()
        theirs.flags += FLAGS
        with theirs:
            # This waits for the writes of etcd's start, which its statistics count.
            v2_requests.Server(theirs)
            yield ours, theirs


def same(members, requests):
    for request in requests:
        ours, theirs = (ask(member, *request) for member in members)
        assert ours == theirs, request


def user(name, **fields):
    return ("PUT", f"/auth/users/{name}", json.dumps({"user": name, **fields}))


def role(name, **fields):
    return ("PUT", f"/auth/roles/{name}",
            json.dumps({"role": name, **{f: {"kv": kv} for f, kv in fields.items()}}))


def as_user(request, who):
    return (*request, *[None] * (3 - len(request)), who)


def test_users_and_roles(members):
    same(members, [
        ("GET", "/auth/enable"), ("PUT", "/auth/enable"), ("DELETE", "/auth/enable"),
        ("POST", "/auth/enable"), ("GET", "/auth/users"), ("GET", "/auth/roles"), ("GET", "/auth"),
        ("POST", "/auth/users"), ("PATCH", "/auth/users/u"), ("GET", "/auth/users/a/b"),
        user("u", password=""), user("u", password="p"), user("u", password="p"),
        user("u", password="q"), ("PUT", "/auth/users/u", '{"user":"x"}'),
        ("PUT", "/auth/users/u", "x"), ("GET", "/auth/users/u"), ("GET", "/auth/users/none"),
        role("r"), role("r"), role("r2", permissions={"read": ["/a/*"], "write": None}),
        ("PUT", "/auth/roles/r3", '{"role":"r3","permissions":{}}'),
        role("r", grant={"read": ["/b*", "/a"], "write": ["/a"]}), role("r", grant={"read": ["/b*"]}),
        role("r", revoke={"read": ["/b*"]}), role("r", revoke={"read": ["/b*"]}),
        role("none", revoke={"read": ["/b*"]}), role("root"), ("DELETE", "/auth/roles/root"),
        ("DELETE", "/auth/roles/none"),
        role("r", permissions={"read": ["/b"]}, grant={"read": ["/c"]}),
        ("GET", "/auth/roles/none"), ("GET", "/auth/roles/r"), ("GET", "/auth/roles"),
        user("u2", password="q", roles=["r"]), user("u2", password="q", roles=["r"]),
        user("u", grant=["r"]), user("u", grant=["r"]), user("u", revoke=["zz"]),
        user("none", revoke=["zz"]), ("GET", "/auth/users/u"), ("GET", "/auth/users"),
        user("u", revoke=["r"], roles=["r"]), ("DELETE", "/auth/users/none"),
        user("root", password="p"), ("PUT", "/auth/enable"), ("PUT", "/auth/enable"),
        ("GET", "/auth/enable"), ("GET", "/auth/users"), ("GET", "/auth/roles"),
        as_user(("GET", "/auth/roles"), "root:p"), as_user(("GET", "/auth/roles"), "root:x"),
        as_user(("GET", "/auth/roles"), "u:q"), as_user(("DELETE", "/auth/users/root"), "root:p"),
        ("GET", "/keys/a"), ("PUT", "/keys/a", "value=1"), ("PUT", "/keys/a/b", "value=1"),
        as_user(role("guest", revoke={"read": ["/*"], "write": ["/*"]}), "root:p"),
        ("GET", "/keys/a"), as_user(("GET", "/members"), "u:q"), ("DELETE", "/members/a"),
        as_user(("DELETE", "/members/a"), "root:p"),
        *(as_user(request, who) for who in ("u:q", "u:x", "u2:q", "root:p", "none:q") for request in [
            ("GET", "/keys/a"), ("GET", "/keys/b/c"), ("PUT", "/keys/a", "value=2"),
            ("GET", "/keys/a?recursive=true"), ("DELETE", "/keys/b"), ("POST", "/keys/q", "value=2")]),
        as_user(role("r", grant={"read": ["/dir/*"], "write": ["/dir/*"]}), "root:p"),
        *(as_user(request, "u:q") for request in [
            ("PUT", "/keys/dir/x/y", "value=2"), ("GET", "/keys/dir"), ("GET", "/keys/dir/"),
            ("GET", "/keys/dir/?recursive=true"), ("GET", "/keys/dir/x?recursive=true"),
            ("GET", "/keys/dir?recursive=true"), ("DELETE", "/keys/dir/x?recursive=true")]),
        as_user(("DELETE", "/auth/roles/guest"), "root:p"), ("GET", "/keys/a"),
        as_user(("DELETE", "/auth/users/u"), "root:p"), ("DELETE", "/auth/enable"),
        as_user(("DELETE", "/auth/enable"), "root:p"), ("DELETE", "/auth/users/root"),
        ("GET", "/auth/users"), ("GET", "/keys/a")])


def test_v3_users_count(members):
    """Users, roles and permissions are those of v3, and so is who may do what."""
    ours = members[0]
    for command in ["user add root:p", "user grant-role root root", "user add u:q", "role add r",
                    "user grant-role u r", "role grant-permission r readwrite _etcd/v2/app/ --prefix"]:
        harness.etcdctl(ours, *command.split())
    harness.etcdctl(ours, "auth", "enable")
    assert ask(ours, "PUT", "/keys/app/x", "value=1")[0] == 401
    assert ask(ours, "PUT", "/keys/app/x", "value=1", "u:q")[0] == 201
    assert ask(ours, "PUT", "/keys/other", "value=1", "u:q")[0] == 401
    assert json.loads(ask(ours, "GET", "/auth/roles/r", None, "root:p")[2]) == {
        "role": "r", "permissions": {"kv": {"read": ["/app/*"], "write": ["/app/*"]}}}
    # A new password counts at once.
    harness.etcdctl(ours, "--user=root:p", "user", "passwd", "u", "--interactive=false", stdin="new\n")
    assert ask(ours, "GET", "/keys/app/x", None, "u:q")[0] == 401
    assert ask(ours, "GET", "/keys/app/x", None, "u:new")[0] == 200


def test_members(members):
    same(members, [
        ("GET", "/members"), ("GET", "/members/"), ("GET", "/members/leader"), ("GET", "/members/xyz"),
        ("PATCH", "/members"), ("DELETE", "/members"), ("DELETE", "/members/xyz"),
        ("DELETE", "/members/abc"), ("PUT", "/members/abc", '{"peerURLs":["http://x:1"]}', None, JSON),
        ("POST", "/members", "x"), ("POST", "/members", "{}", None, JSON),
        ("POST", "/members", '{"peerURLs":["xx"]}', None, JSON),
        ("GET", "/machines"), ("HEAD", "/machines"), ("POST", "/machines"), ("GET", "/stats/none"),
        ("POST", "/stats/self"), ("GET", "/stats/leader"), ("GET", "/none")])
    own = [json.loads(ask(member, "GET", "/stats/self")[2]) for member in members]
    assert own[0].keys() == own[1].keys() and own[0]["leaderInfo"].keys() == own[1]["leaderInfo"].keys()
    counts = []
    for member in members:
        before = json.loads(ask(member, "GET", "/stats/store")[2])
        for request in [("PUT", "/keys/a", "value=1"), ("GET", "/keys/a"), ("GET", "/keys/b"),
                        ("PUT", "/keys/a", "value=1&prevValue=x"), ("PUT", "/keys/a", "prevExist=true"),
                        ("DELETE", "/keys/a"), ("POST", "/keys/q", "value=1")]:
            ask(member, *request)
        after = json.loads(ask(member, "GET", "/stats/store")[2])
        # etcd looks for users in the same store, and counts that.
        counts.append([(name, after[name] - before[name]) for name in after if "gets" not in name])
    assert counts[0] == counts[1]


def test_every_member_of_a_cluster():
    """Followers answer as the leader does, also about what was written elsewhere a moment ago."""
    # Else members that have just met may not be joined by more.
    flags = ["--strict-reconfig-check=false", harness.STEADY]
    with harness.Cluster("martlet", flags=flags) as cluster, \
            harness.Cluster("etcd", flags=["--enable-v2", *flags]) as right:
        for members in (cluster.members, right.members):
            for number, member in enumerate(members * 3):
                other = members[(number + 1) % 3]
                expect(201, member, "PUT", f"/keys/k{number}", "value=1")
                expect(200, other, "GET", f"/keys/k{number}?quorum=true")
                expect(200, other, "PUT", f"/keys/k{number}", "value=2&prevValue=1")
                expect(201, member, "POST", "/keys/queue", f"value={number}")
        values = [[node["value"] for node in json.loads(
            ask(members[1], "GET", "/keys/queue?sorted=true&quorum=true")[2])["node"]["nodes"]]
            for members in (cluster.members, right.members)]
        assert values[0] == values[1] == [str(number) for number in range(9)]
        answers = []
        for kind in (cluster, right):
            leader = kind.leader()
            follower = next(member for member in kind.members if member is not leader)
            followers = json.loads(urlopen(leader, "/v2/stats/leader"))["followers"]
            answers.append([
                ask(follower, "GET", "/stats/leader"), change_members(follower, "DELETE", "/abc"),
                change_members(follower, "POST", "", '{"peerURLs":["http://127.0.0.1:1"]}'),
                change_members(follower, "POST", "",
                               '{"peerURLs":["http://127.0.0.1:1","http://127.0.0.1:4"]}'),
                {name: sorted(value) for name, value in followers.popitem()[1].items()}])
            rows = json.loads(urlopen(follower, "/v2/members"))["members"]
            new = [row["id"] for row in rows if row["peerURLs"] == ["http://127.0.0.1:1"]]
            assert len(new) == 1, (kind.kind, answers[-1], rows)
            answers[-1] += [
                change_members(follower, "PUT", f"/{new[0]}", '{"peerURLs":["http://127.0.0.1:2"]}'),
                change_members(follower, "DELETE", f"/{new[0]}"),
                change_members(follower, "DELETE", f"/{new[0]}")]
        assert answers[0] == answers[1]


def urlopen(member, path) -> bytes:
    connection = http.client.HTTPConnection("127.0.0.1", member.port, timeout=60)
    connection.request("GET", path)
    return connection.getresponse().read()
