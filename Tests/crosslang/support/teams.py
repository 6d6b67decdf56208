"""Two teams on one cluster, and the ways in which the team `noisy` misbehaves."""

import contextlib
import itertools
import os
import socket
import threading
import time
from collections.abc import Callable, Iterator

import grpc
from harness import Member
from member_tools import succeed

from support.sessions import Session

ROOT = ("--user=root:root", "--dial-timeout=30s", "--command-timeout=30s")
LIMITS = "--rate=500 --read-rate=10MB --write-rate=1MB --watches=1000 --leases=1000"


def add_teams(member: Member) -> None:
    """Each team has a role, a user and a prefix of its name. A user's password is its name."""
    commands = ["user add root:root", "user grant-role root root"]
    for team in ("quiet", "noisy"):
        commands += [f"role add {team}", f"role grant-permission {team} --prefix readwrite {team}/",
                     f"user add {team}:{team}", f"user grant-role {team} {team}"]
    for command in (*commands, "auth enable"):
        succeed(member, *command.split())


def put(session: Session, key: str, value: bytes) -> int:
    return session.call(session.kv.Put, session.pb.PutRequest(key=key.encode(), value=value)).header.revision


def fill(session: Session, prefix: str, count: int, value: bytes = b"v" * 50) -> None:
    for first in range(0, count, 100):
        puts = [{"request_put": {"key": f"{prefix}{number:06}".encode(), "value": value}}
                for number in range(first, min(count, first + 100))]
        session.call(session.kv.Txn, session.pb.TxnRequest(success=puts))


class Misbehaviour:
    """Each public method misbehaves until `end` is set, and repeats rejected requests at once."""

    def __init__(self, member: Member, scale: int):
        """`scale` is the number of watches and of idle connections that a method tries to hold."""
        self.member, self.scale = member, scale
        self.session = Session(member, "noisy")
        self.end = threading.Event()
        self.outcomes: list[grpc.StatusCode] = []

    def _repeat(self, request: Callable[[], object]) -> None:
        while not self.end.is_set():
            try:
                request()
                self.outcomes.append(grpc.StatusCode.OK)
            except grpc.RpcError as error:
                self.outcomes.append(error.code())

    def rewrites(self) -> None:
        value = os.urandom(300_000)
        self._repeat(lambda: put(self.session, "noisy/large", value))

    def lists(self) -> None:
        request = self.session.pb.RangeRequest(key=b"noisy/list/", range_end=b"noisy/list0")
        with grpc.insecure_channel(self.member.endpoint, [("grpc.max_receive_message_length", -1)]) as channel:
            # The response is not decoded, because that would take the processors from the members.
            call = channel.unary_unary("/etcdserverpb.KV/Range", self.session.pb.RangeRequest.SerializeToString)
            self._repeat(lambda: self.session.call(call, request))

    def deletes(self) -> None:
        """Each has a long key, and finds nothing to delete."""
        request = self.session.pb.DeleteRangeRequest(key=b"noisy/" + os.urandom(100_000))
        self._repeat(lambda: self.session.call(self.session.kv.DeleteRange, request))

    def leases(self) -> None:
        grant = self.session.stubs.LeaseStub(self.session.channel).LeaseGrant
        self._repeat(lambda: self.session.call(grant, self.session.pb.LeaseGrantRequest(TTL=30)))

    def watches(self) -> None:
        """Many watches of one key that keeps changing."""
        request = self.session.pb.WatchRequest(create_request={"key": b"noisy/watched"}).SerializeToString()
        watch = self.session.channel.stream_stream("/etcdserverpb.Watch/Watch")
        responses = watch(itertools.repeat(request, self.scale), metadata=self.session.metadata)

        def read() -> None:
            with contextlib.suppress(grpc.RpcError):
                for _ in responses:
                    pass
        reader = threading.Thread(target=read)
        reader.start()
        value = os.urandom(100_000)
        self._repeat(lambda: (put(self.session, "noisy/watched", value), time.sleep(0.1)))
        responses.cancel()
        reader.join()

    def connections(self) -> None:
        """Leaks idle connections, and opens a new one for each request."""
        def request() -> None:
            with grpc.insecure_channel(self.member.endpoint, [("grpc.use_local_subchannel_pool", 1)]) as channel:
                self.session.call(self.session.stubs.KVStub(channel).Range, self.session.pb.RangeRequest(key=b"noisy/a"))
            time.sleep(0.02)
        host, port = self.member.endpoint.rsplit(":", 1)
        with contextlib.ExitStack() as stack:
            for _ in range(self.scale):
                idle = stack.enter_context(socket.create_connection((host, int(port))))
                idle.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0")
            self._repeat(request)


WAYS = ("rewrites", "lists", "deletes", "leases", "watches", "connections")


@contextlib.contextmanager
def misbehaving(member: Member, ways: tuple[str, ...], threads: int, scale: int) -> Iterator[list[grpc.StatusCode]]:
    """Yields the growing list of the outcomes of the team's requests."""
    team = Misbehaviour(member, scale)
    running = [threading.Thread(target=getattr(team, way)) for way in ways for _ in range(threads)]
    for thread in running:
        thread.start()
    try:
        yield team.outcomes
    finally:
        team.end.set()
        for thread in running:
            thread.join()
        team.session.channel.close()


@contextlib.contextmanager
def undone_afterwards(member: Member) -> Iterator[None]:
    """The quiet team breaks a key before the block, and undoes that after it."""
    quiet = Session(member, "quiet")
    good = put(quiet, "quiet/undo/config", b"good")
    put(quiet, "quiet/undo/config", b"broken")
    yield
    succeed(member, "--user=quiet:quiet", *ROOT[1:], "undo", "quiet/undo/", f"--rev={good}", "-y")
    assert Session(member, "quiet").get("quiet/undo/config").kvs[0].value == b"good"
