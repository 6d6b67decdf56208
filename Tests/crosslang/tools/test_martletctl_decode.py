"""`--decode` and `--proto` of martletctl, with the objects of a real Kubernetes cluster."""

import itertools
import json
import re

import pytest
import terminals
from harness import Member
from member_tools import tool
from support.kubernetes_objects import POD, descriptor_set, field, import_file, objects, with_image
from support.unlinted import Store

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    with Member("martlet") as member:
        store = Store(member, tmp_path_factory.mktemp("decode"))
        write(store, objects())
        yield store


def write(store: Store, pairs: dict[str, bytes]) -> int:
    store("--command-timeout=60s", "import", stdin=import_file(pairs))
    return store.revision()


def changed_lines(text: str) -> list[str]:
    return [re.sub(r" +", " ", line.strip()) for line in text.splitlines() if line.startswith(("    - ", "    + "))]


@pytest.mark.exhaustive
def test_every_object_decodes(store) -> None:
    parts = re.split(r"^(/registry/.*)\n", store("--command-timeout=60s", "get", "--prefix", "/registry/", "--decode"), flags=re.MULTILINE)
    texts = dict(zip(parts[1::2], parts[2::2], strict=True))
    assert texts.keys() == objects().keys() and len(texts) == 2441
    for key, value in objects().items():
        text = texts[key]
        if value.startswith(b"{"):
            assert text == json.dumps(json.loads(value), indent=2) + "\n"
            continue
        assert re.match(r"apiVersion: \S+\nkind: \w+\nmetadata:", text), key
        if not key.startswith("/registry/ranges/"):  # These have no name, and a bitmap.
            assert f"\n  name: {key.rsplit('/', 1)[1]}\n" in text and "!!binary" not in text, key
            assert re.search(r"\n  creationTimestamp: 20\d\d-\d\d-\d\dT\d\d:\d\d:\d\dZ\n", text), key
    assert "\n  labels:\n    " in texts[POD] and "\n  ownerReferences:\n  - kind: ReplicaSet\n" in texts[POD]


def test_a_changed_image_is_one_line(store) -> None:
    """The tags have lengths that are a tab, a line end, a letter, and two bytes."""
    images = ["a:1.2.3.4", "a:1.2.3.45", "hi", "a:" + "1" * 63, "a:" + "1" * 200]
    revisions = [write(store, {"image/pod": with_image(objects()[POD], image)}) for image in images]
    expected = [line for old, new in itertools.pairwise(images) for line in (f"- 2: {old}", f"+ 2: {new}")]
    assert changed_lines(store("history", "image/pod", "--decode")) == expected
    assert changed_lines(store("diff", "image/", f"--rev={revisions[-2]}", "--decode")) == expected[-2:]
    change, = store.json("diff", "image/", f"--rev={revisions[2]}", "--decode")
    assert "2: hi\n" in change["old_decoded"] and "new_base64" in change
    assert "kind: Pod" in store.json("history", "image/pod", "--decode")[0]["decoded"]


def test_only_a_terminal_decodes_by_default(store) -> None:
    revision = write(store, {"default/pod": objects()[POD], "default/json": b'{"a":1}'})
    for words in (["history", "--prefix", "default/"], ["diff", "default/", f"--rev={revision - 1}"]):
        command = [tool("martletctl"), f"--endpoints={store.member.endpoint}", *words]
        assert '= "k8s\\x00' in store(*words)
        shown = terminals.run(command, "out").terminal
        assert "kind: Pod" in shown and '{"a":1}' in shown
        assert '= "k8s\\x00' in terminals.run([*command, "--decode=false"], "out").terminal


def test_search_matches_the_decoded_text(store) -> None:
    words = ["search", "--regex", "^kind: Pod$", POD]
    assert store.run(*words).returncode == 1
    assert store(*words, "--decode") == f"{POD}: kind: Pod\n"


def test_a_long_custom_resource_differs_by_line(store) -> None:
    def resource(number: int) -> bytes:
        return json.dumps({"generation": number, "items": list(range(6000)), "last": number}).encode()
    revision = write(store, {"long/a": resource(1)})
    write(store, {"long/a": resource(2)})
    assert changed_lines(store("diff", "long/", f"--rev={revision}", "--decode")) == [
        '- "generation": 1,', '+ "generation": 2,', '- "last": 1', '+ "last": 2']


def test_descriptors_name_the_fields(store) -> None:
    text = store("get", POD, "--proto", descriptor_set(store.folder))
    assert re.search(r"\nspec:\n(.*\n)*  containers:\n  - name: \S+\n    image: \S+\n", text), text
    assert re.search(r"\n      requests:\n        cpu: \d+m\n", text), text
    assert "not a usable descriptor set" in store.refused("get", POD, "--proto", "core.proto")
    assert "larger than 64 MiB" in store.refused("get", POD, "--proto", "/dev/zero")
    assert "no such file" in store.refused("console", "--proto", "missing.pb")


def test_encrypted_values_are_labelled(store) -> None:
    revision = write(store, {"secret/a": b"k8s:enc:aescbc:v1:key1:\xff:\x1b", "secret/b": b"k8s:enc:kms:v2:vault:\n\0"})
    text = store("get", "--prefix", "secret/", "--decode")
    assert "# encrypted by the Kubernetes API server\nprovider: aescbc\nversion: v1\nkey: key1\n" in text
    assert "provider: kms\nversion: v2\nplugin: vault\n" in text
    write(store, {"secret/a": b"k8s:enc:aescbc:v1:key1:abc"})
    assert "no difference in the decoded text" in store("diff", "secret/", f"--rev={revision}", "--decode")


def test_no_value_controls_the_terminal(store) -> None:
    evil = "x\n/forged\n\x1b[2J\r\x9b".encode()
    envelope = b"k8s\0" + field(1, field(1, evil) + field(2, b"x\n/forged\n")) + field(2, field(1, field(1, evil)))
    revision = store.revision()
    write(store, {"evil/\x1b\n/forged": evil, "evil/a": envelope, "evil/b": b"k8s\0" + evil, "evil/c": b"k8s:enc:" + evil + b":::"})
    for words in (["get", "--prefix"], ["history", "--prefix"], ["diff", f"--rev={revision}"], ["search", "forged"]):
        text = store(*words, "evil/", "--decode")
        assert "forged" in text and text.replace("\n", "").isprintable() and "\n/forged" not in text, text


def test_a_string_with_control_characters_is_quoted(store) -> None:
    metadata = field(1, field(1, b"a") + field(2, b"a\x00b") + field(3, b"\xff"))
    write(store, {"odd": b"k8s\0" + field(1, field(1, b"v1") + field(2, b"P\x1b[2Jod")) + field(2, metadata + field(3, b"\x00\x01"))})
    assert store("get", "odd", "--decode", "--print-value-only").splitlines() == [
        "apiVersion: v1", r'kind: "P\x1b[2Jod"', "metadata:", "  name: a", r'  generateName: "a\x00b"',
        "  namespace: !!binary /w==", "3: !!binary AAE="]


def test_flags_that_do_not_combine(store) -> None:
    for flag in ("--hex", "--tree", "--write-out=json"):
        assert "--decode" in store.refused("get", POD, "--decode", flag)
    assert "not supported in a transaction" in store.refused("txn", stdin="\nget a --decode\n\n\n")
