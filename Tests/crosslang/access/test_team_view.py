"""The tools and the console's calls show a user the keys that it may read, as if there were no others."""

import json
import random
import urllib.request

import pytest
from cluster_load import eventually
from console import Console, base64_of
from harness import Member
from support.ctl import ctl
from support.unlinted import Store

pytestmark = pytest.mark.slow

ROOT, TEAM = "--user=root:root", "--user=team:team"
REMARK = "(keys that team may not read are omitted)\n"
GRANTS = {
    "one": ["readwrite teams/shop/ --prefix", "read common/motd", "read m/3 m/6", "write secret/ --prefix"],
    "two": ["read teams/shop/a --prefix", "read m/5 m/7", "readwrite teams/empty/ --prefix", "read z --from-key"],
}


def is_readable(key: str) -> bool:
    return key.startswith("teams/shop/") or key == "common/motd" or "m/3" <= key < "m/7" or key >= "z"


@pytest.fixture(scope="module")
def keys() -> dict[str, str]:
    """So many that the first page ends inside a permitted range."""
    chance = random.Random(5)
    names = ["common/motd", "common/motd2", "secret/a", "teams/bank/a", "teams/shop/a", "teams/shop/b/c", "teams/shop2", "z", "zz/y"]
    names += [f"m/{chance.randrange(10)}/{number}" for number in range(1500)]
    return dict.fromkeys(sorted(names), "needle")


@pytest.fixture(scope="module", params=["martlet", "etcd"])
def store(request, keys, tmp_path_factory):
    with Member(request.param, ["--bcrypt-cost=4"]) as member:
        store = Store(member, tmp_path_factory.mktemp("view"))
        store("import", stdin=json.dumps(keys))
        for words in ["user add root:root", "user add team:team", "user add nobody:nobody"]:
            store(*words.split())
        for role, grants in GRANTS.items():
            store("role", "add", role)
            store("user", "grant-role", "team", role)
            for grant in grants:
                store("role", "grant-permission", role, *grant.split())
        store("auth", "enable")
        yield store


def test_listing(store):
    done = store.run("ls", TEAM)
    assert (done.stdout.split(), done.stderr) == (["common/", "m/", "teams/", "z", "zz/"], REMARK)
    assert store("ls", "m", TEAM).split() == ["m/3/", "m/4/", "m/5/", "m/6/"]
    assert store("ls", "common/motd", TEAM) == "common/motd\n"
    for name, names in [("teams/shop", "teams/shop/a\nteams/shop/b/\n"), ("teams/empty", "")]:
        done = store.run("ls", name, TEAM)
        assert (done.returncode, done.stdout, done.stderr) == (0, names, "")
    assert store("get", "--tree", "teams/", "--keys-only", TEAM) == "teams/\n└── shop/\n    ├── a\n    └── b/\n        └── c\n"


def test_search_and_usage_cover_exactly_the_readable_keys(store, keys):
    readable = [key for key in keys if is_readable(key)]
    assert [found["key"] for found in store.json("search", "needle", TEAM)] == readable
    total = store.json("usage", TEAM)["total"]
    assert (total["keys"], total["bytes"]) == (len(readable), sum(len(key) + 6 for key in readable))
    done = store.run("usage", ROOT, "-w=json")
    assert json.loads(done.stdout)["total"]["keys"] == len(keys) and done.stderr == ""


def test_history_merges_the_readable_ranges_by_revision(store):
    before = store.json("get", "any", ROOT)["header"]["revision"]
    written = ["zz/y", "secret/a", "common/motd", "teams/shop/a", "teams/bank/a", "z", "common/motd"]
    for key in written:
        store("put", key, "needlE", ROOT)
    try:
        changes = store.json("history", "--prefix", "", f"--rev={before + 1}", TEAM)
        assert [change["key"] for change in changes] == [key for key in written if is_readable(key)]
        assert [change["key"] for change in store.json("diff", "", f"--rev={before}", TEAM)] == ["common/motd", "teams/shop/a", "z", "zz/y"]
    finally:
        store("import", ROOT, stdin=json.dumps(dict.fromkeys(written, "needle")))


@pytest.mark.parametrize("words", ["export", "export teams/ -o out/", "ls secret", "search needle teams/bank/", "diff teams/ m/3"])
def test_copies_and_foreign_prefixes_stay_denied(store, words):
    refusal = store.refused(*words.split(), TEAM)
    assert "permission denied" in refusal and "team can read" in refusal
    assert not (store.folder / "out").exists()


def test_a_user_without_permissions_is_told_so(store):
    assert "nobody can read nothing" in store.refused("ls", "--user=nobody:nobody")


def test_the_calls_of_the_console(store, keys):
    with Console(f"--endpoints={store.member.endpoint}", "--command-timeout=60s", TEAM).let_in() as console:
        assert console.call("rights") == (200, {"isRoot": False})
        level = console.call("level", prefix="")[1]
        assert level["isPartial"] and level["count"] == sum(map(is_readable, keys))
        found = console.call("search", prefix="", text=base64_of("/a"), searchesKeys=True, searchesValues=False, isExact=True)[1]
        assert found["isDone"] and found["read"] == level["count"]


def test_completion(store):
    def candidates() -> list[str]:
        return ctl("__completeNoDesc", "get", TEAM, f"--endpoints={store.member.endpoint}", "teams/").stdout.split()

    # Completion gives up after a second.
    eventually("the readable directory", lambda: candidates() == ["teams/shop/", ":4"])


def test_a_token_names_its_user(tmp_path):
    (tmp_path / "key").write_text("k" * 32)
    with Member("martlet", ["--bcrypt-cost=4", f"--auth-token=jwt,priv-key={tmp_path}/key,sign-method=HS256"]) as member:
        store = Store(member, tmp_path)
        for words in ["put mine/a 1", "put theirs/a 2", "user add root:root", "user add team:team", "role add team",
                      "role grant-permission team read mine/ --prefix", "user grant-role team team", "auth enable"]:
            store(*words.split())
        with urllib.request.urlopen(f"http://{member.endpoint}/v3/auth/authenticate", b'{"name":"team","password":"team"}') as response:
            assert store("ls", f"--auth-jwt-token={json.load(response)['token']}") == "mine/\n"
