"""Many equal watches of one stream at the gRPC proxy, which share one watch at the member."""

import random

import grpc
import pytest
from cluster_load import eventually
from semantics import Server, WatchStream
from sidecars import proxy

pytestmark = [pytest.mark.usefixtures("stubs"), pytest.mark.slow]

COUNT = 300


def test_the_watches_that_remain_get_events_and_progress():
    with Server("martlet") as server, proxy(server.endpoint) as sidecar, \
            grpc.insecure_channel(sidecar.endpoint) as channel:
        with WatchStream(server, channel=channel) as stream:
            for _ in range(COUNT):
                stream.send_create(b"key")
            stream.progress()
            # Clients match the confirmations by their order. Progress waits until all watches exist.
            assert [stream.next().watch_id for _ in range(COUNT + 1)] == [*range(COUNT), -1]

            remaining = list(range(COUNT))
            random.Random(1).shuffle(remaining)
            while len(remaining) > 1:
                cancelled, remaining = remaining[len(remaining) // 3:], remaining[:len(remaining) // 3]
                for watch_id in cancelled:
                    stream.cancel(watch_id)
                assert [(reply.watch_id, reply.canceled) for reply in (stream.next() for _ in cancelled)] \
                    == [(watch_id, True) for watch_id in cancelled]
                revision = server.put(b"key").header.revision
                replies = [stream.next() for _ in remaining]
                assert sorted(reply.watch_id for reply in replies) == sorted(remaining)
                assert {event.kv.mod_revision for reply in replies for event in reply.events} == {revision}
                stream.progress()
                progress = stream.next()
                assert progress.watch_id == -1 and progress.header.revision == revision
        eventually("the end of the member's watch", lambda: server.metric("etcd_debugging_mvcc_watcher_total") == 0)
