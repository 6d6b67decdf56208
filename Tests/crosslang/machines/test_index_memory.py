"""The key index returns the memory of deleted keys, also when their neighbours stay."""

import pytest
from harness import STEADY, Member
from support.bulk import field
from support.fixtures import api  # noqa: F401
from support.key_load import execute
from support.memory_limit import confine, nested_group
from support.status import Operator

pytestmark = [pytest.mark.root, pytest.mark.exhaustive]

OPERATIONS_PER_TXN = 500


def execute_all(channel, operations: list[bytes]) -> None:
    txn = channel.unary_unary("/etcdserverpb.KV/Txn")
    for start in range(0, len(operations), OPERATIONS_PER_TXN):
        execute(txn, b"".join(field(2, operation) for operation in operations[start:start + OPERATIONS_PER_TXN]))


@pytest.mark.parametrize(("batch_keys", "lengths", "one_in"), [
    pytest.param(64_000, range(48, 144, 8), 10, id="short"),
    pytest.param(10_000, range(1000, 1512, 64), 2, id="long"),
])
def test_writes_continue_while_ever_longer_keys_are_thinned_out(api, batch_keys, lengths, one_in):  # noqa: F811
    """All keys together exceed the member's 128 MiB, and no key fits into the gap of an earlier one."""
    member = Member("martlet", [f"--max-txn-ops={OPERATIONS_PER_TXN}", STEADY])
    with nested_group() as group, confine(member, group), api.patient(member) as channel:
        kv = api.grpc.KVStub(channel)
        for length in lengths:
            keys = [(b"k/%04d/%06d" % (length, number)).ljust(length, b"x") for number in range(batch_keys + 1)]
            execute_all(channel, [field(2, field(1, key)) for key in keys[:-1]])
            gaps = zip(keys[1::one_in], keys[one_in::one_in], strict=True)
            execute_all(channel, [field(3, field(1, first) + field(2, end)) for first, end in gaps])
            revision = kv.Put(api.pb.PutRequest(key=b"last"), timeout=120).header.revision
            kv.Compact(api.pb.CompactionRequest(revision=revision, physical=True), timeout=120)
        everything = api.pb.RangeRequest(key=b"k/", range_end=b"k0", count_only=True)
        assert kv.Range(everything, timeout=120).count == len(lengths) * batch_keys // one_in
        report = Operator(member).status()["members"][0]["report"]
        assert report["memory"]["held_bytes"]["key_index"] < report["space"]["live_memory_bytes"] * 1.1
        assert "NOSPACE" not in member.whole_log()
