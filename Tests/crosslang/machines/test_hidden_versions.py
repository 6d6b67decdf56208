"""Compacted versions that stay hidden in the file of a large store, and lists of such a store."""

import re

import pytest
from cluster_load import eventually
from semantics import Server

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("stubs")]

HIDDEN = "martlet_store_hidden_revisions"
# The values compress well. Those that stay exceed the 64 MiB from which a store hides versions.
KEYS = [b"key/%05d" % number for number in range(10_000)]
VALUE_BYTES = 8000


def write(server: Server, keys: list[bytes], age: bytes, lease: int = 0) -> dict[bytes, bytes]:
    """Returns each key's label, with which its value begins."""
    labels = {key: b"<%s %s>" % (age, key) for key in keys}
    for start in range(0, len(keys), 100):
        server.txn(*(server.op_put(key, labels[key].ljust(VALUE_BYTES), lease=lease)
                     for key in keys[start:start + 100]))
    return labels


def check_list(server: Server, labels: dict[bytes, bytes]) -> None:
    keys = sorted(labels)
    position, revision = b"key/", server.revision()
    for start in range(0, len(keys), 500):
        page = server.get(position, b"key0", limit=500, revision=revision)
        assert [kv.key for kv in page.kvs] == keys[start:start + 500]
        assert not [kv.key for kv in page.kvs if kv.value != labels[kv.key].ljust(VALUE_BYTES)]
        assert page.count == len(keys) - start
        position = page.kvs[-1].key + b"\0"


def test_hidden_versions_are_invisible_and_erased_by_a_defragmentation():
    with Server("martlet") as server:
        lease = server.grant(3600).ID
        labels = write(server, KEYS, b"old", lease)
        updated, deleted = KEYS[::20], KEYS[7::100]
        labels |= write(server, updated, b"new")
        server.txn(*(server.op_delete(key) for key in deleted))
        for key in deleted:
            del labels[key]
        # A later revision, so that the compaction covers the tombstones too.
        server.compact(server.put(b"other").header.revision, physical=True)
        eventually("hidden versions", lambda: server.metric(HIDDEN) > 0)

        chunks = server.maintenance.Snapshot(server.pb.SnapshotRequest())
        snapshot = b"".join(chunk.blob for chunk in chunks)
        assert set(re.findall(rb"<\w+ key/\d+>", snapshot)) == set(labels.values())

        server.restart(kill=True)
        eventually("hidden versions after the kill", lambda: server.metric(HIDDEN) > 0)
        check_list(server, labels)
        assert set(server.time_to_live(lease, keys=True).keys) == set(labels) - set(updated)

        server.maintenance.Defragment(server.pb.DefragmentRequest())
        assert server.metric(HIDDEN) == 0
        server.restart(kill=True)
        check_list(server, labels)
