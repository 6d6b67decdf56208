"""`make-mirror` behind many writers, and with a destination that delays a write, has low limits, or has other keys."""

import concurrent.futures
import contextlib
import itertools
import json
import socket
import subprocess
import threading
from collections.abc import Iterator

import pytest
from cluster_load import eventually
from harness import Member
from member_tools import fail, succeed, tool
from sidecars import proxy
from support import fixtures
from support.round_trips import slowly_syncing, syncs
from support.sessions import Session

pytestmark = pytest.mark.slow
sync_program = fixtures.sync_program

FENCE = "martlet-mirror-fence"
ROOT = "--user=root:pw"
LATE = "the late value"


class DelayingRelay:
    """Keeps back the first request that contains `LATE`, and silences its connection, as a paused member does."""

    def __init__(self, port: int):
        self.port = port
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.endpoint = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.delayed: tuple[socket.socket, bytes] | None = None
        self.is_answered = threading.Event()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                server = socket.create_connection(("127.0.0.1", self.port))
                for forward in (self.forward_requests, self.forward_responses):
                    threading.Thread(target=forward, args=(client, server), daemon=True).start()

    def forward_requests(self, client: socket.socket, server: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := client.recv(65536):
                if LATE.encode() in data and not self.delayed:
                    self.delayed = (server, data)
                    return
                server.sendall(data)

    def forward_responses(self, client: socket.socket, server: socket.socket) -> None:
        with contextlib.suppress(OSError), client, server:
            while data := server.recv(65536):
                if self.delayed and server is self.delayed[0]:
                    self.is_answered.set()
                else:
                    client.sendall(data)

    def deliver(self) -> None:
        server, data = self.delayed
        self.is_answered.clear()
        server.sendall(data)
        assert self.is_answered.wait(60)

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


@contextlib.contextmanager
def mirror(source: Member, endpoint: str, *flags: str) -> Iterator[subprocess.Popen]:
    command = [tool("martletctl"), f"--endpoints={source.endpoint}", "make-mirror", endpoint, "--prefix=app/", *flags]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def keys(member: Member, *flags: str) -> set[str]:
    return set(succeed(member, *flags, "get", "", "--prefix", "--keys-only").stdout.split())


def confine(member: Member, permission: str) -> None:
    for command in ("user add root:pw", "user grant-role root root", "user add app:pw", "role add app",
                    f"role grant-permission app {permission} app/ --prefix", "user grant-role app app", "auth enable"):
        succeed(member, *command.split())


@pytest.mark.parametrize(("user", "fence"), [("root", FENCE), pytest.param("app", f"app/{FENCE}", marks=pytest.mark.exhaustive)])
def test_a_late_write_does_not_restore_a_deleted_key(user, fence):
    with Member("martlet") as source, Member("martlet", ["--bcrypt-cost=4"]) as destination, \
            contextlib.closing(DelayingRelay(destination.port)) as relay:
        confine(destination, "readwrite")
        succeed(source, "put", "app/first", "1")
        with mirror(source, relay.endpoint, f"--dest-user={user}:pw"):
            eventually("the copy", lambda: "app/first" in keys(destination, ROOT))
            for command in (["put", "app/key", LATE], ["del", "app/key"], ["put", "app/last", "1"]):
                succeed(source, *command)
            eventually("the last change", lambda: "app/last" in keys(destination, ROOT))
            relay.deliver()
            assert keys(destination, ROOT) == {"app/first", "app/last", fence}


def test_a_user_who_cannot_read_mirrors_until_an_outcome_is_unknown():
    with Member("martlet") as source, Member("martlet", ["--bcrypt-cost=4"]) as destination, \
            contextlib.closing(DelayingRelay(destination.port)) as relay:
        confine(destination, "write")
        succeed(source, "put", "app/first", "1")
        fail(source, "add --merge", "make-mirror", destination.endpoint, "--prefix=app/", "--dest-user=app:pw")
        with mirror(source, relay.endpoint, "--dest-user=app:pw", "--command-timeout=10s", "--merge") as process:
            eventually("the copy", lambda: keys(destination, ROOT) == {"app/first"})
            succeed(source, "put", "app/key", LATE)
            assert process.wait(60) == 1
            assert "needs permission to read" in process.stderr.read()


@pytest.mark.parametrize("limit", ["--max-request-bytes=200000", "--max-txn-ops=4"])
def test_transactions_are_split_to_fit_the_destination(limit):
    with Member("martlet") as source, Member("martlet", [limit]) as destination:
        for number in range(12):
            succeed(source, "put", f"app/{number}", "v" * 100_000)
        with mirror(source, destination.endpoint):
            eventually("the copy", lambda: keys(source) <= keys(destination))


def test_a_mirror_continues_when_others_change_the_fence():
    with Member("martlet") as source, Member("martlet") as destination:
        succeed(destination, "put", FENCE, "")
        with mirror(source, destination.endpoint):
            for number, change in enumerate((["put", FENCE, ""], ["del", FENCE], ["get", FENCE])):
                succeed(source, "put", "app/key", str(number))
                eventually("the change", lambda value=f"app/key\n{number}\n":
                           succeed(destination, "get", "app/key").stdout == value)
                succeed(destination, *change)


def test_a_new_run_leaves_no_deleted_key_unless_it_merges(tmp_path):
    def names(prefix: str, numbers) -> set[str]:
        return {f"{prefix}{number:04}" for number in numbers}

    with Member("martlet") as source, Member("martlet") as destination:
        # Several pages on both sides, with deleted keys at the start, across a page's end, and at the end.
        kept = [*range(1, 400), *range(700, 1499)]
        others = {"other", f"copy/{FENCE}"}
        for member, content in ((source, names("app/", kept)), (destination, names("copy/", range(1500)) | others)):
            (tmp_path / "keys.json").write_text(json.dumps([{"key": key, "value": "v"} for key in content]))
            succeed(member, "import", str(tmp_path / "keys.json"))
        succeed(source, "put", "app/new", "v")
        before = keys(destination)

        fail(source, '302 keys that the source lacks, such as "copy/0000"',
             "make-mirror", destination.endpoint, "--prefix=app/", "--dest-prefix=copy/")
        fail(source, "would empty the destination", "make-mirror", destination.endpoint, "--prefix=typo/", "--dest-prefix=copy/",
             "--delete")
        fail(source, "is in the future", "make-mirror", destination.endpoint, "--rev=99999")
        assert keys(destination) == before
        with mirror(source, destination.endpoint, "--dest-prefix=copy/", "--merge"):
            eventually("the merged copy", lambda: keys(destination) == before | {"copy/new"})
        with mirror(source, destination.endpoint, "--dest-prefix=copy/", "--delete"):
            eventually("the exact copy", lambda: keys(destination) == names("copy/", kept) | {"copy/new"} | others)
        succeed(source, "put", "app/last", "v")
        with mirror(source, destination.endpoint, "--dest-prefix=copy/"):
            eventually("a run without surplus keys", lambda: "copy/last" in keys(destination))


def test_a_mirror_does_not_overlap_its_source():
    with Member("martlet") as source:
        succeed(source, "put", "app/key", "v")
        for flags in ([], ["--dest-prefix=app/copy/", "--merge"], ["--no-dest-prefix", "--delete"], ["--rev=1"]):
            fail(source, "overlaps the source", "make-mirror", source.endpoint, "--prefix=app/", *flags)
        assert keys(source) == {"app/key"}
        # The same cluster and prefix, but other keys.
        with proxy(source.endpoint, flags=["--namespace=other/"]) as sidecar, mirror(source, sidecar.endpoint):
            eventually("the copy", lambda: keys(source) == {"app/key", "other/app/key"})


def transact(session: Session, *names: str, value: str = "") -> None:
    puts = [{"request_put": {"key": f"app/{name}".encode(), "value": value.encode()}} for name in names]
    session.call(session.kv.Txn, session.pb.TxnRequest(success=puts))


def transactions(member: Member) -> list[list[tuple[bytes, bytes]]]:
    """The keys and values that each revision has written."""
    session = Session(member)
    last = session.get("any").header.revision
    request = session.pb.WatchRequest(create_request={"key": b"app/", "range_end": b"app0", "start_revision": 1})
    revisions: dict[int, list[tuple[bytes, bytes]]] = {}
    for response in session.stubs.WatchStub(session.channel).Watch(iter([request]), timeout=60):
        for event in response.events:
            revisions.setdefault(event.kv.mod_revision, []).append((event.kv.key, event.kv.value))
        if last in revisions:
            break
    return list(revisions.values())


@pytest.mark.usefixtures("stubs")
@pytest.mark.parametrize("operations_max", [128, pytest.param(20, marks=pytest.mark.exhaustive)])
def test_whole_revisions_of_many_writers_share_transactions(sync_program, operations_max):
    with slowly_syncing(sync_program) as source, slowly_syncing(sync_program, f"--max-txn-ops={operations_max}") as destination:
        session = Session(source)
        transact(session, "first")
        with mirror(source, destination.endpoint), concurrent.futures.ThreadPoolExecutor(64) as pool:
            eventually("the copy", lambda: keys(destination) == {"app/first"})
            before = syncs(destination)
            list(pool.map(lambda n: transact(session, *(f"{n % 100}/{name}" for name in "abc"), value=str(n)), range(400)))
            transact(session, "last")
            eventually("the last change", lambda: "app/last" in keys(destination))
            assert syncs(destination) - before < 200
        originals, copies = transactions(source), transactions(destination)
        assert list(itertools.chain(*copies)) == list(itertools.chain(*originals))
        assert set(itertools.accumulate(map(len, copies))) <= set(itertools.accumulate(map(len, originals)))


@pytest.mark.usefixtures("stubs")
def test_the_revisions_before_a_rejected_one_are_written():
    with Member("martlet") as source, Member("martlet") as destination:
        session = Session(source)
        for number in range(30):
            transact(session, f"{number:02}/a", f"{number:02}/b")
        succeed(destination, "limit", "set", "--prefix=app/", "--keys=23")
        fail(source, "allows 23 keys", "make-mirror", destination.endpoint, "--prefix=app/", "--rev=1")
        assert keys(destination) == {f"app/{number:02}/{name}" for number in range(11) for name in "ab"}
