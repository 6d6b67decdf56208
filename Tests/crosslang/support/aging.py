"""Ordinary use of a managed cluster in which no name is ever used again. It goes on in rounds, each of
which leaves as much live data as it has found."""

import base64
import contextlib
import json
import queue
import random
from collections.abc import Callable, Iterator

import grpc
from cluster_load import API, CHANNEL_OPTIONS, eventually
from managed import CTL_SECONDS, ManagedCluster, ManagedMember
from semantics import prefix_end

from support.credentials import Connection, Files

TXN_OPERATIONS = 128
# Long keys fill the memory with less work than many keys.
KEY_BYTES = 500
# The outcomes of an election, which a stall of the machine can cause at any time.
INTERRUPTIONS = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)


class Workload:
    """Fails when a member has ended or has refused a request."""

    def __init__(self, api: API, cluster: ManagedCluster, files: Files, seed: int):
        import v3lock_pb2
        import v3lock_pb2_grpc
        self.pb, self.stubs = api.pb, api.grpc
        self.lock_pb, self.lock_stubs = v3lock_pb2, v3lock_pb2_grpc
        self.cluster, self.files, self.random = cluster, files, random.Random(seed)
        self.credentials = grpc.ssl_channel_credentials(
            *(path.read_bytes() for path in (files.authority, files.key, files.certificate)))
        self.channels = {member: self.connect(member) for member in cluster.members}
        self.key_count = 0

    def close(self) -> None:
        for channel in self.channels.values():
            channel.close()

    def connect(self, member: ManagedMember) -> grpc.Channel:
        return grpc.secure_channel(f"{member.host}:{member.port}", self.credentials,
                                   [*CHANNEL_OPTIONS, ("grpc.max_receive_message_length", -1)])

    def any_member(self) -> ManagedMember:
        return self.random.choice(self.cluster.members)

    def any_channel(self) -> grpc.Channel:
        return self.channels[self.any_member()]

    def name(self, kind: str) -> str:
        return f"{kind}-{self.random.getrandbits(64):016x}"

    def repeat(self, action: Callable[[], object]):
        """Repeats an action while it is interrupted."""
        def attempt() -> list:
            for member in self.cluster.members:
                if member.process.poll() is not None:
                    raise RuntimeError(f"{member.name} has ended with {member.process.returncode} "
                                       f"after {self.key_count} keys:\n{member.log()}")
            try:
                return [action()]
            except grpc.RpcError as error:
                if error.code() in INTERRUPTIONS:
                    raise
                raise RuntimeError(f"refused after {self.key_count} keys: {error}") from error
        return eventually("a request", attempt)[0]

    def call(self, method: Callable, request, *, repeated: str = "", **options):
        """`repeated` is the error of a request whose interrupted attempt has taken effect."""
        def attempt():
            try:
                return method(request, timeout=CTL_SECONDS, **options)
            except grpc.RpcError as error:
                if not repeated or repeated not in error.details():
                    raise
                return None
        return self.repeat(attempt)

    def revision(self, member: ManagedMember) -> int:
        kv = self.stubs.KVStub(self.channels[member])
        return self.call(kv.Range, self.pb.RangeRequest(key=b"any")).header.revision

    def grant(self, channel: grpc.Channel, seconds: int = 3600, **options) -> int:
        leases = self.stubs.LeaseStub(channel)
        return self.call(leases.LeaseGrant, self.pb.LeaseGrantRequest(TTL=seconds), **options).ID

    def revoke(self, channel: grpc.Channel, lease: int, **options) -> None:
        self.call(self.stubs.LeaseStub(channel).LeaseRevoke, self.pb.LeaseRevokeRequest(ID=lease),
                  repeated="lease not found", **options)

    # Queues

    def enqueue(self, prefix: bytes, count: int, lease: int = 0) -> None:
        """`count` must be a multiple of TXN_OPERATIONS."""
        kv = self.stubs.KVStub(self.any_channel())
        for _ in range(count // TXN_OPERATIONS):
            request = self.pb.TxnRequest()
            for number in range(self.key_count, self.key_count + TXN_OPERATIONS):
                put = request.success.add().request_put
                put.key = (b"%s%012d" % (prefix, number)).ljust(KEY_BYTES, b".")
                put.value = b"job"
                put.lease = lease
            self.call(kv.Txn, request)
            self.key_count += TXN_OPERATIONS

    def delete(self, prefix: bytes) -> None:
        self.call(self.stubs.KVStub(self.any_channel()).DeleteRange,
                  self.pb.DeleteRangeRequest(key=prefix, range_end=prefix_end(prefix)))

    def work_off_queue(self, count: int) -> None:
        """The consumer keeps up."""
        for _ in range(count // (8 * TXN_OPERATIONS)):
            self.enqueue(b"queue/", 8 * TXN_OPERATIONS)
            self.delete(b"queue/")

    def pile_up(self, count: int, is_leased: bool) -> None:
        """One deletion or revocation removes all entries, and a watcher with `prev_kv` gets them."""
        prefix = self.name("pile").encode() + b"/"
        lease = self.grant(self.any_channel()) if is_leased else 0
        self.enqueue(prefix, count, lease)
        member = self.any_member()
        create = self.pb.WatchCreateRequest(key=prefix, range_end=prefix_end(prefix), prev_kv=True,
                                            start_revision=self.revision(member) + 1)

        def attempt() -> list:
            with self.watching(self.channels[member], create) as responses:
                if is_leased:
                    self.revoke(self.any_channel(), lease)
                else:
                    self.delete(prefix)
                return next(responses).events
        assert [event.prev_kv.value for event in self.repeat(attempt)] == [b"job"] * count

    @contextlib.contextmanager
    def watching(self, channel: grpc.Channel, *creations, **options) -> Iterator[Iterator]:
        requests: queue.Queue = queue.Queue()
        for create in creations:
            requests.put(self.pb.WatchRequest(create_request=create))
        call = self.stubs.WatchStub(channel).Watch(iter(requests.get, None), timeout=CTL_SECONDS,
                                                   **options)
        try:
            for _ in creations:
                response = next(call)
                assert response.created and not response.canceled, response
            yield call
        finally:
            requests.put(None)
            call.cancel()

    # Clients

    @contextlib.contextmanager
    def user(self) -> Iterator[str]:
        """A new user with the role root, whose password is its name."""
        name = self.name("user")
        auth = self.stubs.AuthStub(self.any_channel())
        self.call(auth.UserAdd, self.pb.AuthUserAddRequest(name=name, password=name),
                  repeated="already exists")
        self.call(auth.UserGrantRole, self.pb.AuthUserGrantRoleRequest(user=name, role="root"))
        yield name
        self.call(auth.UserDelete, self.pb.AuthUserDeleteRequest(name=name), repeated="not found")

    def log_in(self, user: str) -> str:
        auth = self.stubs.AuthStub(self.any_channel())
        return self.call(auth.Authenticate, self.pb.AuthenticateRequest(name=user, password=user)).token

    def session(self, member: ManagedMember, token: str) -> None:
        """A new connection takes locks, and watches them. Some clients vanish without ending their watches."""
        options = {"metadata": [("token", token)]}
        vanishes = self.random.random() < 0.3
        with self.connect(member) as channel:
            locks = self.lock_stubs.LockStub(channel)
            names = [self.name("lock").encode() for _ in range(2)]
            lease = self.grant(channel, **options)
            keys = [self.call(locks.Lock, self.lock_pb.LockRequest(name=name, lease=lease), **options).key
                    for name in names]
            creations = [self.pb.WatchCreateRequest(key=key) for key in keys]
            creations += [self.pb.WatchCreateRequest(key=self.name("idle").encode()) for _ in range(20)]

            def unlock() -> None:
                with self.watching(channel, *creations, **options):
                    self.call(locks.Unlock, self.lock_pb.UnlockRequest(key=keys[0]), **options)
                    if vanishes:
                        channel.close()
            self.repeat(unlock)
        self.revoke(self.any_channel(), lease)
        # This one expires. A lease with locks could do so before they are taken.
        self.grant(self.any_channel(), seconds=1)

    # The v2 API

    def use_v2(self, user: str, count: int) -> None:
        """Fills a new directory, also with keys that expire, and deletes it under a watcher."""
        member = self.any_member()
        headers = {"Authorization": "Basic " + base64.b64encode(f"{user}:{user}".encode()).decode(),
                   "Content-Type": "application/x-www-form-urlencoded"}

        def ask(connection: Connection, method: str, path: str, body: str = "") -> None:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            result = json.load(response)
            cause = result.get("cause", "")
            if response.status == 429 or "space" in cause or "too many" in cause:
                raise RuntimeError(f"refused after {self.key_count} keys: {result}")
            assert response.status < 300, result

        def attempt() -> None:
            path = f"/v2/keys/{self.name('directory')}"
            with (contextlib.closing(self.files.connect(member)) as writer,
                  contextlib.closing(self.files.connect(member)) as watcher):
                for number in range(count):
                    ask(writer, "POST", path, "value=job&ttl=1" if number % 4 == 0 else "value=job")
                watcher.request("GET", f"{path}?wait=true", headers=headers)
                waiting = watcher.getresponse()
                ask(writer, "DELETE", f"{path}?recursive=true")
                assert b'"action":"delete"' in waiting.read()
        self.repeat(attempt)
