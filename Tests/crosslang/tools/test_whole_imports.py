"""An import that the server would reject writes nothing, and its dry run predicts that."""

import json

import pytest
from harness import Member
from support.unlinted import Store

pytestmark = pytest.mark.slow

USER = "--user=team:team"


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    """The user `team` may write below team/, and read everything."""
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        store = Store(member, tmp_path_factory.mktemp("imports"))
        for words in ["user add root:root", "user add team:team", "role add team", "user grant-role team team",
                      "role grant-permission team readwrite team/ --prefix", "role grant-permission team read a --from-key",
                      "limit set --prefix=team/few/ --keys=3", "limit set --prefix=team/small/ --bytes=1000",
                      "limit set --prefix=other/ --keys=1", "auth enable"]:
            store(*words.split())
        yield store


def revision(store: Store) -> int:
    return store.json("get", "any", "--user=root:root")["header"]["revision"]


@pytest.mark.parametrize("harmless", [1, 300])
@pytest.mark.parametrize(("user", "last", "reason"), [
    (USER, {"theirs": "v"}, '"theirs": etcdserver: permission denied'),
    (USER, {"Unreadable": "v"}, '"Unreadable": etcdserver: permission denied'),
    (USER, {f"team/few/{number}": "v" for number in range(4)}, 'the prefix "team/few/" allows 3 keys'),
    ("--user=root:root", {"team/small/k": "v" * 1000}, 'the prefix "team/small/" allows 1000 bytes'),
    ("--user=root:root", {"team/large": "v" * 2_000_000}, '"team/large": the request is too large'),
], ids=["write", "read", "keys", "bytes", "size"])
def test_one_rejected_key_prevents_all_writes(root, harmless, user, last, reason):
    text = json.dumps({f"team/a/{number}": "v" for number in range(harmless)} | last)
    before = revision(root)
    for flags in (["--dry-run"], []):
        done = root.run("import", user, *flags, stdin=text)
        assert done.returncode != 0 and reason in done.stderr, done
    assert revision(root) == before


def test_few_changes_in_a_large_file_take_one_revision(root):
    pairs = {f"team/b/{number:04}": "old" for number in range(1000)}
    root("import", USER, stdin=json.dumps(pairs))
    before = revision(root)
    changed = pairs | {key: "new" for key in list(pairs)[::100]}
    assert root("import", USER, stdin=json.dumps(changed)) == "created 0 and changed 10 keys; 990 were the same\n"
    assert revision(root) == before + 1


def test_an_import_that_does_not_grow_a_full_prefix_passes(root):
    for value in "12":
        root("import", USER, stdin=json.dumps({f"team/small/{number}": value * 320 for number in range(3)}))
    root("del", "--prefix", "team/small/", USER)


def test_pruning_makes_room_in_a_full_prefix(root):
    for names in ("abc", "abd"):
        root("import", USER, "--key-prefix=team/few/", "--prune", stdin=json.dumps(dict.fromkeys(names, "v")))
    assert root("ls", "team/few", USER).split() == ["team/few/a", "team/few/b", "team/few/d"]
    root("del", "--prefix", "team/few/", USER)


def test_a_check_needs_only_read_permission_and_a_denied_deletion_prevents_all(root):
    root("put", "theirs/old", "v", "--user=root:root")
    words = ["import", USER, "--key-prefix=theirs/", "--prune"]
    assert root.run(*words, "--check", stdin="new: v").returncode == 7
    root("put", "theirs/new", "v", "--user=root:root")
    assert '"theirs/old": etcdserver: permission denied' in root.refused(*words, stdin="new: v")
