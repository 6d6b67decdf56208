"""martletctl changes only what was asked: the lifetimes of keys, arguments that are empty by
mistake, and files that other commands wrote."""

import json

import pytest
from stores import martletutl
from support.unlinted import Store, member, store  # noqa: F401

pytestmark = pytest.mark.slow

# ruff: noqa: F811


def lease_of(store: Store, key: str) -> int:
    [pair] = store.json("get", key)["kvs"]
    return pair.get("lease", 0)


def granted_ttl(store: Store, key: str) -> int:
    return store.json("lease", "timetolive", f"{lease_of(store, key):x}")["granted-ttl"]


@pytest.mark.parametrize("command", ["mv", "cp"])
def test_a_permanent_key_stays_permanent_over_an_equal_leased_one(store, command):
    store("put", "m/a", "v")
    store("put", "m/b", "v", "--ttl=1000")
    store(command, "m/a", "m/b")
    assert lease_of(store, "m/b") == 0


def test_a_leased_key_replaces_an_equal_permanent_one_only_by_force(store):
    store("put", "m/a", "v", "--ttl=1000")
    store("put", "m/b", "v")
    lease = lease_of(store, "m/a")
    assert "--force" in store.refused("mv", "m/a", "m/b")
    assert (lease_of(store, "m/a"), lease_of(store, "m/b")) == (lease, 0)
    store("mv", "m/a", "m/b", "--force")
    assert lease_of(store, "m/b") == lease


def test_an_import_keeps_the_leases_of_existing_keys(store):
    store("put", "owned", "1", "--ttl=1000")
    lease = lease_of(store, "owned")
    exported = store("export")
    for value, text in [("2", exported.replace('"1"', '"2"')), ("3", "owned: 3\n")]:
        assert f"(keeps lease {lease:016x})" in store("import", "--dry-run", stdin=text)
        store("import", stdin=text)
        assert (store.all(), lease_of(store, "owned")) == ({"owned": value}, lease)
    # The file names a lease that the key no longer has.
    store("put", "owned", "permanent")
    store("import", stdin=exported)
    assert (store.all(), lease_of(store, "owned")) == ({"owned": "1"}, 0)


def test_an_import_sets_a_ttl_that_the_file_asks_for(store):
    store("put", "a", "1", "--ttl=1000")
    store("put", "b", "1")
    old = f"{lease_of(store, 'a'):016x}"
    entries = json.loads(store("export"))
    entries[0]["ttl"], entries[1]["ttl"] = 2000, 3000
    text = json.dumps(entries)
    assert store("import", "--dry-run", stdin=text).splitlines()[:4] == [
        "~ a", f"  (gets a new lease of 2000 s in place of lease {old})",
        "~ b", "  (gets a new lease of 3000 s)"]
    first = json.loads(store("import", "--dry-run", "-w", "json", stdin=text))[0]
    assert (first["old_lease"], first["new_ttl"]) == (old, 2000)
    store("import", stdin=text)
    assert (granted_ttl(store, "a"), granted_ttl(store, "b")) == (2000, 3000)
    assert store("import", stdin=text).endswith("2 were the same\n")


@pytest.mark.parametrize("form", ["json", "yaml"])
def test_an_old_lock_key_does_not_come_back(store, form):
    store("put", "kept", "1")
    store("put", "lock/1", "", "--ttl=1000")
    revision = store.revision()
    store("lease", "revoke", f"{lease_of(store, 'lock/1'):x}")
    store("del", "kept")
    exported = store("export", f"--rev={revision}", f"--format={form}")
    assert "! lock/1 is skipped" in store("import", "--dry-run", stdin=exported)
    done = store.run("import", stdin=exported)
    assert done.returncode == 0 and "1 keys are skipped" in done.stderr, done
    assert store.all() == {"kept": "1"}


@pytest.mark.parametrize("is_revoked", [True, False])
def test_a_session_that_has_ended_since_the_export_does_not_come_back(store, is_revoked):
    store("put", "session/1", "", "--ttl=1000")
    lease = f"{lease_of(store, 'session/1'):x}"
    store("put", f"lock/{lease}", "", f"--lease={lease}")
    exported = store("export")
    store(*(["lease", "revoke", lease] if is_revoked else ["del", "l", "--from-key"]))
    assert "--leased renew" in store.run("import", stdin=exported).stderr and store.all() == {}
    store("import", "--leased=renew", stdin=exported)
    assert granted_ttl(store, "session/1") == 1000 and list(store.all()) == ["session/1"]


def test_the_output_of_other_commands_is_not_imported(store, tmp_path):
    store("put", "a", "1")
    store("snapshot", "save", "s.db")
    keys = ["db", "keys", f"--snapshot={tmp_path}/s.db"]
    for text in [martletutl(*keys, "-w", "json").stdout,
                 martletutl(*keys, "-w", "json", "--keys-only").stdout,
                 martletutl(*keys, "-w", "fields").stdout, store("get", "a", "-w", "fields")]:
        assert "--layout" in store.refused("import", stdin=text), text
    assert store.all() == {"a": "1"}
    store("import", stdin="key: secret\nversion: 2\n")
    assert store.all() == {"a": "1", "key": "secret", "version": "2"}


def test_an_empty_argument_is_not_the_top_level(store):
    store("put", "app/a", "1")
    for words in (["mv", "app/", ""], ["cp", "app/", ""], ["mv", "--prefix", "app/", ""],
                  ["mv", "--prefix", "", "x"], ["mv", "app/a", "", "--allow-empty"]):
        assert "is empty" in store.refused(*words), words
    assert store.all() == {"app/a": "1"}
    store("mv", "app/", "", "--allow-empty")
    assert store.all() == {"a": "1"}


def test_a_search_ignores_case_beyond_ascii(store):
    store("put", "fruit", stdin=b"\xc3\n" + "rote ÄPFEL".encode())
    assert store("search", "-i", "äpfel") == "fruit: rote ÄPFEL\n"
    assert store("search", "-i", "--regex", "^ROTE äpf.l$") == "fruit: rote ÄPFEL\n"


def test_a_search_without_a_match_exits_with_1(store):
    store("put", "fruit", "ÄPFEL")
    for flags, output in [([], ""), (["-w", "json"], "[]\n")]:
        done = store.run("search", "äpfel", *flags)
        assert (done.returncode, done.stdout, done.stderr) == (1, output, "")


def test_a_ttl_in_days(store):
    store("put", "a", "1", "--ttl=1d")
    assert granted_ttl(store, "a") == 86_400


def test_a_leading_slash_is_not_a_level(store):
    store.put(**{"/registry/pods/default/a": "1", "/registry/leases/a": "1", "compact_rev_key": "1"})
    names = {entry["name"] for entry in store.json("usage", "--depth=2")["entries"]}
    assert names == {"/registry/pods/", "/registry/leases/", "compact_rev_key"}
