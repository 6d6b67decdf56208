"""The sizes of a store mean what etcd's mean, and its housekeeping cancels no request."""

import hashlib
import random
import time

import damage
import grpc
import pytest
from semantics import Server, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("stubs")]

QUOTA_BYTES = 120 << 20
KEYS = [b"key/%05d" % number for number in range(32_000)]
# The client's flow-control window does not grow, so that a response stays in progress.
SMALL_WINDOW = [("grpc.http2.bdp_probe", 0), ("grpc.max_receive_message_length", -1),
                ("grpc.use_local_subchannel_pool", 1)]


def write(server, keys, source) -> int:
    for start in range(0, len(keys), 100):
        server.txn(*(server.op_put(key, source.randbytes(source.randint(1000, 3000))) for key in keys[start:start + 100]))
    return server.revision()


def status(server):
    return server.maintenance.Status(server.pb.StatusRequest())


def slow_channel(server):
    return grpc.insecure_channel(server.endpoint, options=SMALL_WINDOW)


def flush(server) -> None:
    """A snapshot begins with a flush."""
    parts = server.maintenance.Snapshot(server.pb.SnapshotRequest())
    next(parts)
    parts.cancel()


@pytest.fixture
def aged():
    source = random.Random(1)
    with Server("martlet", [f"--quota-backend-bytes={QUOTA_BYTES}"]) as server:
        write(server, KEYS, source)
        for _ in range(12):
            server.compact(write(server, source.sample(KEYS, 3200), source), physical=True)
        yield server


@pytest.mark.exhaustive
def test_the_size_in_use_is_that_after_a_defragmentation(aged):
    before = status(aged)
    aged.maintenance.Defragment(aged.pb.DefragmentRequest())
    assert before.dbSizeInUse == pytest.approx(status(aged).dbSize, rel=0.07)
    assert before.dbSize < 0.95 * QUOTA_BYTES


@pytest.mark.exhaustive
def test_a_range_outlasts_a_compaction(aged):
    import rpc_pb2_grpc
    source = random.Random(2)
    with slow_channel(aged) as channel:
        stream = rpc_pb2_grpc.KVStub(channel).RangeStream(aged.pb.RangeRequest(key=b"key/", range_end=b"key0"))
        count = len(next(stream).range_response.kvs)
        for _ in range(2):
            aged.compact(write(aged, source.sample(KEYS, 500), source))
            flush(aged)
        assert count + sum(len(message.range_response.kvs) for message in stream) == len(KEYS)


# The smaller store has no index, so its compactions rewrite pages at once.
@pytest.mark.parametrize("count", [15_000, pytest.param(32_000, marks=pytest.mark.exhaustive)])
def test_a_snapshot_outlasts_a_compaction(count):
    import rpc_pb2_grpc
    source, keys = random.Random(3), KEYS[:count]
    with Server("martlet", [f"--quota-backend-bytes={count * 3600}"]) as server, slow_channel(server) as channel:
        write(server, keys, source)
        revision = write(server, source.sample(keys, count * 4 // 10), source)
        parts = rpc_pb2_grpc.MaintenanceStub(channel).Snapshot(server.pb.SnapshotRequest())
        first = next(parts).blob
        server.compact(revision, physical=True)
        # The member reviews its space every five seconds.
        time.sleep(6)
        write(server, keys[:100], source)
        flush(server)
        content = first + b"".join(part.blob for part in parts)
        assert hashlib.sha256(content[:-32]).digest() == content[-32:]


@pytest.mark.exhaustive
def test_a_stalled_snapshot_does_not_accumulate_hidden_versions(aged):
    import rpc_pb2_grpc
    source = random.Random(5)
    with slow_channel(aged) as channel:
        parts = rpc_pb2_grpc.MaintenanceStub(channel).Snapshot(aged.pb.SnapshotRequest())
        next(parts)
        for _ in range(12):
            aged.compact(write(aged, source.sample(KEYS, 3200), source), physical=True)
        assert status(aged).dbSize < 1.25 * QUOTA_BYTES
        with pytest.raises(grpc.RpcError, match="snapshot cancelled"):
            list(parts)


def test_a_defragmentation_waits_for_the_compaction():
    import rpc_pb2_grpc
    secret = b"a deleted secret"
    with Server("martlet") as server, slow_channel(server) as channel:
        server.put(b"key/secret", secret)
        write(server, KEYS[:8000], random.Random(4))
        # Holds up the compaction.
        stream = rpc_pb2_grpc.KVStub(channel).RangeStream(server.pb.RangeRequest(key=b"key/", range_end=b"key0"))
        next(stream)
        server.compact(server.delete(KEYS[2000], b"key0").header.revision)
        before = status(server).dbSize
        with pytest.raises(grpc.RpcError, match="DEADLINE_EXCEEDED"):
            server.maintenance.Defragment(server.pb.DefragmentRequest(), timeout=3)
        stream.cancel()
        wait_until(lambda: damage.logged(server, "finished defragmenting"), "the defragmentation")
        content = damage.store(server).read_bytes()
        assert len(content) < before / 2
        assert content.count(secret) == 0
