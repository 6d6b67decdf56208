"""A snapshot that is large enough for long messages, with leaves of several pages."""

import base64
import hashlib
import pathlib

import grpc
import pytest
from harness import ETCD_FOLDERS, Member
from stores import Api, offline

pytestmark = [pytest.mark.slow, pytest.mark.etcd]


@pytest.mark.usefixtures("stubs")
def test_a_large_snapshot_is_compact_and_valid(tmp_path: pathlib.Path) -> None:
    api = Api()
    lengths = [10_000 + number * 7919 % 10_000 for number in range(2000)]
    with Member("martlet") as member, grpc.insecure_channel(member.endpoint) as channel:
        for first in range(0, len(lengths), 50):
            puts = [api.pb.PutRequest(key=b"%d" % number, value=b"v" * lengths[number])
                    for number in range(first, first + 50)]
            api.stubs.KVStub(channel).Txn(
                api.pb.TxnRequest(success=[api.pb.RequestOp(request_put=put) for put in puts]))
        *parts, digest = api.stubs.MaintenanceStub(channel).Snapshot(api.pb.SnapshotRequest())
    database = b"".join(part.blob for part in parts)
    assert hashlib.sha256(database).digest() == digest.blob
    assert sum(lengths) < len(database) < 1.04 * sum(lengths)
    remaining = len(database)
    for part in parts:
        remaining -= len(part.blob)
        assert part.remaining_bytes == remaining
        assert len(base64.b64encode(part.blob)) < (1 << 20) - 1000
    path = tmp_path / "snapshot"
    path.write_bytes(database + digest.blob)
    for release in ETCD_FOLDERS:
        # This command runs bbolt's consistency check.
        assert offline(release, "snapshot", "status", path).returncode == 0
