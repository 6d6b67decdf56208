"""A delete with more events than an event loop accepts at once. Against Martlet only."""

import pytest
from semantics import Server, WatchStream

pytestmark = pytest.mark.slow


def test_a_watch_gets_its_event_of_a_long_delete(stubs):
    """No later write wakes the watch's event loop."""
    with Server("martlet") as server:
        for start in range(0, 1200, 30):
            server.txn(*(server.op_put(b"k%04d" % number + b"x" * 40_000)
                         for number in range(start, start + 30)))
        server.put(b"kz")
        with WatchStream(server) as watch:
            watch.create(b"kz")
            deletion = server.delete(b"k", b"l")
            assert deletion.deleted == 1201
            [event] = watch.events_until(1)
            assert event.type == event.DELETE
            assert (event.kv.key, event.kv.mod_revision) == (b"kz", deletion.header.revision)
