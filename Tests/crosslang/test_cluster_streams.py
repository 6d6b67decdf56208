"""The connections between members are reset again and again while a follower takes writes. Each write is answered, and
done exactly once."""

import concurrent.futures
import contextlib
import random
import selectors
import socket
import socketserver
import threading

from cluster_load import API
from harness import Cluster, Member, free_port
from seeds import make_seed

CLIENTS = 8
PUTS = 150
# One in so many pieces of data is dropped, with its connection.
LOSS_ONE_IN = 40


class Relay(socketserver.BaseRequestHandler):
    """One connection to a member's peer port."""

    def handle(self):
        member = self.server.member
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", member.hidden_port)) as inner:
            other = {self.request: inner, inner: self.request}
            selector = selectors.PollSelector()
            for end in other:
                selector.register(end, selectors.EVENT_READ)
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                for source in (key.fileobj for key, _ in selector.select()):
                    data = source.recv(1 << 16)
                    if not data or member.loses(data):
                        return
                    other[source].sendall(data)


class RelayedMember(Member):
    """Others reach it through a relay, which now and then loses data that has `MARK` in it."""

    MARK = b"counted/"

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.hidden_port = free_port()
        self.random = random.Random(make_seed())
        self.losses = 0
        self.relay = socketserver.ThreadingTCPServer(("127.0.0.1", self.peer_port), Relay)
        self.relay.daemon_threads = True
        self.relay.member = self
        threading.Thread(target=self.relay.serve_forever, daemon=True).start()

    def loses(self, data: bytes) -> bool:
        is_lost = self.MARK in data and (self.losses == 0 or self.random.randrange(LOSS_ONE_IN) == 0)
        self.losses += is_lost
        return is_lost

    def command(self) -> list[str]:
        flag = "--listen-peer-urls="
        return [f"{flag}http://127.0.0.1:{self.hidden_port}" if word.startswith(flag) else word
                for word in super().command()]

    def close(self) -> None:
        super().close()
        self.relay.shutdown()
        self.relay.server_close()


class RelayedCluster(Cluster):
    def _member(self, number: int) -> Member:
        return RelayedMember(self.kind, list(self.flags), name=f"m{number}")


def test_writes_at_a_follower_are_done_once(stubs):
    api = API()
    with RelayedCluster("martlet") as cluster:
        leader = cluster.leader()
        follower = next(member for member in cluster.members if member is not leader)

        def count(client: int) -> int:
            key = RelayedMember.MARK + b"%d" % client
            with api.patient(follower) as channel:
                kv = api.grpc.KVStub(channel)
                for _ in range(PUTS):
                    kv.Put(api.pb.PutRequest(key=key), timeout=60)
                return kv.Range(api.pb.RangeRequest(key=key), timeout=60).kvs[0].version

        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            assert list(pool.map(count, range(CLIENTS))) == [PUTS] * CLIENTS
        print(f"connections lost: {leader.losses} with proposals, {follower.losses} with their answers")
        assert leader.losses > 0 and follower.losses > 0
