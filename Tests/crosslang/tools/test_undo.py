"""`martletctl undo`: from the history of Martlet and etcd and from a backup, with concurrent changes, leases, limits
and limited permissions."""

import base64
import contextlib
import datetime
import json
import os
import pathlib
import pty
import select
import shutil
import signal
import struct
import subprocess
import time

import backups
import pytest
import sidecars
from cluster_load import eventually
from harness import Member
from member_tools import tool
from support.releases import member_without_times
from support.unlinted import SECONDS_MAX, Store

pytestmark = pytest.mark.slow

LONG = os.environ.get("MARTLET_LONG") == "1"
MARTLET_ONLY = pytest.mark.parametrize("member", ["martlet"], indirect=True)


@pytest.fixture(scope="module", params=["martlet", "etcd"])
def member(request):
    with Member(request.param, ["--bcrypt-cost=4"], release="3.5") as running:
        yield running


class PatientStore(Store):
    def run(self, *words: str, **options) -> subprocess.CompletedProcess:
        return super().run("--command-timeout=60s", *words, **options)

    def fill(self, pairs: dict[str, str]) -> int:
        """Writes the keys, and returns the revision afterwards."""
        self("import", stdin=json.dumps(pairs))
        return self.revision()

    def grant(self, ttl: int = 1000) -> str:
        return self("lease", "grant", str(ttl)).split()[1]

    def field(self, name: str, prefix: str) -> dict[str, int]:
        pairs = self.json("get", prefix, "--prefix", "--text", "--keys-only").get("kvs", [])
        return {pair["key"]: pair.get(name, 0) for pair in pairs}

    def command(self, *words: str) -> list[str]:
        return [tool("martletctl"), f"--endpoints={self.member.endpoint}", "--command-timeout=60s", *words]


@pytest.fixture
def store(member, tmp_path):
    store = PatientStore(member, tmp_path)
    store("del", "", "--prefix", "--allow-empty")
    return store


@contextlib.contextmanager
def own_store(folder: pathlib.Path, *flags: str, kind: str = "martlet"):
    with Member(kind, ["--bcrypt-cost=4", *flags], release="3.5") as running:
        yield PatientStore(running, folder)


@contextlib.contextmanager
def prompt(store: PatientStore, *words: str):
    """Runs `undo` on a terminal until it asks. Yields a function that answers, or sends a signal, and returns the
    exit code and the output."""
    outer, inner = pty.openpty()
    process = subprocess.Popen(store.command("undo", *words), stdin=inner, stdout=subprocess.PIPE, stderr=inner, text=True,
                               env={"TERM": "dumb"})
    os.close(inner)

    def answer(reply: str | int) -> tuple[int, str]:
        if isinstance(reply, str):
            os.write(outer, reply.encode())
        else:
            process.send_signal(reply)
        output = process.communicate(timeout=SECONDS_MAX)[0]
        return process.returncode, output

    try:
        shown = b""
        while b"[y/N]" not in shown:
            assert select.select([outer], [], [], SECONDS_MAX)[0], shown
            shown += os.read(outer, 4096)
        yield answer
    finally:
        process.kill()
        process.communicate()
        os.close(outer)


GOOD = {"app/a": "1", "app/b": "2", "app/same": "3", "app/touched": "4"}


def spoil(store: PatientStore) -> int:
    """Writes GOOD, and then deletes, changes and adds a key. Returns the revision of GOOD."""
    revision = store.fill({**GOOD, "apple": "old"})
    store("del", "app/a")
    store.fill({"app/b": "20", "app/new": "x", "apple": "new"})
    store("put", "app/touched", "4")
    return revision


def test_it_restores_reverts_and_deletes_in_one_revision(store):
    revision = spoil(store)
    spoiled, base = store.all(), store.revision()
    preview = ["restore  app/a = 1", "revert   app/b = 2 (now 20)", "delete   app/new (now x)",
               f'undo of "app/" to revision {revision}: 1 to restore, 1 to revert, 1 to delete']
    assert store("undo", "app/", f"--rev={revision}", "--dry-run", "--yes").splitlines() == preview
    assert "not a terminal; use --yes" in store.refused("undo", "app/", f"--rev={revision}", stdin="y\n")
    assert store.revision() == base
    assert store("undo", "app/", f"--rev={revision}", "--yes").splitlines() == [
        *preview, f"restored 1, reverted 1, deleted 1; the state before the undo is revision {base}"]
    assert (store.all(), store.revision()) == ({**GOOD, "apple": "new"}, base + 1)
    assert "nothing to change" in store("undo", "app/", f"--rev={revision}")
    store("undo", "app/", f"--rev={base}", "-y")
    assert store.all() == spoiled


def test_deleted_only_and_json(store):
    revision = spoil(store)
    base = store.revision()
    counts = {"restored": 1, "reverted": 0, "deleted": 0, "skipped": 0, "failed": 0}
    assert store.json("undo", "app/", f"--rev={revision}", "--deleted-only", "--yes") == {
        "changes": [{"action": "restore", "key": "app/a", "new": "1"}], "omitted": [], "revision": revision,
        "base_revision": base, "planned": counts, "applied": counts}
    assert store.all("app/") == {**GOOD, "app/b": "20", "app/new": "x"}
    refused = json.loads(store.run("undo", "app/", f"--rev={revision}", "-w", "json").stdout)
    assert "applied" not in refused and refused["changes"] == [
        {"action": "revert", "key": "app/b", "old": "20", "new": "2"}, {"action": "delete", "key": "app/new", "old": "x"}]


@MARTLET_ONLY
@pytest.mark.parametrize("reply", ["\n", "no\n", "\x04", signal.SIGINT])
def test_only_yes_confirms(store, reply):
    revision = spoil(store)
    base = store.revision()
    with prompt(store, "app/", f"--rev={revision}") as answer:
        assert answer(reply)[0] != 0
    assert store.revision() == base


def test_changes_during_the_prompt_are_kept(store):
    revision = store.fill({f"k/{name}": "good" for name in ("created", "changed", "removed", "agreed", "one", "two")})
    store("del", "k/", "--prefix")
    store.fill({"k/changed": "bad", "k/removed": "bad", "k/extra": "bad", "k/gone": "bad"})
    with prompt(store, "k/", f"--rev={revision}") as answer:
        theirs = {"k/created": "theirs", "k/changed": "theirs", "k/extra": "theirs", "k/later": "theirs", "k/agreed": "good"}
        store.fill(theirs)
        store("del", "k/removed")
        store("del", "k/gone")
        base = store.revision()
        store("compact", str(base))
        code, output = answer("y\n")
    assert code == 1
    assert [line.split()[1] for line in output.splitlines() if line.startswith("conflict")] == [
        "k/changed", "k/created", "k/extra", "k/removed"]
    assert (store.all(), store.revision()) == ({**theirs, "k/one": "good", "k/two": "good"}, base + 1)


def test_leases(store):
    leases = {name: store.grant() for name in ("l/lives", "l/revoked", "l/late", "l/renamed")}
    for key, lease in leases.items():
        store("put", key, "old", f"--lease={lease}")
    revision = store.fill({"l/permanent": "old"})
    store("del", "l/", "--prefix")
    store("lease", "revoke", leases["l/revoked"])
    store("lease", "revoke", leases["l/renamed"])
    store("put", "l/renamed", "new")
    store("put", "l/permanent", "old", f"--lease={leases['l/lives']}")
    with prompt(store, "l/", f"--rev={revision}") as answer:
        store("lease", "revoke", leases["l/late"])
        code, output = answer("yes\n")
    assert code == 0, output
    assert [line.split()[1] for line in output.splitlines() if "expired or was revoked" in line] == [
        "l/renamed", "l/revoked", "l/late"]
    assert store.field("lease", "l/") == {"l/lives": int(leases["l/lives"], 16), "l/permanent": 0, "l/renamed": 0}
    assert store.all()["l/renamed"] == "new"


@MARTLET_ONLY
def test_a_lease_id_that_was_granted_again(store):
    def post(path: str, **fields) -> dict:
        done = subprocess.run(["curl", "-s", f"http://{store.member.endpoint.removeprefix('http://')}/v3/{path}", "-d",
                               json.dumps(fields)], capture_output=True, check=True, timeout=SECONDS_MAX)
        return json.loads(done.stdout)

    def put_with_short_lease() -> dict | None:
        post("lease/grant", ID=77, TTL=2)
        return post("kv/put", key=base64.b64encode(b"r/expired").decode(), value="", lease=77).get("header")

    store("put", "r/deleted", "v", f"--lease={store.grant()}")
    # On a slow machine, the lease can expire before the put.
    while not (header := put_with_short_lease()):
        pass
    store("del", "r/deleted")
    eventually("the expiry", lambda: not store.all("r/"))
    assert "ID" in post("lease/grant", ID=77, TTL=1000)
    result = store.json("undo", "r/", f"--rev={header['revision']}", "--yes")
    assert [change.get("reason") for change in result["changes"]] == [None, "lease_replaced"]
    assert store.all() == {"r/deleted": "v"}


def test_keys_of_running_clients_are_left_alone(store):
    former, holder = store.grant(), store.grant()
    store("put", "h/leader", "former", f"--lease={former}")
    store("put", "h/own", "good", f"--lease={holder}")
    revision = store.revision()
    for key in ("h/leader", "h/lock", "h/own"):
        store("put", key, "holder", f"--lease={holder}")
    result = store.json("undo", "h/", f"--rev={revision}", "--yes")
    assert [change.get("reason") for change in result["changes"]] == ["lease_held", "lease_held", None]
    assert store.all() == {"h/leader": "holder", "h/lock": "holder", "h/own": "good"}


def test_a_released_lock_stays_released(store):
    lease = store.grant()
    for key in (f"c/lock/{int(lease, 16):x}", "c/service"):
        store("put", key, "v", f"--lease={lease}")
    revision = store.revision()
    store("del", "c/", "--prefix")
    result = store.json("undo", "c/", f"--rev={revision}", "--yes")
    assert [change.get("reason") for change in result["changes"]] == ["contender", None]
    assert store.all() == {"c/service": "v"}


def test_a_leased_key_at_a_revision_without_a_time(tmp_path):
    with member_without_times(tmp_path) as member:
        store = PatientStore(member, tmp_path)
        revision, before = store.revision(), store.all("leased")
        store("del", "leased")
        store("undo", "leased", f"--rev={revision}", "--yes")
        assert store.all("leased") == before != {}


def test_a_time(store):
    store.fill({"t/a": "good"})
    time.sleep(0.01)
    moment = datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds")
    time.sleep(0.01)
    store("del", "t/a")
    if store.member.kind == "etcd":
        assert "specify a revision" in store.refused("undo", "t/", f"--at={moment}", "--yes")
        return
    assert "--from" in store.refused("undo", "t/", "--at=2001-01-01T00:00:00Z", "--yes")
    store("undo", "t/", f"--at={moment}", "--yes")
    assert store.all() == {"t/a": "good"}


def test_bad_arguments_change_nothing(store):
    revision = spoil(store)
    base = store.revision()
    store("compact", str(base))
    for words, message in [
        (["app/"], "needs --at or --rev"), ([f"--rev={base}"], "one prefix"), (["", f"--rev={base}"], "--allow-empty"),
        (["app/", "--rev=0"], "at least 1"), (["app/", "--rev=1", "--at=1m"], "together"), (["app/", "--at=soon"], "soon"),
        (["app/", "--rev=1", "--from="], "--from is empty"), (["app/", "--rev=1", "--backup-key-file=k"], "requires --from"),
        (["app/", f"--rev={base + 1}"], "in the future"), (["app/", f"--rev={revision}"], "use --from"),
        (["nothing/", f"--rev={revision}"], "has been compacted"),
    ]:
        assert message in store.refused("undo", *words, "--yes"), words
    assert store.revision() == base


@MARTLET_ONLY
def test_names_and_values_cannot_control_the_terminal(store):
    revision = store.fill({"e/\x1b[2J\nrestore  fake": "\x1b]0;x\x07", "e/\u202e": "x" + "é" * 1000})
    expected = store.all()
    store("del", "e/", "--prefix")
    assert store("undo", "e/", f"--rev={revision}", "--yes").splitlines()[:2] == [
        r'restore  "e/\x1b[2J\nrestore  fake" = "\x1b]0;x\a"', rf'restore  "e/\u202e" = x{"é" * 29}... [2.0 kB]']
    assert store.all() == expected


@MARTLET_ONLY
def test_a_short_prefix_leaves_v2_keys_alone(store):
    revision = store.fill({"A": "1", "_etcd/v2//old": "1", "_etcd/v20": "1", "z": "1"})
    store("del", "", "--prefix", "--allow-empty")
    store.fill({"_etcd/v2.import": "finished", "_etcd/v2//new": "1"})
    done = store.run("undo", "", "--allow-empty", f"--rev={revision}", "--yes")
    assert done.returncode == 0 and "v2 API are not included" in done.stderr
    assert set(store.all()) == {"A", "_etcd/v2.import", "_etcd/v2//new", "_etcd/v20", "z"}
    store("undo", "_etcd/v2/", f"--rev={revision}", "--yes")
    assert set(store.all("_etcd/")) == {"_etcd/v2.import", "_etcd/v2//old", "_etcd/v20"}


def test_a_v2_directory(tmp_path):
    directory = tmp_path / "backup"
    with own_store(tmp_path, f"--backup-url=file://{directory}") as store:
        def v2(method: str, path: str) -> dict:
            url = f"http://{store.member.endpoint.removeprefix('http://')}/v2/keys{path}"
            done = subprocess.run(["curl", "-sf", "-X", method, url], capture_output=True, check=True, timeout=SECONDS_MAX)
            return json.loads(done.stdout)["node"]

        def paths(node: dict | None = None) -> list[str]:
            children = (node or v2("GET", "/?recursive=true&quorum=true")).get("nodes", [])
            return [path for child in children for path in (child["key"], *paths(child))]

        backups.wait_for_backup(store.member, directory)
        v2("PUT", "/d/other?value=1")
        v2("PUT", "/d/e/k?value=1")
        undo = ["undo", f"--rev={backups.wait_for_backup(store.member, directory)}", "--yes"]
        v2("DELETE", "/d?recursive=true")
        assert 'use "_etcd/v2/d/e/"' in store.run(*undo, "/d/e").stderr
        for partial in ("_etcd/v2/d", "_etcd/v2/d//", "_etcd/v2/d//other"):
            assert 'use the prefix "_etcd/v2/d/"' in store.refused(*undo, partial)
        assert "nothing to change" in store(*undo, "_etcd/v2/d/never/")
        v2("PUT", "/d?value=file")
        assert "has replaced a directory" in store.refused(*undo, "_etcd/v2/d/e/")
        for source in ([], [f"--from=file://{directory}"]):
            v2("DELETE", "/d?recursive=true")
            store(*undo, *source, "_etcd/v2/d/e/")
            assert paths() == ["/d", "/d/e", "/d/e/k"]
        v2("PUT", "/new/plain/k?value=1")
        v2("PUT", "/new/locks/k?value=1&ttl=1000")
        store(*undo, "_etcd/v2/new/")
        assert paths()[3:] == ["/new", "/new/locks", "/new/locks/k"]


@MARTLET_ONLY
def test_a_closed_output_does_not_stop_it(store):
    revision = spoil(store)
    reading, writing = os.pipe()
    os.close(reading)
    subprocess.run(store.command("undo", "app/", f"--rev={revision}", "--yes"), stdout=writing, check=True, timeout=SECONDS_MAX)
    os.close(writing)
    assert store.all("app/") == GOOD


@pytest.mark.parametrize(("kind", "limit", "is_atomic"), [("martlet", 5, False), ("etcd", 5, False), ("martlet", 300, True)])
def test_the_limit_of_operations(tmp_path, kind, limit, is_atomic):
    with own_store(tmp_path, f"--max-txn-ops={limit}", kind=kind) as store:
        good = {f"m/{number:03}": str(number) for number in range(150)}
        revision = store.fill(good)
        store("del", "m/", "--prefix")
        store("put", "m/zzz", "new")
        output = store("undo", "m/", f"--rev={revision}", "--yes")
        assert "delete   m/zzz" in output and "... and 50 more" in output
        assert store.all() == good
        assert (len(set(store.field("mod_revision", "m/").values())) == 1) == is_atomic


@MARTLET_ONLY
def test_large_values(store):
    """The plan is too large for memory, and each transaction has one key."""
    good = {f"big/{number:02}": chr(65 + number) * 1_500_000 for number in range(9)}
    revision = store.fill(good)
    store("del", "big/", "--prefix")
    store("undo", "big/", f"--rev={revision}", "--yes")
    assert store("get", "big/", "--prefix", "--print-value-only").split() == list(good.values())


def test_a_write_that_is_too_large_with_its_guard(tmp_path):
    with own_store(tmp_path, "--max-request-bytes=4000") as store:
        store.put(**{"s/" + "k" * 1000: "v" * 2500, "s/a": "v" * 3000, "s/z": "v" * 3000})
        revision = store.revision()
        store("del", "s/", "--prefix")
        done = store.run("undo", "s/", f"--rev={revision}", "--yes")
        assert done.returncode == 1 and "--max-request-bytes" in done.stdout and "1 key could not be changed" in done.stderr
        assert set(store.all()) == {"s/a", "s/z"}


@pytest.mark.exhaustive
def test_it_continues_after_an_interrupt(tmp_path):
    count = 1_000_000 if LONG else 400
    with own_store(tmp_path, *([] if LONG else ["--max-txn-ops=2"])) as store:
        for start in range(0, count, 100_000):
            revision = store.fill({f"n/{number:07}": "v" for number in range(start, min(count, start + 100_000))})
        store("del", "n/", "--prefix")
        words = ["undo", "n/", f"--rev={revision}", "--yes"]
        with subprocess.Popen(store.command(*words), stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
            while process.poll() is None and not store("get", "n/0000000"):
                pass
            process.send_signal(signal.SIGINT)
            errors = process.communicate(timeout=SECONDS_MAX)[1]
        # It may have finished first, and then the signal can end it during its exit.
        is_complete = store.json("get", "n/", "--prefix", "--limit=1")["count"] == count
        assert (is_complete and process.returncode in (0, -signal.SIGINT)
                or f"again with --rev {revision}" in errors), errors
        subprocess.run(store.command(*words), stdout=subprocess.DEVNULL, check=True, timeout=10 * SECONDS_MAX)
        assert store.json("get", "n/", "--prefix", "--limit=1")["count"] == count
        assert "nothing to change" in store(*words)


@pytest.fixture(autouse=True)
def saved_values(tmp_path_factory, monkeypatch):
    """Lists the files in which undos keep their values."""
    directory = tmp_path_factory.mktemp("temporary")
    monkeypatch.setenv("XDG_STATE_HOME", str(directory))
    return lambda: list(directory.glob("martlet/undo-*"))


@pytest.mark.exhaustive
def test_a_killed_undo_survives_the_compaction_of_its_revision(tmp_path, saved_values):
    """A limit on the user's rate makes the undo slow enough to be killed after its first transaction."""
    pairs = {f"n/{number:04}": f"value {number}" for number in range(4000)}
    with own_store(tmp_path) as store:
        revision = store.fill(pairs)
        store("del", "n/", "--prefix")
        store("undo", "n/", f"--rev={revision}", "--yes")
        assert saved_values() == []

        store("del", "n/", "--prefix")
        for words in ["user add root:pw", "user grant-role root root", "user add slow:pw", "user grant-role slow root",
                      "limit set --for-user=slow --rate=2", "auth enable"]:
            store(*words.split())
        undo = store.command("--user=slow:pw", "undo", "n/", f"--rev={revision}", "--yes")
        with subprocess.Popen(undo, stdout=subprocess.DEVNULL) as process:
            while process.poll() is None and not store("--user=root:pw", "get", "n/0000"):
                pass
            process.kill()
        store("--user=root:pw", "auth", "disable")
        assert store.all() != pairs
        store("compaction", str(store.revision()))
        store("undo", "n/", f"--rev={revision}", "--yes")
        assert store.all() == pairs and saved_values() == []


def test_it_warns_if_it_cannot_save_the_values(tmp_path, monkeypatch):
    pairs = {f"n/{number:03}": "v" for number in range(300)}
    with own_store(tmp_path) as store:
        revision = store.fill(pairs)
        store("del", "n/", "--prefix")
        monkeypatch.setenv("XDG_STATE_HOME", "/dev/null/state")
        done = subprocess.run(store.command("undo", "n/", f"--rev={revision}", "--yes"), capture_output=True, text=True, check=True)
        assert "may not be repeatable" in done.stderr and store.all() == pairs


def test_a_failed_undo_survives_the_compaction_of_its_revision(tmp_path, saved_values):
    pairs = {f"n/{number:03}": f"value {number}" for number in range(300)}
    with own_store(tmp_path) as store:
        live, ended = store.grant(), store.grant()
        store("put", "n/live", "v", f"--lease={live}")
        store("put", "n/ended", "v", f"--lease={ended}")
        revision = store.fill(pairs)
        store("del", "n/", "--prefix")
        store("limit", "set", "--prefix=n/", "--keys=200")
        undo = ["undo", "n/", f"--rev={revision}", "--yes"]
        assert f"again with --rev {revision}" in store.run(*undo).stderr
        assert [path.stat().st_mode & 0o777 for path in saved_values()] == [0o600]
        store("compaction", str(store.revision()))
        assert store.run(*undo).returncode == 1 and "compacted" in store.refused("undo", "n/1", *undo[2:])
        store("limit", "set", "--prefix=n/", "--keys=400")
        store("put", "n/299", "newer")
        store("lease", "revoke", ended)
        assert "skipped 2" in store(*undo)
        assert store.all() == pairs | {"n/299": "newer", "n/live": "v"} and saved_values() == []
        assert "n/live" in store("lease", "timetolive", live, "--keys")


def test_a_user_with_permission_only_for_the_prefix(tmp_path):
    with own_store(tmp_path) as store:
        own, shared = store.grant(), store.grant()
        for key, lease in [("app/own", own), ("app/shared", shared), ("other", shared)]:
            store("put", key, "v", f"--lease={lease}")
        revision = store.fill({"app/plain": "v", "read/a": "v"})
        for words in ["del app/ --prefix", "del read/a", "user add root:pw", "user grant-role root root", "user add alice:pw",
                      "role add app", "role grant-permission app readwrite app/ --prefix",
                      "role grant-permission app read read/ --prefix", "user grant-role alice app", "auth enable"]:
            store(*words.split())
        undo = ["--user=alice:pw", "undo", f"--rev={revision}", "--yes"]
        done = store.run(*undo, "app/")
        assert done.returncode == 1 and "failed   app/shared (its lease has other keys" in done.stdout, done
        for prefix in ("read/", "other"):
            assert 'alice can write keys with prefix "app/"' in store.refused(*undo, prefix)
        assert store("--user=root:pw", "get", "", "--prefix", "--keys-only").split() == ["app/own", "app/plain", "other"]


@pytest.mark.etcd
@pytest.mark.exhaustive
@MARTLET_ONLY
def test_from_a_backup(store, tmp_path):
    directory, key_file = tmp_path / "backup", tmp_path / "key"
    key_file.write_text(os.urandom(32).hex())
    key_file.chmod(0o600)
    source = [f"--from=file://{directory}", f"--backup-key-file={key_file}"]
    with own_store(tmp_path, f"--backup-url=file://{directory}", source[1]) as primary:
        backups.wait_for_backup(primary.member, directory)
        primary("put", "--", "-\udcff/a", "binary")
        revision = spoil(primary)
        primary("del", "--", "-\udcff/a")
        primary("put", "--", "-other", "new")
        base = backups.wait_for_backup(primary.member, directory)
        primary("compact", str(base))
        undo = ["undo", f"--rev={revision}", "--yes"]
        assert "nothing was changed" in primary.refused(*undo, source[0], "app/")
        assert "nothing was changed" in primary.refused(*undo, f"--from=file://{tmp_path}/none", "app/")
        assert primary.revision() == base
        done = primary.run(*undo, *source, "app/")
        assert done.returncode == 0 and "Warning" not in done.stderr, done
        assert primary.all("app") == {**GOOD, "apple": "new"}
        primary(*undo, *source, "--", "-\udcff")
        assert primary("get", "--prefix", "--print-value-only", "--", "-").split() == ["new", "binary"]
        for kind in ("martlet", "etcd"):
            with sidecars.proxy(primary.member.endpoint, flags=["--namespace=app/"], kind=kind) as proxy:
                assert "through a gRPC proxy" in PatientStore(proxy, tmp_path).refused(*undo, *source, "a"), kind
        assert primary.all("app/") == GOOD
    done = store.run(*undo, *source, "app/")
    assert done.returncode == 0 and "the backup is of cluster" in done.stderr, done
    assert store.all() == GOOD


def test_an_ambiguous_time_means_the_history_of_the_cluster(tmp_path):
    directory = tmp_path / "backup"
    with own_store(tmp_path, f"--backup-url=file://{directory}") as former:
        backups.wait_for_backup(former.member, directory)
    with own_store(tmp_path, f"--backup-url=file://{directory}") as store:
        eventually("the second history", lambda: sum(item.start is None for item in backups.objects(directory)) == 2)
        store.fill({"o/a": "good"})
        moment = store.json("history", "o/a")[0]["time"]
        store("del", "o/a")
        backups.wait_for_backup(store.member, directory)
        done = store.run("undo", "o/", f"--at={moment}", f"--from=file://{directory}", "--yes")
        assert done.returncode == 0 and "this cluster's own" in done.stderr, done
        assert store.all() == {"o/a": "good"}


def page(*keys: str, more: bool = False, revision: int = 5) -> bytes:
    """A short `RangeResponse` with its length."""
    message = bytes([0x0a, 2, 0x18, revision])
    for key in keys:
        message += bytes([0x12, len(key) + 2, 0x0a, len(key)]) + key.encode()
    message += b"\x18\x01" * more
    return struct.pack("<I", len(message)) + message


@MARTLET_ONLY
def test_incomplete_output_of_martletutl_is_not_taken_for_missing_keys(store, tmp_path):
    base = store.fill({"f/a": "", "f/b": "", "f/c": ""})
    # martletctl runs the martletutl in its own directory.
    program, mock = tmp_path / "martletctl", tmp_path / "martletutl"
    try:
        os.link(os.path.realpath(tool("martletctl")), program)
    except OSError:
        shutil.copy(tool("martletctl"), program)

    def undo(output: bytes, ending: str = "exit 0") -> subprocess.CompletedProcess:
        (tmp_path / "output").write_bytes(output)
        mock.write_text(f"#!/bin/sh\ncat '{tmp_path}/output'\n{ending}\n")
        mock.chmod(0o700)
        return subprocess.run([program, *store.command("undo", "f/", "--rev=5", "--yes", f"--from=file://{tmp_path}")[1:]],
                              capture_output=True, text=True, timeout=SECONDS_MAX, check=False)

    first, last = page("f/a", more=True), page("f/b")
    for arguments in [(b"",), (first,), (first + last[:2],), (first + last[:-1],), (first + last + page("f/c"),),
                      (first + page("f/b", revision=6),), (page("f/a", revision=6),), (page("f/b", "f/a"),), (page("g"),),
                      (b"\xff" * 100,), (first + last, "exit 1"), (first + last, "kill -9 $$")]:
        done = undo(*arguments)
        assert done.returncode == 1 and "nothing was changed" in done.stderr, (arguments, done)
    assert store.revision() == base
    assert undo(first + last).returncode == 0
    assert set(store.all()) == {"f/a", "f/b"}
    program.unlink()
