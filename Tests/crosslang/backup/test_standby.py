"""A standby follows a backup, serves reads and watches, rejects everything else, and can be promoted."""

import contextlib
import json
import os
import pathlib
import pty
import queue
import shutil
import signal
import subprocess
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import backups
import damage
import grpc
import pytest
import s3_servers
from cluster_load import API, Load, eventually
from console import Console, base64_of
from harness import START_SECONDS, Member, etcd_program, etcdctl, free_port
from member_tools import fail, martletctl, rows, settings, succeed, tool, wait_for_log
from support import fixtures
from support.load_clients import repeating
from support.slow_sync import FaultyDisk
from support.status import Operator, remedy

sync_program = fixtures.sync_program
pytestmark = pytest.mark.slow

RAISE = 1_000_000_000
PROMOTE = ("standby", "promote", "--yes")
NOT_FOLLOWING = "the standby cannot follow the backup"


class Site:
    """A primary of one member with its backup, and the members that a test adds."""

    def __init__(self, folder: pathlib.Path, stack: contextlib.ExitStack):
        self.folder, self.stack = folder, stack
        self.backup = folder / "backup"
        self.backup.mkdir()
        self.url = f"file://{self.backup}"
        self.primary = self.member("primary", f"--backup-url={self.url}")

    def member(self, name: str, *flags: str) -> Member:
        member = Member("martlet", ["--bcrypt-cost=4", *flags], name=name)
        self.stack.callback(member.close)
        return member

    def standby(self, *flags: str, url: str | None = None) -> Member:
        return self.member("standby", f"--standby-of={url or self.url}", *flags)

    def put(self, key: str, value: str = "v", *flags: str) -> int:
        """Returns the revision, once it is in the backup."""
        succeed(self.primary, *flags, "put", key, value)
        return backups.wait_for_backup(self.primary, self.backup, *flags)

    def mirror(self) -> str:
        """Adds the backup's new objects to a second directory, which keeps the deleted ones. Returns its URL."""
        for item in backups.objects(self.backup):
            target = self.folder / "mirror" / item.path.relative_to(self.backup)
            target.parent.mkdir(parents=True, exist_ok=True)
            if not target.exists():
                os.link(item.path, target)
        return f"file://{self.folder}/mirror"

    def segments_after(self, revision: int) -> list[backups.BackupObject]:
        return [item for item in backups.objects(self.backup)
                if item.start is not None and item.revision > revision]


@pytest.fixture
def site(tmp_path):
    with contextlib.ExitStack() as stack:
        yield Site(tmp_path, stack)


def report(standby: Member, *flags: str) -> dict:
    done = martletctl(standby, *flags, "standby", "status", "-w", "json", check=False)
    assert done.stdout, done.stderr
    return json.loads(done.stdout)["report"]


def wait_for(standby: Member, revision: int, *flags: str) -> None:
    eventually(f"revision {revision} at the standby",
               lambda: report(standby, *flags)["applied"]["revision"] >= revision)


def wait_for_problem(standby: Member, text: str) -> None:
    eventually(text, lambda: text in report(standby).get("failure", ""))


def value(member: Member, key: str, *flags: str) -> str:
    return succeed(member, *flags, "get", key, "--consistency=s", "--print-value-only").stdout.strip()


def header(member: Member) -> dict:
    return json.loads(succeed(member, "get", "any", "--consistency=s", "-w", "json").stdout)["header"]


def refusal(member: Member) -> str:
    """The log of a start that must fail."""
    pathlib.Path(member.log_path).unlink(missing_ok=True)
    assert member.start(wait=False).process.wait(START_SECONDS) != 0
    return member.log()


def http(member: Member, method: str, path: str, body: str | None = None) -> tuple[int, str]:
    request = urllib.request.Request(f"http://{member.endpoint}{path}", body and body.encode(), method=method)
    try:
        with urllib.request.urlopen(request, timeout=30) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


@contextlib.contextmanager
def watching(api: API, member: Member, start: int):
    """Yields a function that returns the next event of all keys. The watch requires a leader, as etcdctl's does."""
    requests = queue.Queue()
    requests.put(api.pb.WatchRequest(create_request=api.pb.WatchCreateRequest(
        key=b"\0", range_end=b"\0", start_revision=start)))
    with api.patient(member) as channel:
        responses = api.grpc.WatchStub(channel).Watch(
            iter(requests.get, None), metadata=[("hasleader", "true")], timeout=300)
        assert next(responses).created
        events = (event for response in responses for event in response.events)
        try:
            yield lambda: next(events)
        finally:
            requests.put(None)


@pytest.mark.usefixtures("stubs")
def test_follows_under_load_and_across_restarts(site):
    api = API()
    standby = site.standby().start(wait=False)
    eventually("the reason to wait", lambda: "waiting for a base snapshot" in standby.log())
    assert not standby.is_healthy()
    site.primary.start()
    with Load(api, [site.primary], clients=2) as load:
        standby.wait_until_healthy()
        for stop in (standby.kill, standby.stop):
            load.wait_for_progress()
            wait_for(standby, backups.revision(site.primary))
            seen = header(standby)["revision"]
            stop()
            assert header(standby.start())["revision"] >= seen
    last = site.put("last")
    wait_for(standby, last)
    assert backups.hash_at(standby, last) == backups.hash_at(site.primary, last)
    with watching(api, standby, 2) as copied, watching(api, site.primary, 2) as original:
        site.put("live")
        while (event := original()).kv.key != b"live":
            assert copied() == event
        assert copied() == event
    eventually("the metric", lambda: damage.metrics(standby)["martlet_standby_following"] == 1)


def test_serves_reads_and_rejects_the_rest(site):
    site.primary.flags.append("--enable-v2")
    site.primary.start()
    assert http(site.primary, "PUT", "/v2/keys/old?value=two")[0] == 201
    revision = site.put("a", "1")
    standby = site.standby("--enable-v2").start()
    assert etcdctl(standby, "get", "a", "--consistency=s").stdout == "a\n1\n"
    with subprocess.Popen([etcd_program("etcdctl"), f"--endpoints={standby.endpoint}", "watch", "a",
                           f"--rev={revision}"], stdout=subprocess.PIPE, text=True) as watch:
        try:
            assert [watch.stdout.readline() for _ in range(3)] == ["PUT\n", "a\n", "1\n"]
        finally:
            watch.kill()
    assert [row[2:5] for row in rows(standby)] == [["standby", standby.peer_url, f"http://{standby.endpoint}"]]
    assert "errors" not in json.loads(succeed(standby, "endpoint", "status", "-w", "json").stdout)[0]["Status"]
    assert "is a standby\n" in succeed(standby, "snapshot", "save", "--allow-stale", str(site.folder / "snapshot.db")).stderr
    succeed(standby, "scrub")
    assert "read-only standby" in succeed(standby, "status").stdout
    assert "[+]following ok" in damage.get(standby, "/readyz?verbose")[1]

    for name, words in {
        "linearizable reads": ["get", "a"], "Put": ["put", "a", "2"], "DeleteRange": ["del", "a"],
        "Compact": ["compaction", "1"], "LeaseGrant": ["lease", "grant", "60"], "RoleAdd": ["role", "add", "r"],
        "MemberAdd": ["member", "add", "m", f"--peer-urls={site.primary.peer_url}"], "Alarm": ["alarm", "disarm"],
    }.items():
        fail(standby, f"standby and does not serve {name}", *words)
    assert "does not serve a Txn" in etcdctl(standby, "txn", stdin="\nput a 2\n\n\n", check=False).stderr
    read = '{"success":[{"request_range":{"key":"YQ==","serializable":true}}]}'
    assert '"value":"MQ=="' in http(standby, "POST", "/v3/kv/txn", read)[1]
    assert "does not serve Put" in http(standby, "POST", "/v3/kv/put", '{"key":"YQ=="}')[1]
    assert '"value":"two"' in http(standby, "GET", "/v2/keys/old")[1]
    assert "standby" in http(standby, "GET", "/v2/keys/old?quorum=true")[1]
    status, text = http(standby, "PUT", "/v2/keys/old?value=three")
    assert status == 403 and "standby" in json.loads(text)["message"]
    assert value(standby, "a") == "1"
    fail(site.primary, "not a standby", *PROMOTE)

    standby.stop()
    done = subprocess.run([tool("martletutl"), "recover", "--yes", f"--data-dir={standby.directory}/data"],
                          capture_output=True, text=True, check=False)
    assert done.returncode != 0 and "directory of a standby" in done.stderr
    standby.flags = []
    assert "start it with --standby-of" in refusal(standby)
    site.primary.stop()
    site.primary.flags = [f"--standby-of={site.url}"]
    assert "a standby needs an empty one" in refusal(site.primary)


def test_read_only_commands_fall_back_to_serializable_reads(site):
    site.primary.start()
    leases = [succeed(site.primary, "lease", "grant", "3000").stdout.split()[1] for _ in range(2)]
    succeed(site.primary, "put", "app/ended", "v", f"--lease={leases[0]}")
    succeed(site.primary, "put", "app/leased", "v", f"--lease={leases[1]}")
    first = site.put("app/a", "1")
    succeed(site.primary, "lease", "revoke", leases[0])
    succeed(site.primary, "del", "app/leased")
    site.put("app/a", "2")
    standby = site.standby().start()
    for words in ("history app/a", "export app/", f"export app/ --rev={first}", "ls app/", "search 2 app/",
                  f"diff app/ --rev={first}", "usage", f"undo app/ --rev={first} --dry-run"):
        done = martletctl(standby, *words.split(), check=False)
        assert done.stderr.count("is a standby, so the data may be stale") == 1, (words, done.stderr)
        assert "Error" not in done.stderr and done.stdout, (words, done.stderr)
        if words.split()[0] in ("export", "diff", "ls"):
            eventually(words, lambda w=words, d=done: martletctl(site.primary, *w.split(), check=False).stdout == d.stdout)
    assert "may be stale" in martletctl(standby, "endpoint", "hashkv", "--at=0s").stderr
    assert "remaining(3000s)" in martletctl(standby, "lease", "timetolive", leases[1]).stdout
    fail(standby, "does not have the lease", "lease", "timetolive", leases[0])
    for words in ("cp app/a app/b", "mv app/a app/b", f"undo app/ --rev={first} --yes"):
        assert "may be stale" not in fail(standby, "this member is a", *words.split()).stderr

    with Console(f"--endpoints={standby.endpoint}") as console:
        console.let_in()
        assert console.call("key", key=base64_of("app/a"))[1]["key"]["value"] == base64_of("2")
        assert console.call("about")[1]["isReadOnly"]
        assert console.call("leases")[1]["count"] == 1
        assert console.call("put", key=base64_of("new"), value="", modRevision=0)[0] == 403

    with subprocess.Popen([tool("martletctl"), f"--endpoints={standby.endpoint}", "make-mirror", "--prefix=app/",
                           "--dest-prefix=copy/", site.primary.endpoint], stderr=subprocess.DEVNULL) as mirror:
        try:
            eventually("the copy", lambda: value(site.primary, "copy/a") == "2")
        finally:
            mirror.kill()


@contextlib.contextmanager
def hanging_bucket(folder: pathlib.Path, monkeypatch):
    """Serves a directory as a bucket. Yields an event, and responds only once that is set."""
    released = threading.Event()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            released.wait()
            url = urllib.parse.urlsplit(self.path)
            query = dict(urllib.parse.parse_qsl(url.query))
            body = listing(query) if query else (folder / urllib.parse.unquote(url.path).split("/", 2)[2]).read_bytes()
            with contextlib.suppress(OSError):
                self.send_response(200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

    def listing(query: dict[str, str]) -> bytes:
        sizes = {str(item.path.relative_to(folder)): item.path.stat().st_size for item in backups.objects(folder)}
        if "delimiter" in query:
            parts = [f"<CommonPrefixes><Prefix>{path.name}/</Prefix></CommonPrefixes>" for path in folder.iterdir()]
        else:
            parts = [f"<Contents><Key>{key}</Key><Size>{sizes[key]}</Size></Contents>" for key in sorted(sizes)
                     if key.startswith(query.get("prefix", "")) and key > query.get("start-after", "")]
        return f"<ListBucketResult><IsTruncated>false</IsTruncated>{''.join(parts)}</ListBucketResult>".encode()

    with ThreadingHTTPServer(("127.0.0.1", free_port()), Handler) as server:
        for name, text in s3_servers.S3Server(server.server_port, "id", "secret").environment().items():
            monkeypatch.setenv(name, text)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield released
        finally:
            released.set()
            server.shutdown()


@pytest.mark.exhaustive
def test_its_own_hung_disk_is_named_but_not_at_once(site, sync_program):
    """A failure takes the standby out of a load balancer, which a short hang must not do."""
    site.primary.start()
    revision, standby = site.put("a"), site.standby()
    disk = FaultyDisk(standby, sync_program)
    wait_for(standby.start(), revision)
    with disk.being("hung"):
        begin = time.monotonic()
        revision = site.put("b")
        failure = eventually("a failure", lambda: report(standby).get("failure"))
        assert "write to the log" in failure and time.monotonic() - begin > 5
    wait_for(standby, revision)


def test_hanging_target_and_abandoned_promotions(site, monkeypatch):
    site.primary.start()
    site.put("a")
    site.primary.stop()
    standby, forced = site.standby().start(), site.standby().start()
    with hanging_bucket(site.backup, monkeypatch) as released:
        for member in (standby, forced):
            member.stop()
            member.flags = [f"--standby-of=s3://{s3_servers.BUCKET}"]
            member.start(wait=False)
        assert eventually("a report", lambda: report(standby)).get("failure")
        assert damage.get(standby, "/health")[0] == 503
        assert "Healthy" not in martletctl(standby, "status", check=False).stdout

        with subprocess.Popen([tool("martletctl"), f"--endpoints={standby.endpoint}", "standby", "promote", "-y"],
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as promotion:
            assert any("Waiting for the standby to read" in line for line in promotion.stderr)
            wait_for_problem(standby, "a promotion is in progress")
            promotion.send_signal(signal.SIGINT)
            assert "outcome of the promotion is unknown" in promotion.stderr.read()
        eventually("the cancellation", lambda: damage.logged(standby, "cancelled the promotion"))
        fail(standby, "outcome of the promotion is unknown", "--command-timeout=500ms", *PROMOTE)
        eventually("no pending promotion", lambda: "promotion" not in report(standby)["failure"])

        eventually("the other standby", lambda: report(forced))
        assert "was not applied" in martletctl(forced, *PROMOTE, "--force").stderr
        fail(forced, "not a standby: it was promoted at 2", "standby", "status")

        eventually("a warning", lambda: damage.logged(standby, "target does not respond"))
        remedy(standby, NOT_FOLLOWING, {"Check the target": lambda _: released.set()})
        eventually("the recovery", lambda: "responds again" in standby.log() or "backup again" in standby.log())
        standby.wait_until_healthy()
        fail(standby, "does not serve Put", "put", "split", "v")
        assert not damage.logged(standby, "promoting the standby")


@pytest.mark.usefixtures("stubs")
def test_authentication_and_encryption(site):
    api, root = API(), "--user=root:secret"
    keys = [site.folder / name for name in ("backup.key", "own.key")]
    for key in keys:
        key.write_text(os.urandom(32).hex())
    site.primary.flags.append(f"--backup-key-file={keys[0]}")
    site.primary.start()
    site.put("app/a", "plain-text-marker")
    assert "wrong key" in refusal(site.standby(f"--encryption-key-file={keys[1]}"))
    standby = site.standby(f"--backup-key-file={keys[0]}", f"--encryption-key-file={keys[1]}").start()

    # With a second member in the list, the primary's logins are log entries, and so reach the standby.
    succeed(site.primary, "member", "add", "other", "--learner", f"--peer-urls={standby.peer_url}")
    for words in ("user add root:secret", "user grant-role root root", "user add app:word", "role add app",
                  "role grant-permission app read app/ --prefix", "user grant-role app app", "auth enable"):
        succeed(site.primary, *words.split())
    with api.patient(site.primary) as channel:
        token = api.grpc.AuthStub(channel).Authenticate(
            api.pb.AuthenticateRequest(name="root", password="secret"), timeout=60).token
    wait_for(standby, site.put("other", "v", root), root)
    with api.patient(standby) as channel, pytest.raises(grpc.RpcError, match="invalid auth token"):
        api.grpc.KVStub(channel).Range(api.pb.RangeRequest(key=b"other", serializable=True),
                                       metadata=[("token", token)], timeout=60)
    assert value(standby, "app/a", "--user=app:word") == "plain-text-marker"
    fail(standby, "permission denied", "--user=app:word", "get", "other", "--consistency=s")
    assert succeed(standby, "--user=app:word", "ls").stdout == "app/\n"
    fail(standby, "user name is empty", "get", "app/a", "--consistency=s")
    fail(standby, "permission denied", "--user=app:word", *PROMOTE)
    fail(standby, "require the role root", "--user=app:word", "standby", "status")
    site.primary.stop()
    martletctl(standby, root, *PROMOTE)
    succeed(standby, root, "put", "new", "v")
    standby.stop()
    assert "\nencrypted\n" in (damage.folder(standby) / "IDENTITY").read_text()
    assert not any(b"plain-text-marker" in content for content in damage.contents(standby).values())
    assert value(standby.start(), "app/a", "--user=app:word") == "plain-text-marker"


def test_bad_objects_and_damaged_files(site):
    site.primary.start()
    first = site.put("a", "1")
    standby = site.standby().start()
    standby.stop()
    site.put("a", "2")
    last = site.put("b", "3")
    site.primary.stop()
    segment = site.segments_after(first)[0].path
    intact = segment.read_bytes()

    segment.write_bytes(intact[:60] + bytes([intact[60] ^ 1]) + intact[61:])
    wait_for_problem(standby.start(wait=False), f"{segment.name} is damaged")
    assert value(standby, "a") == "1"
    wait_for_log(standby, "cannot follow the backup")
    assert damage.get(standby, "/readyz")[0] == 503
    assert damage.get(standby, "/health?serializable=true")[0] == 200
    assert martletctl(standby, "standby", "status", check=False).returncode == 1
    assert "add --force" in fail(standby, "is damaged", *PROMOTE).stderr
    segment.unlink()
    fail(standby, f"lacks the changes after revision {first}", *PROMOTE)
    (site.folder / "whole").write_bytes(intact)
    remedy(standby, NOT_FOLLOWING, {"Check the target": lambda _: (site.folder / "whole").rename(segment)})
    wait_for(standby, last)

    standby.stop()
    damage.ruin(damage.store(standby))
    assert value(standby.start(), "b") == "3"
    assert damage.repairs(standby) == {"store": 1}
    damage.ruin(min((damage.folder(standby) / "log").glob("*.log")))
    martletctl(standby, "scrub", check=False)
    eventually("a repair of the running standby", lambda: damage.repairs(standby) == {"store": 1, "log": 1})
    eventually("the data", lambda: value(standby, "b") == "3")
    Operator(standby).wait_until_healthy()

    site.backup.rename(site.folder / "unmounted")
    fail(standby, "cannot read the rest of the backup", *PROMOTE)
    Operator(standby).wait_for_problem(NOT_FOLLOWING)
    assert "was not applied" in martletctl(standby, *PROMOTE, "--force", "--keep-revision").stderr
    assert backups.revision(standby) == last
    assert value(standby, "a", f"--rev={first}") == "1"


@pytest.mark.usefixtures("stubs")
def test_continues_from_a_later_base(site):
    """The standby reads a copy of the backup, which lacks the segments up to the second base snapshot."""
    site.primary.start()
    first = site.put("a")
    standby = site.standby(url=site.mirror()).start()
    with watching(API(), standby, first + 1) as next_event:
        missed = site.put("missed")
        site.primary.stop()
        for item in backups.objects(site.backup):
            item.path.unlink()
        site.primary.start()
        eventually("a new base", lambda: backups.latest_revision(site.backup) >= missed)
        last = site.put("b")
        site.mirror()
        assert [next_event().kv.key for _ in range(2)] == [b"missed", b"b"]
    eventually("the second base", lambda: len(damage.logged(standby, "applied snapshot")) >= 2)
    assert backups.hash_at(standby, last) == backups.hash_at(site.primary, last)


def test_stops_at_a_segment_from_another_line_of_history(site):
    """The primary and its backup are rolled back to copies of their files, and continue with other writes."""
    site.primary.start()
    site.put("a", "common")
    site.primary.stop()
    places = {damage.folder(site.primary): site.folder / "old-member", site.backup: site.folder / "old-backup"}
    for place, saved in places.items():
        copy_sparsely(place, saved)
    site.primary.start()
    site.put("a", "left")
    site.primary.stop()
    standby = site.standby(url=site.mirror()).start()
    for place, saved in places.items():
        shutil.rmtree(place)
        shutil.move(saved, place)
    site.primary.start()
    end = report(standby)["applied"]["index"]
    while backups.objects(site.backup)[-1].index <= end:
        site.put("b", "right")
    site.primary.stop()
    site.mirror()
    wait_for_problem(standby, " instead of ")
    standby.kill()
    wait_for_problem(standby.start(wait=False), " instead of ")
    Operator(standby).wait_for_problem(NOT_FOLLOWING)
    fail(standby, "cannot read the rest of the backup", *PROMOTE)
    assert value(standby, "a") == "left"


@pytest.mark.long
def test_follows_a_bucket_and_is_promoted_without_it(site, monkeypatch):
    with s3_servers.s3_server() as s3:
        for name, text in s3.environment().items():
            monkeypatch.setenv(name, text)
        site.primary.flags = [f"--backup-url={s3.url('site')}"]
        site.primary.start()
        standby = site.standby(url=s3.url("site")).start()
        succeed(site.primary, "put", "a", "1")
        wait_for(standby, backups.revision(site.primary))
        site.primary.kill()
    fail(standby, "cannot read the rest of the backup", *PROMOTE)
    martletctl(standby, *PROMOTE, "--force")
    assert value(standby, "a") == "1"


@pytest.mark.exhaustive
def test_promotion(site):
    site.primary.start()
    lease = succeed(site.primary, "lease", "grant", "3000").stdout.split()[1]
    succeed(site.primary, "put", "leased", "v", f"--lease={lease}")
    site.put("a", "1")
    standby, second = site.standby(f"--backup-url={site.url}").start(), site.standby().start()
    old, old_url = header(standby), report(standby)["url"]
    fail(standby, "use --yes", "standby", "promote")
    assert promote_on_terminal(standby, "n").returncode == 1
    last = site.put("a", "2")
    site.primary.stop()
    assert len({item.history for item in backups.objects(site.backup)}) == 1

    done = promote_on_terminal(standby, "y")
    assert "Behind:" in done.stdout and f"begins at revision {backups.revision(standby)}" in done.stdout, done.stderr
    assert header(standby)["cluster_id"] != old["cluster_id"]
    assert value(standby, "a") == "2"
    fail(standby, "has been compacted", "get", "a", f"--rev={last}")
    assert "leased" in succeed(standby, "lease", "timetolive", lease, "--keys").stdout
    succeed(standby, "put", "a", "3")

    joiner = site.member("joiner", "--initial-cluster-state=existing")
    added = succeed(standby, "member", "add", "joiner", "--learner", f"--peer-urls={joiner.peer_url}")
    joiner.initial_cluster = settings(added.stdout)["ETCD_INITIAL_CLUSTER"]
    joiner.start(wait=False)
    eventually("the joiner has the data", lambda: value(joiner, "a") == "3")
    standby.kill()
    assert value(standby.start(), "a") == "3"
    wait_for_log(standby, "--standby-of is ignored")

    # The new cluster has begun a history of its own, which no standby mistakes for the old one.
    wait_for_problem(second, "newer history")
    Operator(second).wait_for_problem(NOT_FOLLOWING)
    assert value(second, "a") == "2"
    log = refusal(site.standby())
    assert "several histories" in log and old_url in log
    assert value(site.standby(url=old_url).start(), "a") == "2"


def promote_on_terminal(standby: Member, answer: str) -> subprocess.CompletedProcess:
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, f"{answer}\n".encode())
        return subprocess.run([tool("martletctl"), f"--endpoints={standby.endpoint}", "standby", "promote"],
                              stdin=terminal, capture_output=True, text=True, timeout=360, check=False)
    finally:
        os.close(keyboard)
        os.close(terminal)


def test_interrupted_promotion_is_completed(site):
    """Assembles the directories that a crash leaves after each step, from the files before and after a promotion."""
    site.primary.start()
    last = site.put("a")
    standby = site.standby().start()
    site.primary.stop()
    backup_end = max(item.index for item in backups.objects(site.backup))
    eventually("the whole backup", lambda: report(standby)["applied"]["index"] == backup_end)
    standby.stop()
    live = damage.folder(standby)
    before = shutil.move(live, site.folder / "before")
    copy_sparsely(before, live)
    martletctl(standby.start(), *PROMOTE)
    cluster = header(standby)["cluster_id"]
    standby.stop()
    after = shutil.move(live, site.folder / "after")

    for done, removed in (([], []), (["db"], []), (["db"], ["log"]), (["db", "log"], [])):
        copy_sparsely(before, live)
        shutil.copy(after / "STANDBY", live)
        # The copy has split the store's second name from the store, which a crash cannot do.
        shutil.rmtree(live / "snap")
        for name in done + removed:
            shutil.rmtree(live / name)
        for name in done:
            copy_sparsely(after / name, live / name)
        now = header(standby.start())
        assert now["cluster_id"] == cluster and now["revision"] > last + RAISE
        succeed(standby, "put", "b", "v")
        standby.kill()
        shutil.rmtree(live)
        standby.flags = []


def copy_sparsely(source: pathlib.Path, target: pathlib.Path) -> None:
    """Copies a directory without the space that its files have reserved."""
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


@pytest.mark.exhaustive
def test_kills_during_promotion(site):
    site.primary.start()
    last = site.put("a")
    site.primary.stop()
    for attempt in range(40 if os.environ.get("MARTLET_LONG") else 2):
        standby = site.standby().start()
        record = damage.folder(standby) / "STANDBY"
        with subprocess.Popen([tool("martletctl"), f"--endpoints={standby.endpoint}", *PROMOTE],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as promotion:
            if attempt % 2:
                eventually("the decision", lambda path=record: "promoted" in path.read_text(), pause=0.001)
            time.sleep(0.004 * attempt)
            standby.kill()
            promotion.kill()
        is_decided = "promoted" in record.read_text()
        standby.start()
        if not is_decided:
            martletctl(standby, *PROMOTE)
        assert backups.revision(standby) > last + RAISE
        assert value(standby, "a") == "v"
        standby.close()


def test_a_promotion_is_refused_while_the_primary_runs(site):
    site.primary.start()
    standby = site.standby()
    wait_for(standby.start(), site.put("a"))
    assert "--allow-running-primary" in fail(standby, 'is still running, with "primary"', *PROMOTE).stderr

    # A primary that the standby cannot reach shows itself only in the backup.
    succeed(site.primary, "member", "update", "primary", f"--peer-urls=http://127.0.0.1:{free_port()}")
    wait_for(standby, site.put("b"))
    with repeating(lambda: succeed(site.primary, "put", "c", "v"), pause=0.1):
        fail(standby, "its backup is growing", *PROMOTE)
        martletctl(standby, *PROMOTE, "--allow-running-primary")
    succeed(standby, "put", "d", "v")
