"""What martletctl has beyond etcdctl for keys, at Martlet and at etcd: each command as people use it, and what they are
told when something is in the way."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import re
import signal
import subprocess

import pytest
from harness import Member, paused
from terminals import catches_interrupts
from test_martletctl import SECONDS_MAX, martletctl_binary
from test_martletctl_extras import wait_until

SERVERS = [("martlet", "3.5"), ("etcd", "3.4"), ("etcd", "3.5")]


class Store:
    """martletctl at one server, with files of its own."""

    def __init__(self, member: Member, folder: pathlib.Path):
        self.member, self.folder = member, folder

    def run(self, *words: str, stdin: str | bytes = "", **variables: str) -> subprocess.CompletedProcess:
        environment = {k: v for k, v in os.environ.items()
                       if not k.startswith("ETCD") and k not in ("VISUAL", "EDITOR")}
        done = subprocess.run(
            [martletctl_binary(), f"--endpoints={self.member.endpoint}", "--dial-timeout=30s",
             "--command-timeout=30s", *words], cwd=self.folder,
            input=stdin.encode() if isinstance(stdin, str) else stdin, capture_output=True,
            env={**environment, "TMPDIR": str(self.folder), **variables}, timeout=SECONDS_MAX)
        done.stdout, done.stderr = (text.decode(errors="surrogateescape")
                                    for text in (done.stdout, done.stderr))
        return done

    def __call__(self, *words: str, stdin: str | bytes = "", **variables: str) -> str:
        done = self.run(*words, stdin=stdin, **variables)
        assert done.returncode == 0, done
        return done.stdout

    def json(self, *words: str):
        return json.loads(self(*words, "-w", "json"))

    def refused(self, *words: str, **options) -> str:
        done = self.run(*words, **options)
        assert done.returncode != 0, done
        return done.stderr

    def put(self, **pairs: str) -> None:
        for key, value in pairs.items():
            self("put", "--", key, value)

    def all(self, prefix: str = "") -> dict[str, str]:
        answer = self.json("get", prefix, "--prefix", "--text")
        return {pair["key"]: pair.get("value", "") for pair in answer.get("kvs", [])}

    def revision(self) -> int:
        return self.json("get", "none")["header"]["revision"]


@pytest.fixture(scope="module", params=SERVERS, ids=lambda server: " ".join(server))
def member(request):
    kind, release = request.param
    with Member(kind, ["--bcrypt-cost=4"], release=release) as running:
        yield running


@pytest.fixture
def store(member, tmp_path):
    store = Store(member, tmp_path)
    store("del", "", "--prefix", "--allow-empty")
    return store


def test_the_version() -> None:
    done = subprocess.run([martletctl_binary(), "--version"], capture_output=True, text=True, check=True)
    other = subprocess.run([martletctl_binary(), "version"], capture_output=True, text=True, check=True)
    assert done.stdout == other.stdout and done.stdout.startswith("etcdctl version: 3.")


def test_keys_that_expire(store) -> None:
    assert store("put", "a", "1", "--ttl=100") == "OK\n"
    store("put", "b", "2", "--ttl", "1h30m")
    store("put", "c", "3")
    key, value, left = store("get", "a", "--ttl").splitlines()
    assert (key, value) == ("a", "1") and left.startswith("expires in ") and left.endswith(" s")
    assert 50 < int(left.split()[2]) <= 100
    assert store("get", "c", "--ttl") == "c\n3\ndoes not expire\n"
    pairs = store.json("get", "", "--prefix", "--ttl", "--text")["kvs"]
    assert [pair["key"] for pair in pairs] == ["a", "b", "c"]
    assert 5000 < pairs[1]["ttl"] <= 5400 and "ttl" not in pairs[2]
    assert '"TTL" : 0\n' in store("get", "c", "--ttl", "-w", "fields")
    for bad in ("0", "-5", "soon", ""):
        assert "bad TTL" in store.refused("put", "a", "1", f"--ttl={bad}")
    assert "cannot be used with `--lease`" in store.refused("put", "a", "1", "--ttl=5", "--lease=1")
    leases = store("lease", "list")
    assert "key not found" in store.refused("put", "none", "--ignore-value", "--ttl=5")
    assert store("lease", "list") == leases, "the lease of a put that was refused is left over"
    assert "--ttl is not supported in a transaction" in store.refused("txn", stdin="\nput a 1 --ttl=5\n\n\n")


def test_json_with_text(store) -> None:
    store("put", "ü <&>", 'say "hi"\n')
    store("put", "b\udcff", "\udcfe")
    raw = store("get", "", "--prefix", "-w", "json", "--text")
    assert '"key":"ü <&>"' in raw
    first, second = json.loads(raw)["kvs"]
    assert (second["key"], second["value"]) == ("ü <&>", 'say "hi"\n')
    assert (first["key_base64"], first["value_base64"]) == ("Yv8=", "/g==") and "key" not in first
    deleted = json.loads(store("del", "ü <&>", "--prev-kv", "-w", "json", "--text"))
    assert deleted["prev_kvs"][0]["value"] == 'say "hi"\n'
    # Without the flag, JSON is etcdctl's.
    assert store.json("get", "b", "--prefix")["kvs"][0]["key"] == "Yv8="


def test_trees(store) -> None:
    store("put", "shop/opens", "9\n10")
    store("put", "shop/fruit/a\tb", "1")
    store("put", "shop/fruit/", "all")
    store("put", "top", "2")
    everything = ('shop/\n├── fruit/ = all\n│   └── "a\\tb" = 1\n└── opens = "9\\n10"\ntop = 2\n')
    assert store("get", "--tree") == everything == store("get", "", "--prefix", "--tree")
    assert store("get", "shop/f", "--tree", "--keys-only") == 'shop/\n└── fruit/\n    └── "a\\tb"\n'
    assert store("get", "--tree", "--order=DESCEND", "--keys-only").startswith("top\nshop/\n├── opens\n")


def test_one_level(store) -> None:
    store.put(**{"shop/fruit/apples": "1", "shop/fruit/pears": "2", "shop/opens": "3", "shop": "4",
                 "line\nbreak": "5", "/slash": "6"})
    assert store("ls") == '/\n"line\\nbreak"\nshop\nshop/\n'
    assert store("ls", "shop") == store("ls", "shop/") == "shop/fruit/\nshop/opens\n"
    assert store("ls", "shop/opens") == "shop/opens\n"
    assert store("ls", "nothing") == ""
    assert store.json("ls", "shop") == [{"name": "shop/fruit/", "directory": True},
                                        {"name": "shop/opens", "directory": False}]
    assert store.json("ls", "nothing") == []


def test_history(store) -> None:
    for value in ("one", "two\nlines"):
        store("put", "k", value)
    store("del", "k")
    store("put", "k", "three")
    first = store.revision() - 3
    assert store("history", "k").splitlines() == [
        f"{first} PUT one", f'{first + 1} PUT "two\\nlines"', f"{first + 2} DELETE",
        f"{first + 3} PUT three"]
    assert store("history", "k", "--limit=2").splitlines() == [f"{first + 2} DELETE",
                                                               f"{first + 3} PUT three"]
    changes = store.json("history", "k")
    assert [change["type"] for change in changes] == ["PUT", "PUT", "DELETE", "PUT"]
    assert changes[1]["value"] == "two\nlines" and changes[1]["version"] == 2
    store("del", "k")
    store("put", "other", "x")
    assert store("history", "k").splitlines()[-1] == f"{first + 4} DELETE"
    assert store("history", "other").endswith(" PUT x\n")
    store("compaction", str(first + 1))
    done = store.run("history", "k")
    assert done.stdout.splitlines()[0] == f'{first + 1} PUT "two\\nlines"'
    assert done.stderr == f"(the history before revision {first + 1} has been compacted)\n"
    assert len(done.stdout.splitlines()) == 4


def editor(folder: pathlib.Path, script: str) -> dict[str, str]:
    """An editor that runs a script with the file as its argument."""
    path = folder / "editor"
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)
    return {"EDITOR": str(path)}


def test_editing(store, tmp_path) -> None:
    store("put", "app/config.json", "old", "--ttl=1000")
    lease = store.json("get", "app/config.json")["kvs"][0]["lease"]
    change = editor(tmp_path, 'case "$1" in */config.json) sed -i "s/old/new/; \\$a\\\\" "$1";; esac')
    assert store("edit", "app/config.json", **change).startswith("written at revision ")
    assert store("get", "app/config.json", "--print-value-only") == "new\n"
    assert store.json("get", "app/config.json")["kvs"][0]["lease"] == lease, "the lease is gone"
    assert store("edit", "app/config.json", EDITOR="true") == "unchanged\n"
    assert store("edit", "fresh", **editor(tmp_path, 'echo hello > "$1"')).startswith("written")
    assert store.all("fresh") == {"fresh": "hello"}
    assert sorted(path.name for path in tmp_path.iterdir()) == ["editor"], "texts are left over"

    # Somebody else is faster: nothing of theirs is lost, and nothing of ours.
    other = (f"'{martletctl_binary()}' --endpoints={store.member.endpoint} put fresh theirs\n"
             'echo mine > "$1"')
    refusal = store.refused("edit", "fresh", **editor(tmp_path, other))
    assert '"fresh" was changed at revision' in refusal and "nothing was written" in refusal
    assert store.all("fresh") == {"fresh": "theirs"}
    draft = pathlib.Path(refusal.split("your changes are saved in ")[1].splitlines()[0])
    assert draft.read_text() == "mine\n" and draft.stat().st_mode & 0o777 == 0o600

    texts = len(list(tmp_path.iterdir()))
    assert "nothing was written" in store.refused("edit", "fresh", EDITOR="false")
    assert len(list(tmp_path.iterdir())) == texts, "a text that nobody has touched is kept"
    large = store.refused("edit", "fresh", **editor(tmp_path, 'head -c 3000000 /dev/zero | tr "\\0" x > "$1"'))
    assert "request is too large" in large and "your changes are saved in" in large
    store("put", "binary", stdin=b"\x00\xff")
    assert "not text" in store.refused("edit", "binary", EDITOR="true")


def test_searching(store) -> None:
    store.put(**{"db/host": "Main.example", "db/notes": "first\nthe main one\nlast", "main": "x", "other": "y"})
    assert store("search", "main") == "db/notes: the main one\nmain\n"
    assert store("search", "main", "-i").splitlines()[0] == "db/host: Main.example"
    assert store("search", "main", "db/") == "db/notes: the main one\n"
    assert store("search", "main", "--keys-only") == "main\n"
    assert store("search", "^(last|y)$", "--regex") == "db/notes: last\nother: y\n"
    assert store.run("search", "m.in", "-i").stdout == "", "a text is no expression"
    assert store.json("search", "main", "--limit=1")[0]["key"] == "db/notes"
    assert "bad regular expression" in store.refused("search", "(", "--regex")


def test_differences(store) -> None:
    store.put(**{"a/same": "1", "a/gone": "2", "a/text": "one\ntwo\nthree\nfour\nfive\nsix", "a/value": "old"})
    before = store.revision()
    store("del", "a/gone")
    store.put(**{"a/value": "new", "a/text": "one\ntwo\nthree\nfour\nFIVE\nsix", "a/fresh": "3"})
    assert store("diff", "a/", f"--rev={before}").splitlines() == [
        "+ a/fresh = 3", "- a/gone = 2", "~ a/text", "      ...", "      three", "      four", "    - five",
        "    + FIVE", "      six", "- a/value = old", "+ a/value = new"]
    store.put(**{"b/same": "1", "b/value": "other"})
    found = {change["key"]: change for change in store.json("diff", "a/", "b/")}
    assert set(found) == {"a/fresh", "a/text", "b/value"}
    assert (found["b/value"]["old"], found["b/value"]["new"]) == ("new", "other")
    assert store("diff", "a/", "--rev", str(store.revision())) == ""
    assert "needs `--at`, `--rev`" in store.refused("diff", "a/")
    assert "future revision" in store.refused("diff", "a/", "--rev=100000")


def test_usage(store) -> None:
    for number in range(10):
        store("put", f"/reg/pods/{number}", "x" * 90)
    for value in range(5):
        store("put", "/reg/leases/one", str(value))
    store("put", "/reg/key", "v")
    usage = store.json("usage")
    names = {entry["name"]: entry for entry in usage["entries"]}
    assert [entry["name"] for entry in usage["entries"]] == ["/reg/pods/", "/reg/leases/", "/reg/key"]
    assert names["/reg/pods/"] == {"name": "/reg/pods/", "keys": 10, "bytes": 10 * (11 + 90),
                                   "old_versions": 0, "old_bytes": 0}
    assert names["/reg/leases/"]["old_versions"] == 4
    assert usage["total"]["keys"] == 12 and usage["others"]["entries"] == 0
    store("compaction", str(store.revision() - 3))
    assert store.json("usage")["total"]["old_versions"] == 2, "versions that are compacted away are counted"
    table = store("usage", "--limit=1", "/reg/").splitlines()
    assert table[0].split() == ["KEYS", "SIZE", "OLD", "VERSIONS", "THEIR", "SIZE", "NAME"]
    assert table[1].endswith("  /reg/pods/") and table[2].endswith("  (2 others)") and table[3].endswith("(total)")
    deep = [entry["name"] for entry in store.json("usage", "--depth=2", "/reg/pods/")["entries"]]
    assert len(deep) == 10 and deep[0] == "/reg/pods/0"


def test_many_keys_are_read_in_parts_and_each_once(store) -> None:
    """While others write, and with names whose lengths and beginnings differ much."""
    chance = random.Random(11)
    letters = "ab/-\x01é\U0010ffff"
    keys = {"".join(chance.choices(letters, k=chance.randint(1, 12))) for _ in range(9_000)}
    keys |= {f"ns/{number}/{part}" for number in range(300) for part in range(60)}
    keys |= {f"flat/{number}" for number in range(12_000)}
    pairs = dict.fromkeys(sorted(keys, key=str.encode), "v")
    store("import", stdin=json.dumps(pairs))
    revision = store.revision()
    # From now on, this is an older revision.
    store("put", "zz", "later")
    exported = json.loads(store("export", "--rev", str(revision)))
    assert [entry["key"] for entry in exported] == list(pairs)
    names = {(key.partition("/")[0] + "/") if "/" in key else key for key in pairs}
    level = [entry["name"] for entry in store.json("ls", "--rev", str(revision))]
    assert level == sorted(names, key=str.encode)
    assert [entry["name"] for entry in store.json("ls", "ns")] == sorted(f"ns/{number}/" for number in range(300))
    total = store.json("usage")["total"]
    assert total["keys"] == len(keys) + 1
    assert total["bytes"] == sum(len(key.encode()) + 1 for key in keys) + len("zzlater")


SAMPLES = {
    "plain": "value", "empty": "", "number": "12", "word": "true", "lines": "a:\n  - b # c\n\nd\n",
    "open lines": "a\nb", "many ends": "a\nb\n\n\n", "indented": "  a\nb", "quote\"'": "'\"\\", "tab": "\tx\ty",
    "ünï": "日本\U0001f600\u200d", "odd": "\x01\x7f\x85\u2028\ufeff", "windows": "a\r\nb", " blank ": " ", "- x": "- y",
    "raw\udcff": "\udcfe\udcff", "long": "x" * 5000,
}


@pytest.mark.parametrize("name", ["out.json", "out.yaml"])
def test_nothing_is_lost_on_the_way_through_a_file(store, tmp_path, name) -> None:
    store.put(**SAMPLES)
    store("put", "lease", "1", "--ttl=1000")
    before = store("get", "", "--prefix", "-w", "json")
    kept = {pair["key"]: pair.get("value") for pair in json.loads(before)["kvs"]}
    assert store("export", "-o", name) == f"exported {len(kept)} keys to {name}\n"
    if name.endswith("json"):
        entries = json.loads((tmp_path / name).read_text())
        texts = {entry["key"]: entry["value"] for entry in entries if "key" in entry}
        assert texts == {"lease": "1", **{k: v for k, v in SAMPLES.items() if not k.startswith("raw")}}
    else:
        assert "- key: lines\n  value: |\n    a:\n      - b # c\n\n    d\n" in (tmp_path / name).read_text()
    assert store("import", name).endswith(f"; {len(kept)} were the same\n")
    store("del", "", "--prefix", "--allow-empty")
    store("put", "plain", "other")
    assert store("import", name, "--leased=renew") == f"created {len(kept) - 1} and changed 1 keys; 0 were the same\n"
    pairs = store.json("get", "", "--prefix")["kvs"]
    assert {pair["key"]: pair.get("value") for pair in pairs} == kept
    assert 500 < next(p for p in store.json("get", "lease", "--ttl")["kvs"])["ttl"] <= 1000
    # To the standard output and from the standard input.
    copy = store("export", "--format", name.split(".")[1]).encode(errors="surrogateescape")
    assert store("import", stdin=copy).startswith("created 0 and changed 0 keys")


def test_files_that_people_write(store, tmp_path) -> None:
    (tmp_path / "a.yaml").write_text("# settings\napp/port: 8080\napp/open: 9:00\napp/motd: |\n  hello\n  you\n")
    assert store("import", "a.yaml", "--dry-run") == (
        "+ app/port = 8080\n+ app/open = 9:00\n+ app/motd\n    + hello\n    + you\n    + \n"
        "would create 3 and change 0 keys; 0 are the same\n")
    assert store.all() == {}, "a dry run has written"
    store("import", "a.yaml")
    assert store.all() == {"app/port": "8080", "app/open": "9:00", "app/motd": "hello\nyou\n"}
    (tmp_path / "b.json").write_bytes('\ufeff{"app/port": 80, "ü": "\\ud83d\\ude00"}'.encode("utf-16-le"))
    assert "- app/port = 8080\n+ app/port = 80\n" in store("import", "b.json", "--dry-run")
    changes = json.loads(store("import", "b.json", "--dry-run", "-w", "json"))
    assert changes == [{"key": "app/port", "old": "8080", "new": "80"}, {"key": "ü", "new": "\U0001f600"}]
    store("import", "-", stdin=(tmp_path / "b.json").read_bytes())
    assert store.all("ü") == {"ü": "\U0001f600"}


@pytest.mark.parametrize("text,reason", [
    ("", "is empty"), ("hello", "line 1: expected a list"), ('{"a": [1]}', '"a" is a list'),
    ('{"a": "1", "a": "2"}', 'duplicate key "a"'), ('[{"key": "a", "value": "1"}', "unexpected EOF"),
    ('[{"key": "a"}]', "a value is missing"), ('[{"key": "a", "valeu": "1"}]', 'unknown field "valeu"'),
    ('[{"key":"YQ==","create_revision":2,"value":"MQ=="}]', "--layout etcdctl"),
    ('{"key": "a", "value": "1"}', "must be in a list"), ('[{"key_base64": "?", "value": ""}]', "is not base64"),
    ('a: 1\nb: [', "line"), ("a: 1\nb:\n", 'line 2: "b" has no value'), ("a: &x 1\nb: *x\n", "line 2: aliases"),
    ('{"": "1"}', "a key is missing or empty"), ("a: 1\n\tb: 2\n", "line 2"), ("PK\x03\x04\x00", "line 1"),
    ('{"a": "1"} x', "invalid JSON"), ('{"a": "\n"}', "in string literal"),
])
def test_files_that_are_something_else(store, tmp_path, text, reason) -> None:
    """The whole file is read before the first key is written."""
    (tmp_path / "file").write_text("" if text == "" else text)
    assert reason in store.refused("import", "file")
    assert store.all() == {}


def test_an_import_with_a_value_that_is_too_large(store, tmp_path) -> None:
    entries = [{"key": f"k{n:03}", "value": "x" * (3_000_000 if n == 250 else 10)} for n in range(300)]
    (tmp_path / "large.json").write_text(json.dumps(entries))
    refusal = store.refused("import", "large.json")
    assert '"k250": the request is too large' in refusal and "is 3.0 MB" in refusal, refusal
    assert "0 of 300 keys were written" in refusal
    assert store.all() == {}
    assert "no such file" in store.refused("import", "none")


def test_copying(store) -> None:
    store.put(**{"a/1": "one", "a/b/2": "two", "a": "key"})
    store("put", "a/lease", "x", "--ttl=1000")
    assert store("cp", "a/", "c") == "copied 3 keys\n"
    assert store.all("c") == {"c/1": "one", "c/b/2": "two", "c/lease": "x"}
    assert store.json("get", "c/lease")["kvs"][0]["lease"] == store.json("get", "a/lease")["kvs"][0]["lease"]
    assert store("cp", "a", "d/") == "copied 1 keys\n" and store.all("d") == {"d/a": "key"}
    assert store("cp", "a", "e", "--prefix") == "copied 4 keys\n" and len(store.all("e")) == 4
    assert store("cp", "a/", "c/") == "copied 0 keys, 3 were there already\n"
    store("put", "c/1", "changed")
    refusal = store.refused("cp", "a/", "c/")
    assert '"c/1" would be overwritten' in refusal and "0 of 3 keys were copied" in refusal
    assert store.all("c/1") == {"c/1": "changed"}
    assert store("cp", "a/", "c/", "--force").startswith("copied 1 keys")
    assert store.all("c/1") == {"c/1": "one"}
    assert 'no keys found with prefix "none/"' in store.refused("cp", "none/", "x/")
    assert 'key "none" not found' in store.refused("cp", "none", "x")
    assert store("cp", "a/", "a/copy/").startswith("copied 3 keys") and len(store.all("a/")) == 6


def test_moving(store) -> None:
    pairs = {f"old/{number:04}": f"value {number}" for number in range(300)}
    store("import", stdin=json.dumps(pairs))
    assert store("mv", "old/", "new/") == "moved 300 keys\n"
    assert store.all() == {key.replace("old", "new"): value for key, value in pairs.items()}
    # What was moved partly before goes on.
    store.put(**{"old/0001": "value 1", "old/x": "y"})
    assert store("mv", "old/", "new/") == "moved 2 keys\n" and store.all("old") == {}
    store("put", "new/0", "in the way")
    assert store("mv", "new/0", "new/0/1") == "moved 1 keys\n"
    assert "one prefix contains the other" in store.refused("mv", "new/", "new/in/", "--force")
    assert store("mv", "new/0/", "new/") == "moved 1 keys\n" and store.all("new/1") == {"new/1": "in the way"}


def test_a_move_among_writers(store) -> None:
    """Keys that are changed while they are moved keep their newest value, under one of their names."""
    store("import", stdin=json.dumps({f"from/{number:03}": "0" for number in range(200)}))

    def change(number: int) -> None:
        store.run("txn", stdin=f'ver("from/{number:03}") > "0"\n\nput from/{number:03} 1\n\nput to/{number:03} 1\n\n')
    with concurrent.futures.ThreadPoolExecutor(4) as others:
        changes = [others.submit(change, number) for number in range(0, 200, 5)]
        store("mv", "from/", "to/")
        for one in changes:
            one.result()
    found = store.all()
    assert sorted(found) == [f"to/{number:03}" for number in range(200)]
    assert all(found[f"to/{number:03}"] == ("1" if number % 5 == 0 else "0") for number in range(200))


def test_without_permission_for_a_part(member, tmp_path) -> None:
    root = Store(member, tmp_path)
    root("del", "", "--prefix", "--allow-empty")
    root.put(**{"mine/a": "1", "mine/b": "2", "theirs/a": "3"})
    for words in (["user", "add", "root:r"], ["user", "add", "u:p"], ["role", "add", "part"],
                  ["role", "grant-permission", "part", "readwrite", "mine/", "--prefix"],
                  ["role", "grant-permission", "part", "read", "theirs/a"], ["user", "grant-role", "u", "part"],
                  ["auth", "enable"]):
        root(*words)
    user = ["--user=u:p"]
    try:
        assert root("ls", "mine", *user) == "mine/a\nmine/b\n"
        for words in (["ls", "x"], ["export"], ["usage", "x"], ["search", "x", "x"], ["get", "--tree", "x"], ["diff", "x", "--rev=2"]):
            refusal = root.refused(*words, *user)
            assert "permission denied" in refusal, words
            assert 'u can read keys with prefix "mine/", the key "theirs/a"; u can write keys with' in refusal
        refusal = root.refused("import", *user, stdin='{"mine/c": "1", "theirs/a": "4", "mine/d": "1"}')
        assert '"theirs/a": etcdserver: permission denied' in refusal and "0 of 3 keys were written" in refusal
        refusal = root.refused("cp", "mine/", "theirs/", *user)
        assert "permission denied" in refusal and "0 of 2 keys were copied" in refusal, refusal
    finally:
        root("auth", "disable", "--user=root:r")
        for words in (["user", "delete", "u"], ["user", "delete", "root"], ["role", "delete", "part"]):
            root(*words)


@contextlib.contextmanager
def interrupted(store, *words: str):
    """A command that is interrupted while it waits for the server."""
    with paused(store.member.process):
        process = subprocess.Popen(
            [martletctl_binary(), f"--endpoints={store.member.endpoint}", *words], cwd=store.folder,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        wait_until(lambda: catches_interrupts(process.pid), "an interrupt still kills")
        process.send_signal(signal.SIGINT)
    yield process
    if process.poll() is None:
        process.kill()
        process.wait()


def test_an_interrupt_says_what_was_done(store) -> None:
    """And leaves no half of a file."""
    store("import", stdin=json.dumps({f"i/{number:06}": "x" * 100 for number in range(5_000)}))
    with interrupted(store, "mv", "i/", "j/") as process:
        _, errors = process.communicate(timeout=SECONDS_MAX)
        assert process.returncode == 5 and "interrupted" in errors, errors
    moved = int(re.search(r"(\d+) of 5000 keys were moved", errors)[1])
    assert len(store.all("j/")) == moved and len(store.all("i/")) == 5_000 - moved > 0
    assert store("mv", "i/", "j/") == f"moved {5_000 - moved} keys\n"
    with interrupted(store, "export", "-o", "half.json") as process:
        assert process.wait(SECONDS_MAX) == 5
    assert list(store.folder.iterdir()) == []
