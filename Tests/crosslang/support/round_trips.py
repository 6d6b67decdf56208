"""Counts the round trips and the syncs of a job, without measuring time."""

import contextlib
import queue
import socket
import threading
import time
import urllib.request
from collections.abc import Iterator

from harness import Member

from support.slow_link import SlowLink
from support.slow_sync import FaultyDisk

# Requests that are sent within these times share a round trip, or a sync.
DELAY_SECONDS = 0.03
SYNC_SECONDS = 0.02


class DistantLink(SlowLink):
    """A relay that delays responses. `round_trips` is the longest chain of requests in which each one was sent after a response to the
    previous one. A stalled process does not lengthen the chain."""

    def __init__(self, member: Member) -> None:
        super().__init__(member.port)
        self.round_trips = 0
        self._answered = 0

    def _carry(self, source: socket.socket, target: socket.socket) -> None:
        responses: queue.SimpleQueue[tuple[float, int, bytes]] = queue.SimpleQueue()
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            is_request = source.getsockname()[1] == self.port
            if not is_request:
                threading.Thread(target=self._deliver, args=(responses, target), daemon=True).start()
            while data := source.recv(1 << 20):
                if is_request:
                    self.round_trips = self._answered + 1
                    target.sendall(data)
                else:
                    responses.put((time.monotonic() + DELAY_SECONDS, self.round_trips, data))
        responses.put((0, 0, b""))

    def _deliver(self, responses: "queue.SimpleQueue[tuple[float, int, bytes]]", client: socket.socket) -> None:
        with contextlib.suppress(OSError):
            for due, trip, data in iter(responses.get, (0, 0, b"")):
                time.sleep(max(0, due - time.monotonic()))
                self._answered = max(self._answered, trip)
                client.sendall(data)


def syncs(member: Member) -> int:
    with urllib.request.urlopen(f"http://{member.endpoint}/metrics", timeout=60) as response:
        line = next(line for line in response if line.startswith(b"etcd_disk_wal_fsync_duration_seconds_count "))
    return int(float(line.split()[1]))


@contextlib.contextmanager
def slowly_syncing(sync_program: str, *flags: str) -> Iterator[Member]:
    """A running member whose syncs take long enough for concurrent writes to share them."""
    member = Member("martlet", list(flags))
    FaultyDisk(member, sync_program).set(SYNC_SECONDS)
    with member:
        yield member
