"""The RPCs for keys, watches, leases and maintenance."""

import itertools
from collections.abc import Callable
from typing import Any

import grpc
import pytest

from growth import shapes
from growth.case import Case, Data, Step, never, since
from growth.rpc import prefix
from growth.shapes import ALL, FLAT, LEASE, LEASES, MIXED, ONE_LEASE, REWRITTEN, VERSIONS, key
from growth.trial import Trial


def call(method: str, count: Callable[[Any], int], **fields: object) -> Step:
    """One call, in whose response `count` must find the trial's size."""
    def run(trial: Trial) -> None:
        with trial.measured():
            response = trial.rpc.call(method, **fields)
        assert count(response) == trial.size, count(response)
    return run


def ranged(**fields: object) -> Step:
    return call("KV/Range", lambda response: len(response.kvs), **ALL | fields)


def counted(**fields: object) -> Step:
    return call("KV/Range", lambda response: response.count, **ALL, **fields)


def hashed(method: str) -> Step:
    def run(trial: Trial) -> None:
        with trial.measured():
            assert trial.rpc.call(method).hash
    return run


def range_at_revision(trial: Trial) -> None:
    revision = shapes.revision_before_rewrite(trial)
    call("KV/Range", lambda response: sum(pair.value.startswith(b"old") for pair in response.kvs),
         **ALL, revision=revision)(trial)


def pages(trial: Trial) -> None:
    count, request = 0, ALL | {"limit": 500}
    with trial.measured():
        while True:
            page = trial.rpc.call("KV/Range", **request)
            count += len(page.kvs)
            if not page.more:
                break
            request["key"] = page.kvs[-1].key + b"\0"
    assert count == trial.size


def range_stream(text: str) -> Step:
    def run(trial: Trial) -> None:
        with trial.measured():
            count = sum(len(part.range_response.kvs) for part in trial.rpc.call("KV/RangeStream", **prefix(text)))
        assert count == trial.size
    return run


def puts(trial: Trial, **fields: object) -> None:
    with trial.measured():
        trial.rpc.many("KV/Put", shapes.pairs(trial.size, **fields))
    assert trial.rpc.count() == trial.size


def gets(trial: Trial) -> None:
    with trial.measured():
        responses = trial.rpc.many("KV/Range", ({"key": key(number)} for number in range(trial.size)))
    assert all(response.kvs[0].value == shapes.value(number) for number, response in enumerate(responses))


def large_value(trial: Trial) -> None:
    value = shapes.value(0, trial.size)
    with trial.measured():
        trial.rpc.many("KV/Put", [{"key": key(0), "value": value}] * 20, in_flight=1)
        responses = trial.rpc.many("KV/Range", [{"key": key(0)}] * 20, in_flight=1)
    assert all(response.kvs[0].value == value for response in responses)


def wide_transaction(trial: Trial, is_nested: bool = False) -> None:
    trial.restart(f"--max-txn-ops={2 * trial.size + 2}")
    operations = [{"request_put": {"key": key(number), "value": b"v"}} for number in range(trial.size)]
    comparisons = [{"key": key(number), "target": "VERSION", "version": 0} for number in range(trial.size)]
    if is_nested:
        operations = [{"request_txn": {"success": [operation]}} for operation in operations]
    with trial.measured():
        assert trial.rpc.call("KV/Txn", compare=comparisons, success=operations).succeeded
    assert trial.rpc.count() == trial.size


def compare_range(trial: Trial) -> None:
    with trial.measured():
        assert trial.rpc.call("KV/Txn", compare=[{**ALL, "target": "VERSION", "version": 1}]).succeeded


def compact(trial: Trial) -> None:
    revision = trial.rpc.revision()
    with trial.measured():
        trial.rpc.call("KV/Compact", revision=revision, physical=True)
    with pytest.raises(grpc.RpcError, match="compacted"):
        trial.rpc.call("KV/Range", **ALL, revision=revision - 1)


def take(events: Any, trial: Trial) -> list[Any]:
    taken = list(itertools.islice(events, trial.size))
    assert len(taken) == trial.size
    return taken


def watch_history(**fields: object) -> Step:
    def run(trial: Trial) -> None:
        with trial.measured(), trial.rpc.watches([ALL | {"start_revision": 1} | fields]) as events:
            take(events, trial)
    return run


def watch_deletion(trial: Trial) -> None:
    with trial.rpc.watches([ALL | {"prev_kv": True}]) as events, trial.measured():
        trial.rpc.call("KV/DeleteRange", **ALL)
        assert all(event.prev_kv.value for event in take(events, trial))


def equal_watches(trial: Trial) -> None:
    """They are created, receive one event each, and end."""
    with trial.measured():
        with trial.rpc.watches([{"key": key(0)}] * trial.size) as events:
            trial.rpc.call("KV/Put", key=key(0))
            take(events, trial)
        trial.meter.wait_until_idle()
        assert trial.rpc.count() == 1


def cancel_watches(trial: Trial) -> None:
    requests = [{"create_request": {"key": key(0)}}] * trial.size
    requests += [{"cancel_request": {"watch_id": number}} for number in range(trial.size)]
    with trial.measured(), trial.rpc.stream("Watch/Watch", requests) as responses:
        take((response for response in responses if response.canceled), trial)


def distinct_watches(trial: Trial, are_ranges: bool = False) -> None:
    requests = [prefix(key(number)) if are_ranges else {"key": key(number)} for number in range(trial.size)]
    with trial.measured(), trial.rpc.watches(requests) as events:
        shapes.fill_flat(trial)
        assert len({event.kv.key for event in take(events, trial)}) == trial.size


def grant_and_revoke(trial: Trial) -> None:
    with trial.measured():
        shapes.grant(trial, trial.size)
        trial.rpc.many("Lease/LeaseRevoke", ({"ID": LEASE + number} for number in range(trial.size)))
    assert not trial.rpc.call("Lease/LeaseLeases").leases


def renew(trial: Trial, step: int = 1) -> None:
    requests = [{"ID": LEASE + number * step} for number in range(trial.size)]
    with trial.measured(), trial.rpc.stream("Lease/LeaseKeepAlive", requests) as responses:
        assert all(response.TTL > 0 for response in take(responses, trial))


def revoke(trial: Trial) -> None:
    with trial.measured():
        trial.rpc.call("Lease/LeaseRevoke", ID=LEASE)
    assert trial.rpc.count() == 0


def describe_changes(trial: Trial) -> None:
    changes = [{"key": key(0), "revision": 2 + number} for number in range(trial.size)]
    call("History/DescribeChanges", lambda response: sum(origin.time > 0 for origin in response.origins), changes=changes)(trial)


def start(trial: Trial) -> None:
    trial.stop()
    with trial.measured():
        trial.start()
    assert trial.rpc.count() >= trial.size


def join(trial: Trial) -> None:
    other = trial.other_member("--initial-cluster-state=existing")
    other.initial_cluster = ",".join(f"{member.name}={member.peer_url}" for member in (trial.member, other))
    with trial.measured():
        trial.rpc.call("Cluster/MemberAdd", peerURLs=[other.peer_url], isLearner=True)
        trial.start(other)
        learner = trial.connect(other.endpoint)
        trial.wait_until(lambda: learner.call("KV/Range", key=key(trial.size - 1), serializable=True).count)


WATCHES = Data("watches", 1000)
OPERATIONS = Data("operations", 1000)
CASES = [
    Case("rpc-puts", Data("puts", 500), puts),
    Case("rpc-gets", FLAT.sized(500), gets),
    Case("rpc-large-value", Data("bytes, put and read 20 times", 100_000), large_value),
    Case("rpc-range", FLAT, ranged()),
    Case("rpc-range-keys", FLAT, ranged(keys_only=True)),
    Case("rpc-range-count", FLAT, counted(count_only=True)),
    Case("rpc-range-sorted", FLAT, ranged(sort_target="VALUE", sort_order="DESCEND")),
    Case("rpc-range-newest", FLAT, counted(sort_target="MOD", sort_order="DESCEND", limit=1)),
    Case("rpc-range-filtered", FLAT, counted(max_mod_revision=2)),
    Case("rpc-range-past", REWRITTEN, range_at_revision),
    Case("rpc-range-mixed", MIXED, ranged(**prefix("k/b/"))),
    Case("rpc-range-pages", FLAT, pages),
    Case("rpc-range-stream", FLAT, range_stream("k/"), since("3.7")),
    Case("rpc-range-stream-mixed", MIXED, range_stream("k/b/"), since("3.7")),
    Case("rpc-delete", FLAT, call("KV/DeleteRange", lambda response: response.deleted, **ALL)),
    Case("rpc-delete-prev-kv", FLAT, call("KV/DeleteRange", lambda response: len(response.prev_kvs), **ALL, prev_kv=True)),
    Case("rpc-delete-leased", LEASES, call("KV/DeleteRange", lambda response: response.deleted, **ALL)),
    Case("rpc-txn-wide", OPERATIONS, wide_transaction),
    Case("rpc-txn-nested", OPERATIONS, lambda trial: wide_transaction(trial, is_nested=True)),
    Case("rpc-txn-compare-range", FLAT, compare_range),
    Case("rpc-compact", REWRITTEN, compact),
    Case("rpc-compact-versions", VERSIONS, compact),
    Case("rpc-watch-history", FLAT, watch_history()),
    Case("rpc-watch-versions", VERSIONS, watch_history(prev_kv=True)),
    Case("rpc-watch-deletion", FLAT, watch_deletion),
    Case("rpc-watches-equal", WATCHES, equal_watches),
    Case("rpc-watches-cancel", WATCHES, cancel_watches),
    Case("rpc-watches-keys", WATCHES, distinct_watches),
    Case("rpc-watches-ranges", WATCHES, lambda trial: distinct_watches(trial, are_ranges=True)),
    Case("rpc-lease-grants", Data("leases", 300), grant_and_revoke),
    Case("rpc-lease-renewals", LEASES, renew),
    Case("rpc-lease-list", LEASES, call("Lease/LeaseLeases", lambda response: len(response.leases))),
    Case("rpc-lease-keys", ONE_LEASE, call("Lease/LeaseTimeToLive", lambda response: len(response.keys), ID=LEASE, keys=True)),
    Case("rpc-lease-revoke", ONE_LEASE, revoke),
    Case("rpc-hash", FLAT, hashed("Maintenance/Hash")),
    Case("rpc-describe-changes", VERSIONS.sized(100), describe_changes, never),
    Case("member-start", FLAT, start),
    Case("member-start-leases", LEASES, start),
    Case("member-join", FLAT, join),
]
