"""The check of a load's history, if other programs have written meanwhile."""

import pytest
from cluster_load import KEYS, Row, complete, run_checker, text_of
from support import fixtures

api = fixtures.api
pytestmark = pytest.mark.slow


def alternating_writes(api, count):
    """The puts of one client, each followed by another program's: its history, and the events by revision."""
    from kv_pb2 import Event, KeyValue

    history, events = [], {}
    for revision in range(2, 2 + 2 * count, 2):
        value = b"0.%d" % revision
        response = api.pb.PutResponse(header=api.pb.ResponseHeader(revision=revision))
        request = api.pb.PutRequest(key=KEYS[0], value=value)
        history.append(Row("put", request, 10 * revision, 10 * revision + 5, revision, response, value))
        events[revision] = [Event(kv=KeyValue(key=KEYS[0], value=value))]
        events[revision + 1] = [Event(kv=KeyValue(key=b"other"))]
    return history, events


def test_many_writes_of_others_are_within_the_steps_of_the_search(api, tmp_path):
    done = run_checker(text_of(complete(api, *alternating_writes(api, 8000))), tmp_path / "history")
    assert done.stdout == "16000 operations are linearizable\n"


def test_writes_of_others_hide_no_violation(api, tmp_path):
    history, events = alternating_writes(api, 10)
    first, second = history[4:6]
    first.call, first.end, second.call, second.end = second.call, second.end, first.call, first.end
    done = run_checker(text_of(complete(api, history, events)), tmp_path / "history")
    assert done.stdout.startswith("NOT linearizable")
