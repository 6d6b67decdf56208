"""`martletctl import` with the files of other programs."""

import base64
import json

import pytest
from harness import etcdctl
from support import unlinted

member, store = unlinted.member, unlinted.store
pytestmark = pytest.mark.slow

CONSUL = json.dumps([{"key": "app/", "flags": 0, "value": ""},
                     {"key": "app/port", "flags": 42, "value": base64.b64encode(b"80").decode()}], indent="\t")
LEASED = '{"header":{"cluster_id":1},"kvs":[{"key":"YQ==","value":"MQ==","lease":7},{"key":"Yg==","value":"Mg=="}]}'


def pairs(store):
    return [(pair["key"], pair.get("value")) for pair in store.json("get", "", "--prefix").get("kvs", [])]


def test_the_output_of_etcdctl(store):
    store("import", stdin='[{"key_base64": "/wA=", "value_base64": "AP8="}, {"key": "empty", "value": ""}, {"key": "é", "value": "a\\nb"}]')
    before, text = pairs(store), etcdctl(store.member, "get", "", "--prefix", "-w", "json").stdout
    assert "--keys-only" in store.refused("import", stdin=etcdctl(store.member, "get", "é", "--keys-only", "-w", "json").stdout)
    assert "--layout nested" in store.refused("import", stdin=etcdctl(store.member, "member", "list", "-w", "json").stdout)
    assert "created 0" in store("import", stdin=etcdctl(store.member, "get", "absent", "-w", "json").stdout)
    limited = etcdctl(store.member, "get", "", "--prefix", "--limit=2", "-w", "json").stdout
    assert "lacks keys" in store.run("import", stdin=limited).stderr
    for form in (text, json.dumps(json.loads(text), sort_keys=True, indent=2), text.encode("utf-16")):
        etcdctl(store.member, "del", "", "--prefix")
        store("import", stdin=form)
        assert pairs(store) == before


@pytest.mark.parametrize(("text", "keys"), [
    (CONSUL, {"app/": "", "app/port": "80"}),
    ('{"db": {"host": "h", "pool": {"max": 10, "on": true}, "none": {}}, "x": 1.50}',
     {"db/host": "h", "db/pool/max": "10", "db/pool/on": "true", "x": "1.50"}),
    ("app/:\n  zip: 01234\n  country: NO\n  tag: {key: k, value: v}\n",
     {"app/zip": "01234", "app/country": "NO", "app/tag/key": "k", "app/tag/value": "v"}),
    ("header:\n  title: t\n  revision: 3\n", {"header/title": "t", "header/revision": "3"}),
    ('[{"key": "YQ==", "value": "MQ=="}]', {"YQ==": "MQ=="}),
    ('{"count": 1, "header": "h", "kvs": "k", "flags": 0}', {"count": "1", "header": "h", "kvs": "k", "flags": "0"}),
    ('{"a": "{\\"b\\": 1}"} [{"key": "c", "value": "2"}] null', {"a": '{"b": 1}', "c": "2"}),
    ("value: 1\nkey: 2\n---\n<<: 3\n", {"value": "1", "key": "2", "<<": "3"}),
])
def test_files_with_one_meaning(store, text, keys):
    done = store.run("import", stdin=text)
    assert store.all() == keys, done
    assert ("without their Consul flags" in done.stderr) == (text == CONSUL)


@pytest.mark.parametrize(("text", "flag", "keys"), [
    ("a: [x, {b: y}, [z]]", "--lists index", {"a/0": "x", "a/1/b": "y", "a/2/0": "z"}),
    ("a: [x, 2]\nb: []", "--lists comma", {"a": "x,2", "b": ""}),
    ("a: {b: null, c: 1}", "--nulls skip", {"a/c": "1"}),
    ("a: {b: null}", "--nulls empty", {"a/b": ""}),
    (LEASED, "--leased skip", {"b": "2"}),
    (LEASED, "--leased permanent", {"a": "1", "b": "2"}),
    ('[{"key":"YQ==","create_revision":2,"value":"MQ=="}]', "--layout etcdctl", {"a": "1"}),
    ('{"kvs":[{"key":"YQ=="}]}', "--layout etcdctl", {"a": ""}),
    ('{"key": "a", "value": "1"}', "--layout nested", {"key": "a", "value": "1"}),
    ('{"header": {"cluster_id": 1}, "a": 2}', "--layout nested", {"header/cluster_id": "1", "a": "2"}),
    ('[{"name": "a"}]', "--layout nested", {"0/name": "a"}),
])
def test_the_error_names_the_flag_that_decides(store, text, flag, keys):
    assert flag in store.refused("import", stdin=text)
    assert store.all() == {}
    store("import", *flag.split(), "--key-prefix=to/", stdin=text)
    assert store.all() == {f"to/{key}": value for key, value in keys.items()}


@pytest.mark.parametrize(("text", "flags", "reason"), [
    ('{"a/b": 1, "a": {"b": 2}}', [], 'duplicate key "a/b"'),
    ("a: " + "{a: " * 200 + "1" + "}" * 200, [], "levels"),
    ("a: ['x,y']", ["--lists=comma"], "--lists index"),
    ("a: {<<: {b: 1}}", [], "merge keys"),
    ('[{"key": "a", "flags": 0, "value": "?"}]', [], "not base64"),
    ('{"kvs":[{"key":"app/port","value":"8080"}]}', [], "get --text"),
    (LEASED[:-10], ["--leased=permanent"], "invalid JSON"),
    ("a: 1", ["--layout=zookeeper"], "expecting etcdctl or consul or nested"),
], ids=range(8))
def test_a_faulty_file_changes_nothing(store, text, flags, reason):
    assert reason in store.refused("import", *flags, stdin=text)
    assert store.all() == {}
