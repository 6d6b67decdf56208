"""The server of `martletctl console`: whom it answers, and what its calls do to Martlet and to etcd 3.5."""

import base64
import collections
import json
import random
import subprocess

import pytest
from console import Console, base64_of
from harness import Member, etcdctl
from test_martletctl import martletctl_binary

SERVERS = {"martlet": ("martlet", None), "etcd": ("etcd", "3.5")}


@pytest.fixture(scope="module", params=SERVERS)
def member(request):
    kind, release = SERVERS[request.param]
    with Member(kind, **({"release": release} if release else {})) as running:
        yield running


@pytest.fixture(scope="module")
def console(member):
    with Console(f"--endpoints={member.endpoint}") as running:
        yield running.let_in()


def put(console: Console, key: str | bytes, value: str | bytes, revision: int = 0) -> tuple[int, dict]:
    return console.call("put", key=base64_of(key), value=base64_of(value), modRevision=revision)


def test_it_answers_only_its_own_page(martlet) -> None:
    with Console(f"--endpoints={martlet.endpoint}") as console:
        assert console.call("about")[0] == 401
        assert console.call("session", secret="x" * 24)[0] == 401
        console.let_in()
        assert console.call("session", secret=console.secret)[0] == 401, "the secret lets in once"
        assert console.call("about")[0] == 200
        assert console.call("about", token=console.secret)[0] == 401

        def status(method: str = "POST", path: str = "/api/about", **headers: str) -> int:
            headers = {"authorization": f"Bearer {console.token}", "content_type": "application/json", **headers}
            return console.ask(method, path, b"{}" if method == "POST" else None, **headers)[0]

        own = f"http://127.0.0.1:{console.port}"
        assert status() == 200 and status(origin=own) == 200
        for headers in ({"host": "example.com"}, {"host": f"example.com:{console.port}"}, {"origin": "http://example.com"},
                        {"origin": "null"}, {"origin": f"http://127.0.0.1:{martlet.port}"}):
            assert status(**headers) == 403, headers
            assert status("GET", "/", **headers) == 403, headers
        # What a form or an image of another page can send is no call.
        assert status("GET") == 405 and status(content_type="text/plain") == 405
        assert status(path="/api/nothing") == 404 and status("GET", "/../main.js") == 404
        assert status("GET", "/snapshot") == 401 and status("GET", "/snapshot?") == 401

        _, headers, page = console.ask("GET", "/")
        policy = headers["content-security-policy"]
        assert "default-src 'none'" in policy and "script-src 'self'" in policy and "unsafe" not in policy
        assert headers["x-content-type-options"] == "nosniff" and headers["cache-control"] == "no-store"
        assert b"http://" not in page and b"https://" not in page
        # Neither the secret nor the token is written anywhere else.
        printed = console.close()
        assert console.secret not in printed and console.token not in printed


def test_bad_requests_are_refused(console) -> None:
    headers = {"content_type": "application/json", "authorization": f"Bearer {console.token}"}
    for body in (b"", b"{", b"[]", b'{"prefix": 1}', b'{"prefix": "no base64!"}', b"\xff\x00" * 100, b"[" * 100_000):
        status, _, answer = console.ask("POST", "/api/level", body, **headers)
        assert status == 400, (body[:20], answer)
    assert put(console, "", "v")[0] == 400
    assert console.ask("POST", "/api/put", b"x" * (25 << 20), **headers)[0] == 413
    status, answer = put(console, "large", "v" * (2 << 20))
    assert status == 409 and "exceeds the request size limit" in answer["error"], answer


def fill(member, pairs: dict[bytes, str]) -> None:
    entries = [{"key_base64": base64_of(key), "value": value} for key, value in pairs.items()]
    subprocess.run([martletctl_binary(), f"--endpoints={member.endpoint}", "import"], input=json.dumps(entries).encode(), check=True,
                   stdout=subprocess.DEVNULL, timeout=60)


def walk(console: Console, prefix: bytes = b"") -> dict[bytes, int]:
    """Every key, and every folder with the number of its keys, by going through all levels part by part."""
    found, start = {}, None
    while True:
        status, level = console.call("level", prefix=base64_of(prefix), start=start)
        assert status == 200, level
        for entry in level["entries"]:
            name = prefix + base64.b64decode(entry["name"])
            assert (name, entry["isFolder"]) not in found
            found[name, entry["isFolder"]] = entry["count"]
            if entry["isFolder"]:
                found.update(walk(console, name))
        if level["next"] is None:
            return found
        start = level["next"]


def test_the_tree_has_every_key_once(member, console) -> None:
    chance = random.Random(7)
    parts = [b"a", b"b", b"", b"\xff\xfe", b"with space", "schlüssel".encode(), b"\x00", b"z" * 40]
    top = b"tree/"
    keys = {top + b"/".join(chance.choices(parts, k=chance.randint(1, 4))) for _ in range(300)}
    keys |= {top + b"many/%04d" % number for number in range(450)} | {top + b"deep/%03d/x" % number for number in range(220)}
    fill(member, {key: "v" for key in keys})
    expected = collections.Counter()
    for key in keys:
        expected[key, False] = 1
        for place in range(len(top), len(key)):
            if key[place] == ord("/"):
                expected[key[:place + 1], True] += 1
    assert walk(console, top) == dict(expected)

    # Sizes are those of the keys and values together.
    status, answer = console.call("sizes", prefix=base64_of("tree/many/"))
    assert status == 200 and answer["isDone"]
    assert {size["bytes"] for size in answer["sizes"]} == {len("tree/many/0000") + 1}


def test_a_large_level(member, console) -> None:
    """Its folders are stepped over, and their sizes estimated."""
    fill(member, {b"large/%d/%d" % (folder, key): "x" * 20 for folder in range(120) for key in range(100)})
    found = {name: count for (name, _), count in walk(console, b"large/").items() if count > 1}
    assert found == {f"large/{folder}/".encode(): 100 for folder in range(120)}
    names = [base64_of(name) for name in ("7/", "7/1", "none")]
    status, means = console.call("estimates", prefix=base64_of("large/"), names=names)
    assert status == 200 and 20 + len("large/7/0") <= means[0] <= 20 + len("large/7/00") and means[1:] == [20 + len("large/7/1"), 0]


def test_a_folder_that_is_alone_comes_with_what_is_in_it(member, console) -> None:
    for key in ("one/two/a", "one/two/b/c"):
        assert put(console, key, "v")[0] == 200
    status, level = console.call("level", prefix=base64_of("one/"))
    assert status == 200 and [entry["name"] for entry in level["entries"]] == [base64_of("two/")]
    assert [entry["name"] for entry in level["inner"]["entries"]] == [base64_of("a"), base64_of("b/")]
    assert "inner" not in level["inner"]


def test_nobodys_change_is_overwritten(member, console) -> None:
    status, answer = put(console, "cas", "first")
    assert status == 200, answer
    revision = answer["revision"]
    assert put(console, "cas", "second", 0)[0] == 409, "it exists already"
    etcdctl(member, "put", "cas", "theirs")
    status, answer = put(console, "cas", "mine", revision)
    assert status == 409 and "Nothing was overwritten" in answer["error"], answer
    assert base64.b64decode(answer["current"]["value"]) == b"theirs"
    assert etcdctl(member, "get", "cas", "--print-value-only").stdout == "theirs\n"
    assert console.call("delete", key=base64_of("cas"), modRevision=revision)[0] == 409
    assert console.call("delete", key=base64_of("cas"), modRevision=answer["current"]["modRevision"])[0] == 200
    status, answer = put(console, "cas", "mine", revision)
    assert status == 409 and "deleted" in answer["error"] and answer["current"] is None, answer


def test_a_key_keeps_its_lease(member, console) -> None:
    status, answer = console.call("put", key=base64_of("leased"), value=base64_of("1"), modRevision=0, ttl=600)
    assert status == 200, answer
    _, before = console.call("key", key=base64_of("leased"))
    assert before["ttl"] == 600 and 0 < before["secondsLeft"] <= 600 and before["key"]["lease"]
    assert put(console, "leased", "2", before["key"]["modRevision"])[0] == 200
    _, after = console.call("key", key=base64_of("leased"))
    assert after["key"]["lease"] == before["key"]["lease"] and after["key"]["version"] == 2


def test_the_history_goes_back_to_the_last_compaction(member, console) -> None:
    revisions = []
    for value in range(60):
        if value == 20:
            etcdctl(member, "del", "past")
            revisions.append(None)
        etcdctl(member, "put", "past", str(value))
        revisions.append(console.call("key", key=base64_of("past"))[1]["key"]["modRevision"])
    own_life = revisions[21:]

    def history(name: str = "history", **fields) -> dict:
        status, answer = console.call(name, key=base64_of("past"), **fields)
        assert status == 200, answer
        return answer

    whole = history()
    assert [version["revision"] for version in whole["versions"]] == own_life[::-1]
    assert [version["version"] for version in whole["versions"]] == list(range(40, 0, -1)) and whole["end"] == "creation"
    before = history("lives", before=own_life[0])
    assert [version["version"] for version in before["versions"]] == [0, *range(20, 0, -1)], before
    assert before["end"] == "beginning"

    etcdctl(member, "compact", str(own_life[9]))
    rest = history()
    assert [version["revision"] for version in rest["versions"]] == own_life[9:][::-1] and rest["end"] == "compaction"
    etcdctl(member, "del", "past")
    gone = history()
    assert gone == {"versions": [], "end": "creation"}
    lives = history("lives")
    assert [version["version"] for version in lives["versions"]][0] == 0 and lives["end"] == "compaction", lives


def test_an_undo_applies_its_preview_once(member, console) -> None:
    revision = put(console, "undo/a", "good")[1]["revision"]
    etcdctl(member, "del", "undo/a")
    prefix = base64_of("undo/")
    for fields, expected in [({}, 400), ({"revision": 0}, 400), ({"revision": 1, "time": "1m"}, 400), ({"time": "soon"}, 400),
                             ({"revision": 1 << 40}, 409), ({"time": "2001-01-01T00:00:00Z"}, 409)]:
        assert console.call("undoPreview", prefix=prefix, **fields)[0] == expected, fields
    preview = console.call("undoPreview", prefix=prefix, revision=revision)[1]
    assert console.call("undo", id=preview["id"])[1]["counts"]["restored"] == 1
    etcdctl(member, "del", "undo/a")
    assert "no longer available" in console.call("undo", id=preview["id"])[1]["error"]
    assert etcdctl(member, "get", "undo/a").stdout == ""


def test_a_console_that_only_reads(member) -> None:
    with Console(f"--endpoints={member.endpoint}", own=("--read-only",)) as console:
        console.let_in()
        assert console.call("about")[1]["isReadOnly"] is True
        for name, fields in {"put": {"key": "YQ==", "value": "", "modRevision": 0}, "delete": {"key": "YQ==", "modRevision": 1},
                             "undoPreview": {"prefix": "", "revision": 1}, "undo": {"id": 1},
                             "revoke": {"lease": "1"}, "disarm": {"member": "1", "kind": "NOSPACE"}}.items():
            status, answer = console.call(name, **fields)
            assert status == 403 and "--read-only" in answer["error"], (name, answer)
        assert console.call("level", prefix="")[0] == 200


def test_a_member_that_does_not_answer() -> None:
    with Console("--endpoints=127.0.0.1:1", "--command-timeout=300ms") as console:
        console.let_in()
        status, answer = console.call("level", prefix="")
        assert status == 502 and answer["error"], answer
        status, answer = console.call("cluster")
        assert status == 200 and answer["members"] == [] and answer["failure"]["error"], answer


def test_arguments() -> None:
    for flags, message in ((["--port=70000"], "--port must be between"), (["x"], "takes no arguments")):
        done = subprocess.run([martletctl_binary(), "console", *flags], capture_output=True, text=True, timeout=30)
        assert done.returncode == 128 and message in done.stderr, done
