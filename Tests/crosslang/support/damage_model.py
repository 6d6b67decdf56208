"""Clients that compare every response of a member with a model, while its files are damaged.

The write of each revision is a function of that revision, so the whole history is known in
advance, also when the outcome of a write is not.
"""

import collections
import functools
import os
import queue
import random
import threading

import damage
import grpc
from cluster_load import API, CHANNEL_OPTIONS, eventually
from harness import Cluster, Member
from typing_extensions import Self

# The first revisions write keys that never change again. Later ones write the hot keys in turn.
FIRST, FIRST_HOT, HOT_COUNT = 2, 100, 20
LEASE = 77
ROOT = ("root", "secret")
ALL = {"key": b"k", "range_end": b"l"}
CALL_SECONDS = 60


def key(revision: int) -> bytes:
    if revision < FIRST_HOT:
        return b"k/cold/%03d" % revision
    return b"k/hot/%02d" % ((revision - FIRST_HOT) % HOT_COUNT)


@functools.lru_cache(maxsize=4096)
def pair(revision: int) -> tuple:
    """The pair that a revision writes: small or large, compressible or not, some with a lease."""
    rng = random.Random(revision)
    size = rng.choice([20, 20, 300, 1500, 6000])
    value = rng.randbytes(size) if rng.random() < 0.5 else (b"%d," % revision * size)[:size]
    version = max(revision - FIRST_HOT, 0) // HOT_COUNT + 1
    created = revision - (version - 1) * HOT_COUNT
    return key(revision), created, revision, version, value, LEASE if revision % 3 == 0 else 0


def state(revision: int) -> list[tuple]:
    cold = range(FIRST, min(revision + 1, FIRST_HOT))
    hot = range(max(FIRST_HOT, revision - HOT_COUNT + 1), revision + 1)
    return sorted(map(pair, [*cold, *hot]))


def fields(kv) -> tuple:
    return kv.key, kv.create_revision, kv.mod_revision, kv.version, kv.value, kv.lease


class Session:
    """A connection to a member as root, which logs in again when its token has become invalid."""

    def __init__(self, api: API, member: Member):
        import integrity_pb2
        import integrity_pb2_grpc
        self.pb, self.stubs = api.pb, api.grpc
        self.channel = grpc.insecure_channel(member.endpoint, options=CHANNEL_OPTIONS)
        self.kv = api.grpc.KVStub(self.channel)
        self.maintenance = api.grpc.MaintenanceStub(self.channel)
        self.scrub = functools.partial(
            self.call, integrity_pb2_grpc.IntegrityStub(self.channel).Scrub,
            integrity_pb2.ScrubRequest())
        self.metadata: list[tuple[str, str]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_) -> None:
        self.channel.close()

    def log_in(self) -> None:
        request = self.pb.AuthenticateRequest(name=ROOT[0], password=ROOT[1])
        response = self.stubs.AuthStub(self.channel).Authenticate(request, timeout=CALL_SECONDS)
        self.metadata = [("token", response.token)]

    def call(self, method, request):
        try:
            return method(request, metadata=self.metadata, timeout=CALL_SECONDS)
        except grpc.RpcError as error:
            if not any(text in error.details() for text in ("auth token", "user name is empty")):
                raise
        self.log_in()
        return method(request, metadata=self.metadata, timeout=CALL_SECONDS)

    def write(self, revision: int) -> None:
        """Writes a revision, unless that was done. Applying it reads the previous pair."""
        name, _, _, _, value, lease = pair(revision)
        put = self.pb.PutRequest(key=name, value=value, lease=lease, prev_kv=True)
        compare = self.pb.Compare(result="LESS", target="MOD", key=name, mod_revision=revision)
        response = self.call(self.kv.Txn, self.pb.TxnRequest(
            compare=[compare], success=[self.pb.RequestOp(request_put=put)]))
        assert response.header.revision == revision, f"write {revision}: {response.header}"

    def check_read(self, revision: int = 0, at_least: int = 0) -> None:
        """Reads all keys; linearizably if `at_least` names an acknowledged revision."""
        request = self.pb.RangeRequest(**ALL, revision=revision, serializable=not at_least)
        response = self.call(self.kv.Range, request)
        assert response.header.revision >= max(at_least, FIRST_HOT), "a stale response"
        revision = revision or response.header.revision
        is_right = list(map(fields, response.kvs)) == state(revision)
        assert is_right, f"a wrong response at revision {revision}"

    def check_watch(self, start: int, end: int) -> None:
        """Watches the revisions from `start` through `end`, with their previous pairs."""
        self.log_in()
        requests = queue.SimpleQueue()
        requests.put(self.pb.WatchRequest(create_request=self.pb.WatchCreateRequest(
            **ALL, start_revision=start, prev_kv=True)))
        call = self.stubs.WatchStub(self.channel).Watch(
            iter(requests.get, None), metadata=self.metadata, timeout=CALL_SECONDS)
        try:
            for response in call:
                if response.compact_revision or "auth token" in response.cancel_reason:
                    return
                assert not response.canceled, f"a watch was cancelled: {response.cancel_reason}"
                for event in response.events:
                    assert fields(event.kv) == pair(start), f"a wrong event for revision {start}"
                    # A compaction may have removed it.
                    if event.HasField("prev_kv"):
                        assert fields(event.prev_kv) == pair(start - HOT_COUNT), start
                    start += 1
                if start > end:
                    return
            raise AssertionError("a watch ended without an error")
        finally:
            call.cancel()
            requests.put(None)


def is_permitted(error: grpc.RpcError) -> bool:
    """Whether a damaged member may fail a call like this: the client then retries elsewhere."""
    return (error.code() in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.OUT_OF_RANGE)
            or "auth token" in error.details())


class Clients:
    """A writer at the healthy members, and a reader and a watcher at the victim."""

    def __init__(self, api: API, victim: Member, others: list[Member]):
        self.writers = [Session(api, member) for member in others]
        self.reader, self.watcher = Session(api, victim), Session(api, victim)
        self.revision = FIRST - 1
        self.compacted = FIRST_HOT
        self.failed_writes: list[str] = []
        self.checked = {"read": 0, "watch": 0}
        self.faults: list[BaseException] = []
        self.is_done = threading.Event()
        self.threads = [threading.Thread(target=self.repeat, args=(step, pause), daemon=True)
                        for step, pause in ((self.write, 0.005), (self.read, 0.02),
                                            (self.watch, 0.02))]

    def __enter__(self) -> Self:
        while self.revision < FIRST_HOT + HOT_COUNT:
            self.write()
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_) -> None:
        self.is_done.set()
        for session in (self.reader, self.watcher, *self.writers):
            session.channel.close()
        for thread in self.threads:
            thread.join()

    def repeat(self, step, pause: float) -> None:
        while not self.is_done.wait(pause):
            try:
                step()
            except grpc.RpcError as error:
                if not is_permitted(error) and not self.is_done.is_set():
                    self.faults.append(error)
            except (AssertionError, ValueError) as error:  # A closed channel raises the latter.
                if not self.is_done.is_set():
                    self.faults.append(error)

    def write(self) -> None:
        try:
            random.choice(self.writers).write(self.revision + 1)
        except grpc.RpcError as error:
            self.failed_writes.append(error.details())
            raise
        self.revision += 1

    def past(self) -> int:
        return random.randint(self.compacted, self.revision)

    def read(self) -> None:
        self.reader.check_read(**random.choice(
            [{}, {"revision": self.past()}, {"at_least": self.revision}]))
        self.checked["read"] += 1

    def watch(self) -> None:
        self.watcher.check_watch(self.past(), self.revision + 10)
        self.checked["watch"] += 1

    def compact(self) -> None:
        """Keeps the store small, and has its pages reused."""
        if self.revision - self.compacted > 300:
            self.compacted = self.revision - 150
            session = self.writers[0]
            session.call(session.kv.Compact, session.pb.CompactionRequest(revision=self.compacted))


class Injections:
    """Damages the first member again and again, while the clients work."""

    def __init__(self, api: API, cluster: Cluster, clients: Clients, seed: int):
        self.api, self.clients, self.rng = api, clients, random.Random(seed)
        self.victim = cluster.members[0]
        self.others = [Session(api, member) for member in cluster.members[1:]]
        with Session(api, self.victim) as session:
            self.victim_id = self.status(session).header.member_id
        self.tally = collections.Counter()

    def status(self, session: Session):
        return session.call(session.maintenance.Status, self.api.pb.StatusRequest())

    def has_role(self, own: Session, leads: bool) -> bool:
        """Moves the leadership if it has not."""
        statuses = {session: self.status(session) for session in (own, *self.others)}
        leader = next((session for session, status in statuses.items()
                       if status.leader == status.header.member_id), None)
        if leader is not None and (leader is own) != leads:
            target = self.victim_id if leads else statuses[self.others[0]].header.member_id
            leader.call(leader.maintenance.MoveLeader,
                        self.api.pb.MoveLeaderRequest(targetID=target))
        return leader is not None and (leader is own) == leads

    def is_intact(self) -> bool:
        assert self.victim.process.poll() is None
        with Session(self.api, self.victim) as session:
            return not session.scrub().damage

    def hashes_agree(self) -> bool:
        request = self.api.pb.HashKVRequest(revision=self.clients.revision)
        with Session(self.api, self.victim) as own:
            responses = [session.call(session.maintenance.HashKV, request)
                         for session in (own, *self.others)]
        return len({(response.hash, response.compact_revision) for response in responses}) == 1

    def run_one(self) -> None:
        victim, clients = self.victim, self.clients
        leads, is_killed = self.rng.random() < 0.2, self.rng.random() < 0.5
        damage.allow_repairs(victim)
        clients.compact()
        with Session(self.api, victim) as own:
            eventually("the role", lambda: self.has_role(own, leads), pause=0.005)
            offset, failures = os.path.getsize(victim.log_path), len(clients.failed_writes)
            if is_killed:
                victim.kill()
            what = (f"{'killed' if is_killed else 'running'} {'leader' if leads else 'follower'}, "
                    + damage.inject(victim, self.rng))
            print(what)
            if is_killed:
                victim.start(wait=False)
            elif self.rng.random() < 0.5:
                self.read_damaged(own)
        eventually(what, lambda: victim.process.poll() is not None or self.is_intact(), pause=0.01)
        assert victim.process.poll() is None, f"{what}: {victim.process.poll()}\n{victim.log()}"
        eventually(f"equal hashes after {what}", self.hashes_agree, pause=0.005)
        written = clients.revision
        eventually("a write", lambda: clients.faults or clients.revision > written, pause=0.002)
        assert not clients.faults, f"{what}\n{victim.log()}"
        assert leads or not clients.failed_writes[failures:], what
        lines = damage.logged(victim, '"damage":', offset)
        self.tally[next((line["cause"] for line in lines if "cause" in line), "harmless")] += 1

    def read_damaged(self, session: Session) -> None:
        """Gives clients a chance to meet the damage before the scrub does."""
        try:
            session.check_read()
            session.check_watch(self.clients.compacted + 1, self.clients.revision)
        except grpc.RpcError as error:
            assert is_permitted(error), error
