"""Connections that live on: what a client does in good faith does not end them."""

import pytest

from harness import paused
from semantics import Code, Server, WatchStream

READS = 3_000


@pytest.fixture
def server(stubs):
    with Server("martlet") as running:
        yield running


def test_reads_whose_time_runs_out_in_a_pause_end_no_watch(server):
    """The server stands still while thousands of reads give up: their resets come all at once."""
    server.put(b"a", b"1")
    with WatchStream(server) as watch:
        watch.create(b"w")
        get = server.kv.stub.Range
        request = server.pb.RangeRequest(key=b"a")
        with paused(server.process):
            reads = [get.future(request, timeout=1) for _ in range(READS)]
            codes = {read.exception().code() for read in reads}
        assert codes == {Code.DEADLINE_EXCEEDED}
        server.put(b"w", b"still here")
        assert watch.events_until(1)[0].kv.value == b"still here"
    assert "was disconnected" not in server.log()
