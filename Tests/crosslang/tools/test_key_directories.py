"""Keys in git: `export` and `import` of a directory, `--prune`, `--check`, and `diff` with a file."""

import base64
import json
import os
import pathlib
import random

import pytest
from harness import Member
from seeds import make_seed
from support.git import git
from support.unlinted import Store

pytestmark = pytest.mark.slow

DRIFT = 7
SYNC = ["import", "config", "--key-prefix=shop/", "--prune"]
EXPORT = ["export", "--key-prefix=shop/", "--output=config/"]


@pytest.fixture(scope="module", params=["martlet", "etcd"])
def member(request):
    with Member(request.param) as running:
        yield running


@pytest.fixture
def store(member, tmp_path):
    store = Store(member, tmp_path)
    store("del", "", "--prefix", "--allow-empty")
    return store


def write(folder: pathlib.Path, files: dict[str, bytes]) -> None:
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)


def files(folder: pathlib.Path) -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def put(store: Store, pairs: dict[bytes, bytes]) -> None:
    items = [{"key_base64": base64.b64encode(key).decode(), "value_base64": base64.b64encode(value).decode()} for key, value in pairs.items()]
    store("import", stdin=json.dumps(items))


def stored(store: Store) -> dict[bytes, bytes]:
    pairs = store.json("get", "", "--prefix").get("kvs", [])
    return {base64.b64decode(pair["key"]): base64.b64decode(pair.get("value", "")) for pair in pairs}


def test_a_checkout_as_people_leave_it(store):
    config = store.folder / "config"
    write(config, {
        "port": b"8080\n", "windows": b"\xef\xbb\xbfyes\r\n", "powershell": "grün\r\n".encode("utf-16"), "bare": b"x", "empty": b"",
        "db/app.yaml": b"a: 1\r\nb: 2\r\n", "logo": b"\x89PNG\r\n\x00\n", "100%.txt": b"full\n", "latin-\udce9": b"1\n",
        ".gitignore": b"", "db/.app.yaml.swp": b"", "port~": b"", "#port#": b"", "port.orig": b"", "Thumbs.db": b""})
    (config / ".#port").symlink_to("user@host.1")
    git(config, "init", "-q")
    done = store.run(*SYNC)
    assert done.stdout == "created 9, changed 0 and deleted 0 keys; 0 were the same\n"
    assert done.stderr == 'Warning: ignoring the hidden or backup file "config/#port#" and 5 more\n'
    assert stored(store) == {
        b"shop/port": b"8080", b"shop/windows": b"yes", b"shop/powershell": "grün".encode(), b"shop/bare": b"x", b"shop/empty": b"",
        b"shop/db/app.yaml": b"a: 1\nb: 2\n", b"shop/logo": b"\x89PNG\r\n\x00\n", b"shop/100%.txt": b"full", b"shop/latin-\xe9": b"1"}
    before = files(config)
    store(*EXPORT)
    assert files(config) == {name.replace("\udce9", "%E9"): content for name, content in before.items()}


@pytest.mark.seeded
def test_any_keys_survive_a_commit_and_a_clone(store):
    chance = random.Random(make_seed(3))
    parts = [b"", b".", b"..", b".git", b"a", b"A", b"a~", b"%41", b"%", b"%empty", b"a%raw", b"a%value", b"\xff", b"\0", "ü".encode(), b"x.bak"]
    pieces = [b"", b"x", b"\n", b"\r\n", b"\r", b"\xef\xbb\xbf", b"\xff\xfe", b"\0", b" "]
    work = store.folder / "outer" / "work"
    for _ in range(2):
        pairs = {b"/".join(chance.choices(parts, k=chance.randint(1, 3))) or b"a": b"".join(chance.choices(pieces, k=3)) for _ in range(150)}
        store("del", "", "--prefix", "--allow-empty")
        put(store, pairs)
        store("export", f"--output={work}/", "--prune")
        assert len(files(store.folder)) == len(files(work)) == len(pairs)
        assert store("import", str(work), "--check") == f"would create 0 and change 0 keys; {len(pairs)} are the same\n"
    git(work, "init", "-q")
    git(work, "add", "-A")
    git(work, "commit", "-qm", "Keys")
    store("export", f"--output={work}")
    assert git(work, "status", "--porcelain") == ""
    git(store.folder, "clone", "-q", str(work), "clone")
    store("del", "", "--prefix", "--allow-empty")
    store("import", "clone")
    assert stored(store) == pairs


def test_pruning_and_the_check_for_drift(store):
    write(store.folder / "config", {"same": b"1\n", "changed": b"new\n", "new": b"3\n"})
    store.put(**{"shop/same": "1", "shop/changed": "old", "shop/gone": "4", "shop2/other": "5"})
    store("put", "shop/session", "6", "--ttl=1000")
    before = store.revision()
    plan = ("- shop/changed = old\n+ shop/changed = new\n+ shop/new = 3\n- shop/gone = 4\n"
            "would create 1, change 1 and delete 1 keys; 1 are the same, and 1 with a lease are kept\n")
    assert store(*SYNC, "--dry-run") == plan
    done = store.run(*SYNC, "--check")
    assert (done.returncode, done.stdout, done.stderr) == (DRIFT, plan, "")
    assert json.loads(store.run(*SYNC, "--check", "-w=json").stdout)[-1] == {"key": "shop/gone", "old": "4"}
    store(*SYNC)
    assert store.all() == {"shop/same": "1", "shop/changed": "new", "shop/new": "3", "shop/session": "6", "shop2/other": "5"}
    store(*SYNC, "--check")
    store(*SYNC)
    assert store.revision() == before + 1
    store("put", "shop/surplus", "7")
    assert [store.run(*words, "--check").returncode for words in (SYNC, SYNC[:-1])] == [DRIFT, 0]


def test_pruning_many_keys_with_an_exported_file(store):
    store.put(**{"shop/kept": "1"})
    store("export", "shop/", "--output=shop.yaml")
    store("import", stdin=json.dumps({f"shop/{number}": "v" for number in range(300)}))
    assert store("import", "shop.yaml", "--prefix=shop/", "--prune") == "created 0, changed 0 and deleted 300 keys; 1 were the same\n"
    assert store.all() == {"shop/kept": "1"}


@pytest.mark.parametrize(("content", "words", "reason"), [
    ({".gitkeep": b""}, SYNC, "has no keys"),
    ({"e.json": b"[]"}, ["import", "config/e.json", "--prefix=shop/", "--prune"], "has no keys"),
    ({"a": b"1"}, ["import", "config", "--prune"], "needs a --prefix"),
    ({"a": b"1"}, ["import", "config", "--prune", "--key-prefix=shop"], "ends with a separator"),
    ({"a": b"1"}, ["import", "config", "--prune", "--prefix=shop/"], "use --key-prefix"),
    ({"shop/a": b"1"}, SYNC, "use --prefix instead"),
    ({"a": b"1", "port": b"8080 \r\n"}, SYNC, '"config/port" ends with blanks'),
    ({"a": b"1", "%61": b"2"}, SYNC, 'duplicate key "shop/a"'),
    ({"a": b"1", ".martletctl-unfinished": b""}, SYNC, "has not finished"),
    ({"cut": b'{"kvs":[{"key":"c2hvcC9h","value":"MQ=="}],"more":true}'}, ["import", "config/cut", "--prefix=shop/", "--prune"], "without --limit"),
], ids=range(10))
def test_a_doubtful_source_deletes_nothing(store, content, words, reason):
    store.put(**{"shop/precious": "1"})
    write(store.folder / "config", content)
    assert reason in store.refused(*words)
    assert store.all() == {"shop/precious": "1"}


@pytest.mark.parametrize(("name", "renamed"), [(".env", "%2Eenv"), ("db/old.bak", "old%2Ebak"), (".conf/a", "%2Econf")])
def test_a_key_is_not_pruned_because_its_file_is_ignored(store, name, renamed):
    write(store.folder / "config", {"a": b"1", name: b"secret"})
    store.put(**{"shop/surplus": "1"})
    store(*SYNC)
    store.put(**{f"shop/{name}": "secret"})
    for flags in ([], ["--dry-run"]):
        assert f'change that name to "{renamed}"' in store.refused(*SYNC, *flags)
    assert store.all() == {"shop/a": "1", f"shop/{name}": "secret"}


@pytest.mark.parametrize(("link", "target"), [("db", "../outside"), ("db/port", "../../outside/port"), ("db/port", "missing")])
def test_links_are_never_followed(store, link, target):
    write(store.folder, {"outside/port": b"secret", "config/a": b"1"})
    path = store.folder / "config" / link
    path.parent.mkdir(exist_ok=True)
    path.symlink_to(target)
    store.put(**{"shop/db/port": "5432"})
    for words in (SYNC, [*EXPORT, "--prune"], ["diff", "shop/", "config", "--key-prefix=shop/"]):
        assert f'"config/{link}" is a symbolic link' in store.refused(*words)
    assert store.all() == {"shop/db/port": "5432"} and files(store.folder / "outside") == {"port": b"secret"}


def test_other_files_that_lead_elsewhere(store):
    write(store.folder, {"outside": b"secret", "real/a": b"1"})
    (store.folder / "config").symlink_to("real")
    os.link(store.folder / "outside", store.folder / "real/hard")
    (store.folder / "real/.martletctl-part").symlink_to("../outside")
    store.put(**{"shop/a": "1", "shop/hard": "new", "shop/../outside": "new"})
    store(*EXPORT)
    assert files(store.folder) == {"outside": b"secret", "real/a": b"1", "real/hard": b"new\n", "real/%2E%2E/outside": b"new\n"}
    os.mkfifo(store.folder / "real/pipe")
    assert "is not a regular file" in store.refused(*SYNC)


def test_a_second_export(store):
    config = store.folder / "config"
    store.put(**{"shop/a": "1", "shop/b/c": "2", "shop/run.sh": "old"})
    store("put", "shop/session", "x", "--ttl=1000")
    assert "1 keys are omitted because they have a lease" in store.run(*EXPORT).stderr
    assert (config / "a").stat().st_mode & 0o777 == 0o600
    (config / "run.sh").chmod(0o755)
    store("del", "shop/b/c")
    store.put(**{"shop/a/x": "3", "shop/b": "4", "shop/run.sh": "new"})
    before = files(config)
    assert '"config/b/c"; add --prune' in store.refused(*EXPORT)
    assert "check the prefix" in store.refused("export", "--key-prefix=shpo/", "--output=config", "--prune")
    store("put", "shop/" + "n" * 300, "v")
    assert "too long" in store.refused(*EXPORT, "--prune")
    assert files(config) == before
    store("del", "shop/n", "--prefix")
    assert store(*EXPORT, "--prune") == "exported 4 keys to config/, and removed 1 files\n"
    assert files(config) == {"a%value": b"1\n", "a/x": b"3\n", "b": b"4\n", "run.sh": b"new\n"}
    assert (config / "run.sh").stat().st_mode & 0o777 == 0o755


def test_several_prefixes_share_a_directory(store):
    store.put(**{"/app/a": "1", "shop/b": "2"})
    for prefix in ("/app/", "shop/"):
        store("export", prefix, "--output=all", "--format=directory", "--prune")
    assert files(store.folder / "all") == {"%empty/app/a": b"1\n", "shop/b": b"2\n"}


def test_diff_with_a_file_or_a_directory(store):
    store.put(**{"shop/a": "1", "shop/b": "2", "other": "x"})
    revision = store.revision()
    store("export", "--output=all.yaml")
    store(*EXPORT)
    store("del", "shop/a")
    store.put(**{"shop/b": "3", "shop/c": "4", "other": "y"})
    changes = "+ shop/a = 1\n- shop/b = 3\n+ shop/b = 2\n- shop/c = 4\n"
    assert store("diff", "shop/", "all.yaml") == store("diff", "shop/", "config", "--key-prefix=shop/") == changes
    assert store("diff", "shop/", "-", stdin=(store.folder / "all.yaml").read_text()) == changes
    assert store("diff", "shop/", "all.yaml", f"--rev={revision}") == ""
    store("put", "shop/session", "x", "--ttl=1000")
    assert store("diff", "shop/", "config", "--key-prefix=shop/") == changes
    store("del", "shop/session")
    assert "add --key-prefix" in store.refused("diff", "shop/", "config")
    assert "neither a file nor a prefix" in store.refused("diff", "shop/", "al.yaml")
    store.put(**{"config/b": "3"})
    assert '"./config/" for the path' in store.refused("diff", "shop/", "config/")
    assert store("diff", "shop/", "config/", "--to-rev=0") == "- shop/c = 4\n"


@pytest.mark.parametrize(("name", "text"), [("-", "{title: shop}"), ("-", "[{key: title, value: shop}]"), ("a.yaml", '{"title": shop}')])
def test_yaml_in_brackets(store, name, text):
    (store.folder / name).write_text(text)
    store("import", name, stdin=text)
    assert store.all() == {"title": "shop"}


@pytest.mark.parametrize("text", ['{"a": 1, "b": two}', "{“a”: 1}", '{ // note\n"a": 1}'])
def test_broken_json_is_not_read_as_yaml(store, text):
    assert "invalid JSON" in store.refused("import", stdin=text)


@pytest.mark.parametrize(("text", "cause"), [("```yaml\na: 1\n```\n", "Markdown"), ("- key:\u00a0a\n  value: b\n", "U+00A0"),
                                             ('// note\n[{"key": "a", "value": "b"}]\n', "remove the comment")], ids=range(3))
def test_the_marks_of_copying_are_named(store, text, cause):
    refusal = store.refused("import", stdin=text)
    assert "line 1: " in refusal and cause in refusal
