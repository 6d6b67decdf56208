"""Only the password that somebody has chosen logs in, and a token ends with its user."""

import base64
import json
import subprocess
import urllib.error
import urllib.request

import pytest
from harness import START_SECONDS, Member
from member_tools import martletctl, tool
from support.releases import run_release

ROOT = "--user=root:pw"
LONGEST = "é" * 36


def send(member: Member, path: str, body: dict | None = None, authorization: str = "",
         method: str | None = None) -> tuple[int, str]:
    message = urllib.request.Request(
        f"http://{member.endpoint}{path}", None if body is None else json.dumps(body).encode(),
        {"Authorization": authorization} if authorization else {}, method=method)
    try:
        with urllib.request.urlopen(message, timeout=60) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def basic(login: str) -> str:
    return "Basic " + base64.b64encode(login.encode()).decode()


def log_in(member: Member, name: str, password: str) -> str | None:
    return json.loads(send(member, "/v3/auth/authenticate", {"name": name, "password": password})[1]).get("token")


def add_administrator(member: Member, login: str) -> None:
    martletctl(member, ROOT, "user", "add", login)
    martletctl(member, ROOT, "user", "grant-role", login.split(":")[0], "root")


def protect(member: Member) -> Member:
    for command in ("user add root:pw", "user grant-role root root", "auth enable"):
        martletctl(member, *command.split())
    return member


@pytest.fixture(scope="module")
def server():
    with Member("martlet", ["--bcrypt-cost=4", "--enable-v2"]) as member:
        yield protect(member)


def test_an_empty_password_never_logs_in(server):
    add_administrator(server, "admin:")
    assert log_in(server, "admin", "") is None
    assert "authentication failed" in martletctl(server, "--user=admin:", "get", "key", check=False).stderr
    assert send(server, "/v2/auth/users", authorization=basic("admin:"))[0] == 401
    change = {"name": "admin", "password": "chosen"}
    assert send(server, "/v3/auth/user/changepw", change, log_in(server, "root", "pw"))[0] == 200
    assert log_in(server, "admin", "chosen")


def test_a_long_password_cannot_be_set(server):
    add_administrator(server, f"longest:{LONGEST}")
    long, token = LONGEST + "x", log_in(server, "root", "pw")
    refusals = [
        martletctl(server, ROOT, "user", "add", f"long:{long}", check=False).stderr,
        send(server, "/v3/auth/user/changepw", {"name": "longest", "password": long}, token)[1],
        *(send(server, f"/v2/auth/users/{name}", {"user": name, "password": long}, basic("root:pw"), "PUT")[1]
          for name in ("long", "longest"))]
    assert all("longer than 72 bytes" in text for text in refusals), refusals
    assert log_in(server, "longest", LONGEST) and not log_in(server, "long", long)


@pytest.mark.parametrize("command", ["add piped", "passwd root"])
def test_white_space_around_a_piped_password(server, command):
    done = subprocess.run(
        [tool("martletctl"), f"--endpoints={server.endpoint}", ROOT, "user", *command.split(), "--interactive=false"],
        input="pw \r\n", capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode != 0 and "white space" in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["simple", "jwt,sign-method=HS256,priv-key={key}"])
def test_a_new_user_does_not_inherit_tokens(tmp_path, kind):
    (tmp_path / "key").write_text("k" * 32)
    with Member("martlet", ["--bcrypt-cost=4", f"--auth-token={kind.format(key=tmp_path / 'key')}"]) as member:
        add_administrator(protect(member), "carol:pw")
        token = log_in(member, "carol", "pw")
        calls = {"kv/range": {"key": "YQ=="}, "kv/put": {"key": "YQ=="}, "lease/grant": {"TTL": 60},
                 "auth/user/list": {}, "cluster/member/list": {}}
        assert {send(member, f"/v3/{path}", body, token)[0] for path, body in calls.items()} == {200}
        martletctl(member, ROOT, "user", "delete", "carol")
        add_administrator(member, "carol:pw")
        assert {send(member, f"/v3/{path}", body, token)[0] for path, body in calls.items()} <= {400, 401}


def with_password_file(member: Member, file) -> list[str]:
    return ["env", f"ETCD_ROOT_PASSWORD_FILE={file}", *member.command()]


@pytest.mark.slow
@pytest.mark.parametrize("content, cause", [
    ("swordfish  ", "ends with white space"), ("swordfish\n  \n", "ends with white space"),
    ("swordfish\t\r\n", "ends with white space"), ("\nswordfish\n", "begins with white space"),
    ("swordfish\n# of root\n", "has several lines")])
def test_white_space_around_the_root_password(tmp_path, request, content, cause):
    (tmp_path / "password").write_text(content)
    member = Member("martlet")
    request.addfinalizer(member.close)
    done = subprocess.run(with_password_file(member, tmp_path / "password"), capture_output=True, text=True,
                          timeout=START_SECONDS, check=False)
    assert done.returncode == 1 and cause in done.stderr and "swordfish" not in done.stderr


@pytest.mark.release
def test_a_root_password_with_white_space_outlasts_the_upgrade(tmp_path, request):
    (tmp_path / "password").write_text("sword fish \n")
    member = run_release(Member("martlet", ["--bcrypt-cost=4"]))
    request.addfinalizer(member.close)
    released = with_password_file(member, tmp_path / "password")
    del member.command
    for command in (released, with_password_file(member, tmp_path / "password")):
        member.command = command.copy
        assert log_in(member.start(), "root", "sword fish ")
        member.stop()
    assert "ends with white space" in member.whole_log()
