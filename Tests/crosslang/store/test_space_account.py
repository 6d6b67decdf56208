"""The automatic compaction, the metrics, `status` and `usage` agree on what is live and what is history."""

import json
import random
import time

import pytest
from cluster_load import eventually
from semantics import Server
from support.status import Operator

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("stubs")]

QUOTA_BYTES = 16 << 20
QUOTA = f"--quota-backend-bytes={QUOTA_BYTES}"
SPACE = "--auto-compaction-mode=space"
VALUE_BYTES = 40_000


def write(server: Server, prefix: bytes, percent: int, is_one_key: bool = False) -> int:
    """Writes about this share of the quota, and returns the number of puts."""
    source = random.Random(percent)
    count = QUOTA_BYTES * percent // 100 // 41_000
    for number in range(count):
        server.put(prefix + b"%d" % (0 if is_one_key else number), source.randbytes(VALUE_BYTES))
    return count


def test_a_deletion_can_be_undone():
    with Server("martlet", [QUOTA, SPACE]) as server:
        count = write(server, b"app/", 30)
        write(server, b"hot", 25, is_one_key=True)
        revision = server.delete(b"app/", b"app0").header.revision
        # These writes need the space of the oldest history, but not that of the deleted keys.
        write(server, b"hot", 20, is_one_key=True)
        eventually("a compaction", lambda: server.metric("etcd_debugging_mvcc_compact_revision") > 0)
        done = Operator(server).run(f"martletctl undo app/ --rev={revision - 1} --yes")
        assert done.returncode == 0, done.stderr
        assert server.get(b"app/", b"app0", count_only=True).count == count


def test_the_alerts_count_what_status_counts():
    with Server("martlet", [QUOTA, SPACE]) as server:
        write(server, b"app/", 67)
        write(server, b"hot", 15, is_one_key=True)
        assert server.metric("martlet_store_live_bytes") + server.metric("martlet_store_history_bytes") > 0.8 * QUOTA_BYTES
        assert server.metric("martlet_store_quota_used_bytes") < 0.7 * QUOTA_BYTES
        report = Operator(server).wait_until_healthy()["members"][0]["report"]
        assert report["quota_bytes_used"] == pytest.approx(server.metric("martlet_store_quota_used_bytes"), rel=0.02)


def test_the_first_remedy_helps():
    with Server("martlet", [QUOTA]) as server:
        operator = Operator(server)
        write(server, b"queue/", 85)
        assert operator.wait_for_code("quota-low")["steps"][0]["command"] == "martletctl usage"
        assert operator.run("martletctl usage").stderr == ""

        revision = server.delete(b"queue/", b"queue0").header.revision
        compaction = f"martletctl compaction {revision}"
        assert operator.wait_for_code("quota-low")["steps"][0]["command"] == compaction
        assert compaction in operator.run("martletctl usage").stderr
        assert json.loads(operator.run("martletctl usage -w json").stdout)["store"]["history_bytes"] > 0.8 * QUOTA_BYTES
        assert operator.run(compaction).returncode == 0
        operator.wait_until_healthy()


def test_the_largest_quota():
    with Server("martlet", [f"--quota-backend-bytes={2**63 - 1}", SPACE]) as server:
        write(server, b"hot", 10, is_one_key=True)
        # The limits for readers are checked after each flush, and a snapshot begins with one.
        snapshot = server.maintenance.Snapshot(server.pb.SnapshotRequest())
        next(snapshot)
        server.compact(server.put(b"key").header.revision)
        assert all(part.blob for part in snapshot)
        server.maintenance.Defragment(server.pb.DefragmentRequest())
        server.restart()
        assert Operator(server).wait_until_healthy()["members"][0]["report"]["quota_bytes"] == 2**63 - 1


@pytest.mark.long
def test_no_rewrite_is_repeated_in_vain():
    """With these lengths, almost half of each page stays empty, also after a defragmentation."""
    source = random.Random(1)
    with Server("martlet", [QUOTA]) as server:
        for batch in range(QUOTA_BYTES * 3 // 4 // 110_000):
            server.txn(*(server.op_put(b"%03d/%03d" % (batch, number), source.randbytes(100 if number % 2 else 1950))
                         for number in range(100)))

        def rewrites() -> float:
            return server.metric("etcd_disk_backend_defrag_duration_seconds_count")
        eventually("the first rewrite", rewrites, 120)
        time.sleep(150)
        assert rewrites() == 1
